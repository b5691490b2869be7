# Three brokers on AWS that copy their archive to Google Cloud. Google trusts the brokers' AWS
# roles, so no cloud key exists.

terraform {
  required_providers {
    aws    = { source = "hashicorp/aws" }
    google = { source = "hashicorp/google", version = "~> 7.33" }
  }
}

variable "release" {
  description = "Path of the archive from `npm run release`."
  type        = string
}

variable "google_project" {
  description = "Id of the project that holds the secondary store."
  type        = string
}

provider "aws" {
  region = "eu-west-1"
}

provider "google" {
  project = var.google_project
}

data "aws_caller_identity" "current" {}

locals {
  mirror_url = "gs://${google_storage_bucket.mirror.name}/data"
}

module "stratalog" {
  source = "../../aws"

  name         = "events"
  region       = "eu-west-1"
  release      = var.release
  secure_dir   = "${path.root}/secure"
  client_cidrs = ["10.42.0.0/16"]
  nat_gateways = true

  mirrors = { google = local.mirror_url }
  topics = {
    orders = {
      partitions = 3
      config     = { "remote.storage.enable" = "true", "tier.stores" = "main,google", "tier.ack.stores" = "2" }
    }
  }

  files = {
    "federation.json" = templatefile("${path.module}/federation.json.tftpl", {
      provider = google_iam_workload_identity_pool_provider.aws.name
    })
  }
  environment = {
    GOOGLE_APPLICATION_CREDENTIALS = "/etc/stratalog/federation.json"
    GOOGLE_CLOUD_PROJECT           = var.google_project
  }
}

resource "google_storage_bucket" "mirror" {
  name                        = "${var.google_project}-events-mirror"
  location                    = "EUROPE-WEST4"
  uniform_bucket_level_access = true
  public_access_prevention    = "enforced"

  soft_delete_policy {
    retention_duration_seconds = 7 * 24 * 3600
  }

  lifecycle {
    prevent_destroy = true
  }
}

resource "google_iam_workload_identity_pool" "brokers" {
  workload_identity_pool_id = "stratalog-events"
}

resource "google_iam_workload_identity_pool_provider" "aws" {
  workload_identity_pool_id          = google_iam_workload_identity_pool.brokers.workload_identity_pool_id
  workload_identity_pool_provider_id = "aws-account"

  attribute_mapping = {
    "google.subject" = "assertion.arn"
    "attribute.role" = "assertion.arn.extract(':assumed-role/{role}/')"
  }

  aws {
    account_id = data.aws_caller_identity.current.account_id
  }
}

module "permissions" {
  source = "../../permissions"
  bucket = google_storage_bucket.mirror.name
}

resource "google_project_iam_custom_role" "mirror" {
  role_id     = "stratalog_events_mirror"
  title       = "Stratalog events mirror"
  permissions = module.permissions.gcp.broker.objects
}

resource "google_storage_bucket_iam_member" "broker" {
  for_each = module.stratalog.identities
  bucket   = google_storage_bucket.mirror.name
  role     = google_project_iam_custom_role.mirror.name
  member   = "principalSet://iam.googleapis.com/${google_iam_workload_identity_pool.brokers.name}/attribute.role/${each.value}"
}

output "bootstrap_servers" {
  value = module.stratalog.bootstrap_servers
}

output "machines" {
  value = module.stratalog.machines
}

output "mirror_url" {
  value = local.mirror_url
}
