# Three brokers in three zones of a new network.

variable "release" {
  description = "Path of the archive from `npm run release`."
  type        = string
}

provider "azurerm" {
  features {}

  # The storage account accepts no keys.
  storage_use_azuread = true
}

module "stratalog" {
  source = "../../azure"

  name         = "events"
  region       = "westeurope"
  release      = var.release
  secure_dir   = "${path.root}/secure"
  client_cidrs = ["10.42.0.0/16"]
}

output "bootstrap_servers" {
  value = module.stratalog.bootstrap_servers
}

output "machines" {
  value = module.stratalog.machines
}
