# The brokers' firewall rules and DNS names.

locals {
  client_ports = [for name, port in local.ports : port if name != "internal"]

  # Azure rejects overlapping ranges in one rule, so each range has its own.
  allowed = concat(
    [for id, nic in azurerm_network_interface.broker : { name = "broker", source = nic.private_ip_address, ports = values(local.ports) }],
    [for cidr in var.client_cidrs : { name = "client", source = cidrsubnet(cidr, 0, 0), ports = local.client_ports }],
    [for cidr in try(var.edge.cidrs, []) : { name = "edge", source = cidrsubnet(cidr, 0, 0), ports = [local.ports.https] }],
    [for _ in range(local.edge_count) : { name = "probe", source = "AzureLoadBalancer", ports = [local.ports.https] }],
  )

  # The tag Internet includes Azure's public addresses, even those behind a service endpoint.
  outbound = !local.reaches_only_azure ? [] : concat(
    [for tag in ["Storage", "AzureKeyVault", "AzureCloud"] : { access = "Allow", protocol = "Tcp", tag = tag, port = "443" }],
    [{ access = "Deny", protocol = "*", tag = "Internet", port = "*" }],
  )

  dns_network_ids = concat([local.network_id], var.dns_network_ids)
}

resource "azurerm_network_security_group" "broker" {
  name                = "${var.name}-broker"
  resource_group_name = local.group
  location            = var.region
  tags                = local.tags

  dynamic "security_rule" {
    for_each = local.allowed

    content {
      name                       = "${security_rule.value.name}-${security_rule.key}"
      priority                   = 100 + security_rule.key
      direction                  = "Inbound"
      access                     = "Allow"
      protocol                   = "Tcp"
      source_address_prefix      = security_rule.value.source
      source_port_range          = "*"
      destination_address_prefix = "*"
      destination_port_ranges    = security_rule.value.ports
    }
  }

  dynamic "security_rule" {
    for_each = local.outbound

    content {
      name                       = "to-${security_rule.value.tag}"
      priority                   = 4000 + security_rule.key
      direction                  = "Outbound"
      access                     = security_rule.value.access
      protocol                   = security_rule.value.protocol
      source_address_prefix      = "*"
      source_port_range          = "*"
      destination_address_prefix = security_rule.value.tag
      destination_port_range     = security_rule.value.port
    }
  }

  # Azure's default rules open every port to the whole network and its peers.
  security_rule {
    name                       = "deny-others"
    priority                   = 4096
    direction                  = "Inbound"
    access                     = "Deny"
    protocol                   = "*"
    source_address_prefix      = "*"
    source_port_range          = "*"
    destination_address_prefix = "*"
    destination_port_range     = "*"
  }
}

resource "azurerm_network_interface_security_group_association" "broker" {
  for_each                  = local.brokers
  network_interface_id      = azurerm_network_interface.broker[each.key].id
  network_security_group_id = azurerm_network_security_group.broker.id
}

resource "azurerm_private_dns_zone" "cluster" {
  name                = module.common.domain
  resource_group_name = local.group
  tags                = local.tags
}

resource "azurerm_private_dns_zone_virtual_network_link" "cluster" {
  count                 = length(local.dns_network_ids)
  name                  = "network-${count.index}"
  resource_group_name   = local.group
  private_dns_zone_name = azurerm_private_dns_zone.cluster.name
  virtual_network_id    = local.dns_network_ids[count.index]
  tags                  = local.tags
}

resource "azurerm_private_dns_a_record" "broker" {
  for_each            = local.brokers
  name                = trimsuffix(each.value.host, ".${module.common.domain}")
  resource_group_name = local.group
  zone_name           = azurerm_private_dns_zone.cluster.name
  ttl                 = 60
  records             = [azurerm_network_interface.broker[each.key].private_ip_address]
}

# Prometheus discovers the brokers through this record. An Azure record set holds at most 20 entries.
resource "azurerm_private_dns_srv_record" "metrics" {
  count               = var.broker_count <= 20 ? 1 : 0
  name                = "_metrics._tcp"
  resource_group_name = local.group
  zone_name           = azurerm_private_dns_zone.cluster.name
  ttl                 = 60

  dynamic "record" {
    for_each = local.brokers

    content {
      priority = 1
      weight   = 1
      port     = local.ports.https
      target   = record.value.host
    }
  }
}
