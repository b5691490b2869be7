# Refuses at plan time the inputs that Azure would reject halfway, or that give a broken cluster.

data "azurerm_resources" "accounts" {
  type = "Microsoft.Storage/storageAccounts"
}

locals {
  account_owners = { for account in data.azurerm_resources.accounts.resources : account.name => try(account.tags["stratalog-cluster"], "") }
  unknown_zones  = setsubtract(local.zones, local.region_zones)

  # In a size such as Standard_D4ps_v5, p means Arm and s means premium disks.
  machine_features = try(regex("^Standard_[A-Z]+[0-9-]+([a-z]+)", local.machine_type)[0], "")
}

# The input keeps the time of the plan that created the cluster.
resource "terraform_data" "checks" {
  input = plantimestamp()

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = length(local.unknown_zones) == 0
      error_message = "${var.region} has no zone ${join(", ", local.unknown_zones)}. Choose zones from [${join(", ", local.region_zones)}]."
    }

    precondition {
      condition     = contains(["PremiumV2_LRS", "Premium_LRS"], local.disk_type)
      error_message = "Set disk_type to PremiumV2_LRS or Premium_LRS. Producers wait for disk syncs, so standard disks are too slow."
    }

    precondition {
      condition     = local.disk_type != "Premium_LRS" || (var.disk_size_gb >= 512 && var.disk_size_gb < 4096)
      error_message = "With Premium_LRS, set disk_size_gb to between 512 and 4095. Smaller disks are too slow, and further growth would stop all brokers at once."
    }

    precondition {
      condition     = strcontains(local.machine_features, "s") && strcontains(local.machine_features, "p") == local.is_arm
      error_message = "The release needs a machine_type for ${module.common.arch} with premium disks, such as ${local.default_machine_type}."
    }

    precondition {
      condition     = can(regex("^[a-z0-9]{3,24}$", local.bucket_name))
      error_message = "Use a bucket_name of 3 to 24 lowercase letters and digits. It names the storage account."
    }

    precondition {
      condition     = lookup(local.account_owners, local.bucket_name, var.name) == var.name
      error_message = "The name ${local.bucket_name} is taken. Choose another bucket_name."
    }

    precondition {
      condition     = var.tls_secret_id == null || local.certificate_url != ""
      error_message = "Set tls_secret_id to the resource id of a Key Vault secret without a version: /subscriptions/.../vaults/VAULT/secrets/NAME."
    }

    precondition {
      condition     = local.creates_network ? true : startswith(lower(var.subnet_ids[0]), lower("${var.network_id}/subnets/"))
      error_message = "List only a subnet of network_id in subnet_ids."
    }

    postcondition {
      condition     = self.input != plantimestamp() || !contains(values(local.account_owners), var.name)
      error_message = "A cluster named ${var.name} already exists in this subscription. Use that cluster's Terraform state, or choose another name."
    }
  }
}
