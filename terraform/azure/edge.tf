# An optional public address for gateways outside the network. The load balancer passes TCP through,
# so brokers present the certificate of tls_secret_id and see the client's address.

locals {
  edge_count = var.edge == null ? 0 : 1
}

resource "azurerm_public_ip" "edge" {
  count               = local.edge_count
  name                = "${var.name}-edge"
  resource_group_name = local.group
  location            = var.region
  zones               = local.zones
  allocation_method   = "Static"
  tags                = local.tags
}

resource "azurerm_lb" "edge" {
  count               = local.edge_count
  name                = "${var.name}-edge"
  resource_group_name = local.group
  location            = var.region
  tags                = local.tags

  frontend_ip_configuration {
    name                 = "public"
    public_ip_address_id = azurerm_public_ip.edge[0].id
  }
}

resource "azurerm_lb_backend_address_pool" "edge" {
  count           = local.edge_count
  name            = "brokers"
  loadbalancer_id = azurerm_lb.edge[0].id
}

resource "azurerm_network_interface_backend_address_pool_association" "edge" {
  for_each                = toset(var.edge == null ? [] : keys(local.brokers))
  network_interface_id    = azurerm_network_interface_security_group_association.broker[each.key].network_interface_id
  ip_configuration_name   = "primary"
  backend_address_pool_id = azurerm_lb_backend_address_pool.edge[0].id
}

resource "azurerm_lb_probe" "edge" {
  count               = local.edge_count
  name                = "ready"
  loadbalancer_id     = azurerm_lb.edge[0].id
  protocol            = "Https"
  port                = local.ports.https
  request_path        = "/readyz"
  interval_in_seconds = 5
}

resource "azurerm_lb_rule" "edge" {
  count                          = local.edge_count
  name                           = "https"
  loadbalancer_id                = azurerm_lb.edge[0].id
  frontend_ip_configuration_name = "public"
  backend_address_pool_ids       = azurerm_lb_backend_address_pool.edge[*].id
  probe_id                       = azurerm_lb_probe.edge[0].id
  protocol                       = "Tcp"
  frontend_port                  = 443
  backend_port                   = local.ports.https
  tcp_reset_enabled              = true
  disable_outbound_snat          = true
}
