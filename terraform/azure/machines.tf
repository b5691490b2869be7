# A broker is a data disk and a network interface. Both outlive the machine that uses them.

locals {
  is_arm               = module.common.arch == "arm64"
  default_machine_type = local.is_arm ? "Standard_D4ps_v5" : "Standard_D4s_v5"
  machine_type         = coalesce(var.machine_type, local.default_machine_type)
  disk_type            = coalesce(var.disk_type, "PremiumV2_LRS")
  data_lun             = 10
  trusted_launch       = !local.is_arm && var.image_id == null
}

resource "azurerm_managed_disk" "data" {
  for_each                      = local.brokers
  name                          = "${each.value.name}-data"
  resource_group_name           = local.group
  location                      = var.region
  zone                          = each.value.zone
  create_option                 = "Empty"
  storage_account_type          = local.disk_type
  disk_size_gb                  = var.disk_size_gb
  disk_iops_read_write          = local.disk_type == "PremiumV2_LRS" ? var.disk_iops : null
  disk_mbps_read_write          = local.disk_type == "PremiumV2_LRS" ? var.disk_throughput_mib : null
  network_access_policy         = "DenyAll"
  public_network_access_enabled = false
  tags                          = local.tags

  # A bucket name that is taken stops the apply before it creates disks or machines.
  depends_on = [azurerm_storage_account.cluster]
}

# An interface keeps its dynamic address until it is deleted.
resource "azurerm_network_interface" "broker" {
  for_each                       = local.brokers
  name                           = each.value.name
  resource_group_name            = local.group
  location                       = var.region
  accelerated_networking_enabled = true
  tags                           = local.tags

  ip_configuration {
    name                          = "primary"
    subnet_id                     = local.subnet_id
    private_ip_address_allocation = "Dynamic"
  }
}

resource "azurerm_linux_virtual_machine" "broker" {
  for_each              = local.brokers
  name                  = each.value.name
  resource_group_name   = local.group
  location              = var.region
  zone                  = each.value.zone
  size                  = local.machine_type
  source_image_id       = var.image_id
  network_interface_ids = [azurerm_network_interface.broker[each.key].id]
  custom_data           = base64encode(module.common.user_data[each.key])
  secure_boot_enabled   = local.trusted_launch
  vtpm_enabled          = local.trusted_launch
  admin_username        = "azureuser"
  tags                  = local.tags

  # Azure requires a key although SSH is closed. This one decodes to "no private key exists for this".
  admin_ssh_key {
    username   = "azureuser"
    public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIG5vIHByaXZhdGUga2V5IGV4aXN0cyBmb3IgdGhpcy4h"
  }

  dynamic "source_image_reference" {
    for_each = var.image_id == null ? [local.is_arm ? "13-arm64" : "13-gen2"] : []

    content {
      publisher = "Debian"
      offer     = "debian-13"
      sku       = source_image_reference.value
      version   = "latest"
    }
  }

  os_disk {
    caching              = "ReadWrite"
    storage_account_type = "Premium_LRS"
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [azurerm_user_assigned_identity.store.id, azurerm_user_assigned_identity.broker[each.key].id]
  }

  boot_diagnostics {}

  # A change of these would stop all brokers at once. A replaced machine takes the new values.
  lifecycle {
    ignore_changes = [size, source_image_id, source_image_reference, custom_data, os_disk, secure_boot_enabled, vtpm_enabled]
  }

  depends_on = [
    azurerm_managed_disk.data,
    azurerm_network_interface_backend_address_pool_association.edge,
    azurerm_network_interface_security_group_association.broker,
    azurerm_private_dns_a_record.broker,
    azurerm_private_dns_zone_virtual_network_link.cluster,
    azurerm_role_assignment.deploy,
    azurerm_role_assignment.kms,
    azurerm_role_assignment.secret,
    azurerm_role_assignment.store,
    azurerm_storage_blob.script,
  ]
}

resource "azurerm_virtual_machine_data_disk_attachment" "data" {
  for_each           = local.brokers
  virtual_machine_id = azurerm_linux_virtual_machine.broker[each.key].id
  managed_disk_id    = azurerm_managed_disk.data[each.key].id
  lun                = local.data_lun
  caching            = "None"
}
