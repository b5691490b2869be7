# Three brokers in three zones of a new VPC.

variable "release" {
  description = "Path of the archive from `npm run release`."
  type        = string
}

provider "aws" {
  region = "eu-west-1"
}

module "stratalog" {
  source = "../../aws"

  name         = "events"
  region       = "eu-west-1"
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
