# The zones, and the network unless one is given. Service endpoints carry the traffic to the bucket
# and the vault, so brokers need no internet access. Run Command needs a NAT gateway.

data "azurerm_location" "region" {
  location = var.region
}

locals {
  region_zones = sort(data.azurerm_location.region.zone_mappings[*].logical_zone)
  zones        = var.zones != null ? var.zones : [for index, zone in local.region_zones : zone if index < 3]

  creates_network = var.subnet_ids == null
  network_id      = local.creates_network ? azurerm_virtual_network.cluster[0].id : var.network_id
  subnet_id       = local.creates_network ? azurerm_subnet.brokers[0].id : var.subnet_ids[0]

  reaches_only_azure = local.creates_network && var.run_command && !var.nat_gateways
  nat_count          = var.nat_gateways || local.reaches_only_azure ? 1 : 0
}

resource "azurerm_virtual_network" "cluster" {
  count               = local.creates_network ? 1 : 0
  name                = var.name
  resource_group_name = local.group
  location            = var.region
  address_space       = [var.network_cidr]
  tags                = local.tags
}

resource "azurerm_subnet" "brokers" {
  count                           = local.creates_network ? 1 : 0
  name                            = "brokers"
  resource_group_name             = local.group
  virtual_network_name            = azurerm_virtual_network.cluster[0].name
  address_prefixes                = [cidrsubnet(var.network_cidr, 4, 0)]
  service_endpoints               = ["Microsoft.KeyVault", "Microsoft.Storage"]
  default_outbound_access_enabled = false
}

resource "azurerm_public_ip" "nat" {
  count               = local.nat_count
  name                = "${var.name}-nat"
  resource_group_name = local.group
  location            = var.region
  allocation_method   = "Static"
  tags                = local.tags
}

resource "azurerm_nat_gateway" "nat" {
  count               = local.nat_count
  name                = var.name
  resource_group_name = local.group
  location            = var.region
  tags                = local.tags
}

resource "azurerm_nat_gateway_public_ip_association" "nat" {
  count                = local.nat_count
  nat_gateway_id       = azurerm_nat_gateway.nat[0].id
  public_ip_address_id = azurerm_public_ip.nat[0].id
}

resource "azurerm_subnet_nat_gateway_association" "nat" {
  count          = local.nat_count
  subnet_id      = local.subnet_id
  nat_gateway_id = azurerm_nat_gateway_public_ip_association.nat[0].nat_gateway_id

  # The outbound rules must exist before the route does.
  depends_on = [azurerm_network_security_group.broker]
}
