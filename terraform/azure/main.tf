# A Stratalog cluster on Azure virtual machines, managed disks and Blob Storage. This file connects
# the resources to the common module.

terraform {
  required_version = ">= 1.11"

  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.74"
    }
  }
}

data "azurerm_client_config" "current" {}

locals {
  brokers = module.common.brokers
  ports   = module.common.ports
  tags    = merge(var.tags, { stratalog-cluster = var.name })
  group   = azurerm_resource_group.cluster.name

  # Accounts, vaults and roles need names that are unique beyond the subscription.
  suffix = substr(sha256("${data.azurerm_client_config.current.subscription_id}/${var.region}/${var.name}"), 0, 12)

  fixed = {
    region       = var.region
    zones        = join(",", local.zones)
    domain       = module.common.domain
    bucket_name  = local.bucket_name
    disk_type    = local.disk_type
    network_id   = local.creates_network ? "" : var.network_id
    network_cidr = local.creates_network ? var.network_cidr : ""
    subnet_ids   = local.creates_network ? "" : join(",", var.subnet_ids)
  }
}

resource "azurerm_resource_group" "cluster" {
  name       = "stratalog-${var.name}"
  location   = var.region
  tags       = local.tags
  depends_on = [terraform_data.checks]
}

module "common" {
  source      = "../common"
  cluster     = local.cluster
  zones       = local.zones
  store_url   = "az://${azurerm_storage_account.cluster.name}/${azurerm_storage_container.data.name}"
  kms_uris    = [for id in var.kms_key_ids : format("azure-kv://%s.vault.azure.net/keys/%s", regex("/vaults/([^/]+)/keys/(.+)$", id)...)]
  environment = { AZURE_CLIENT_ID = azurerm_user_assigned_identity.store.client_id }

  cloud_functions = {
    for id in keys(local.brokers) : id => templatefile("${path.module}/functions.sh.tftpl", {
      lun             = local.data_lun
      client_id       = azurerm_user_assigned_identity.broker[id].client_id
      account_url     = azurerm_storage_account.cluster.primary_blob_endpoint
      secret_url      = "${azurerm_key_vault.cluster.vault_uri}secrets/${azurerm_key_vault_secret.broker[id].name}"
      certificate_url = local.certificate_url
    })
  }
}

module "guard" {
  source            = "../common/guard"
  name              = var.name
  destroy_confirmed = module.common.destroy_confirmed
  fixed             = local.fixed
  depends_on        = [azurerm_network_security_rule.latch]
}

# The guard does not run if the module block is deleted. Terraform then deletes the latch first, and
# Azure refuses that. The latch depends on its lock, so Terraform cannot lift the lock before.
# The group filters no traffic. A lock on the disks would also prevent the removal of a broker.
resource "azurerm_network_security_group" "latch" {
  name                = "${var.name}-latch"
  resource_group_name = local.group
  location            = var.region
  tags                = local.tags
}

resource "azurerm_management_lock" "latch" {
  count      = module.common.destroy_confirmed ? 0 : 1
  name       = "confirm-destroy"
  scope      = azurerm_network_security_group.latch.id
  lock_level = "CanNotDelete"
  notes      = "Protects the data of ${var.name}. Apply confirm_destroy to lift it."
}

resource "azurerm_network_security_rule" "latch" {
  name                        = "apply-confirm_destroy-first"
  resource_group_name         = local.group
  network_security_group_name = azurerm_network_security_group.latch.name
  priority                    = 4096
  direction                   = "Inbound"
  access                      = "Deny"
  protocol                    = "*"
  source_address_prefix       = "*"
  source_port_range           = "*"
  destination_address_prefix  = "*"
  destination_port_range      = "*"

  # All other resources are dependencies of these, so a refused destroy deletes nothing.
  depends_on = [
    module.common,
    azurerm_lb_rule.edge,
    azurerm_management_lock.latch,
    azurerm_private_dns_srv_record.metrics,
    azurerm_storage_management_policy.cluster,
    azurerm_subnet_nat_gateway_association.nat,
    azurerm_virtual_machine_data_disk_attachment.data,
  ]
}
