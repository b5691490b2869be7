# Three brokers in your VPC, with larger disks and a topic.

variable "release" {
  description = "Path of the archive from `npm run release`."
  type        = string
}

variable "network_id" {
  description = "Id of the VPC."
  type        = string
}

variable "subnet_ids" {
  description = "Three private subnets in different zones."
  type        = list(string)
}

provider "aws" {
  region = "eu-west-1"
}

module "stratalog" {
  source = "../../aws"

  name       = "shop"
  region     = "eu-west-1"
  release    = var.release
  secure_dir = "${path.root}/secure"

  network_id = var.network_id
  subnet_ids = var.subnet_ids

  # Only members of the client security group can connect.
  client_cidrs = []

  disk_size_gb = 1000
  topics       = { orders = { partitions = 12, config = { "retention.ms" = "2592000000" } } }
  tags         = { team = "platform" }
}

output "bootstrap_servers" {
  value = module.stratalog.bootstrap_servers
}

output "client_security_group_id" {
  value = module.stratalog.client_security_group_id
}

output "machines" {
  value = module.stratalog.machines
}
