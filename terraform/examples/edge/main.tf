# Private brokers on AWS, with a public gateway on Cloudflare.

terraform {
  required_providers {
    aws        = { source = "hashicorp/aws" }
    cloudflare = { source = "cloudflare/cloudflare" }
  }
}

variable "release" {
  description = "Path of the archive from `npm run release`. The Worker is in the same folder."
  type        = string
}

variable "cloudflare" {
  description = "The account and one of its DNS zones."
  type        = object({ account_id = string, zone_id = string, zone_name = string })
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
  settings     = { "http.trusted.gateways" = "User:gateway" }
  topics       = { orders = { partitions = 3, config = { "remote.storage.enable" = "true" } } }

  # The connectors dial out to Cloudflare.
  nat_gateways = true
}

# A Worker has no AWS identity, so it needs a key.
resource "aws_iam_user" "gateway" {
  name = "stratalog-events-gateway"
}

resource "aws_iam_user_policy" "gateway" {
  user   = aws_iam_user.gateway.name
  policy = module.stratalog.gateway_policy
}

resource "aws_iam_access_key" "gateway" {
  user = aws_iam_user_policy.gateway.user

  lifecycle {
    create_before_destroy = true
  }
}

module "gateway" {
  source = "../../worker"

  name       = "events"
  account_id = var.cloudflare.account_id
  zone_id    = var.cloudflare.zone_id
  zone_name  = var.cloudflare.zone_name
  bundle     = replace(var.release, "/linux-\\w+\\.tar\\.gz$/", "worker.js")
  brokers    = module.stratalog.http_urls
  store_url  = module.stratalog.store_url
  mirrors    = module.stratalog.mirrors

  secrets = {
    BROKER_PASSWORD       = file("${path.root}/secure/gateway.password")
    AWS_ACCESS_KEY_ID     = aws_iam_access_key.gateway.id
    AWS_SECRET_ACCESS_KEY = aws_iam_access_key.gateway.secret
  }
}

output "url" {
  value = module.gateway.url
}
