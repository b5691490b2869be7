# Three brokers in three zones of a new network.

variable "release" {
  description = "Path of the archive from `npm run release`."
  type        = string
}

# GOOGLE_PROJECT names the project.
provider "google" {
  region = "europe-west4"
}

module "stratalog" {
  source = "../../gcp"

  name         = "events"
  region       = "europe-west4"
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
