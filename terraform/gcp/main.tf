# A Stratalog cluster on Compute Engine and Cloud Storage, in the provider's project. This file
# connects the resources to the common module.

terraform {
  required_version = ">= 1.11"

  required_providers {
    google = {
      source  = "hashicorp/google"
      version = "~> 7.33"
    }
    http = {
      source  = "hashicorp/http"
      version = "~> 3.6"
    }
  }
}

locals {
  brokers = module.common.brokers
  ports   = module.common.ports
  labels  = merge(var.tags, { stratalog-cluster = var.name })
  prefix  = "stratalog-${var.name}"

  # google_client_config also knows the project, but stores an access token in the state.
  project = data.google_compute_zones.region.project

  fixed = {
    project      = local.project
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

resource "google_project_service" "required" {
  for_each           = toset(concat(["dns", "iam", "iamcredentials", "secretmanager"], length(var.kms_key_ids) > 0 ? ["cloudkms"] : []))
  service            = "${each.key}.googleapis.com"
  disable_on_destroy = false
  depends_on         = [terraform_data.checks]
}

module "common" {
  source    = "../common"
  cluster   = local.cluster
  zones     = local.zones
  store_url = "gs://${google_storage_bucket.data.name}/${local.store_prefix}"
  kms_uris  = [for id in var.kms_key_ids : "gcp-kms://${id}"]

  cloud_functions = {
    for id in keys(local.brokers) : id => templatefile("${path.module}/functions.sh.tftpl", {
      device_name    = local.device_name
      bucket         = google_storage_bucket.deploy.name
      secret_id      = "projects/${local.project}/secrets/${google_secret_manager_secret.broker[id].secret_id}"
      certificate_id = var.tls_secret_id == null ? "" : var.tls_secret_id
    })
  }
}

module "guard" {
  source            = "../common/guard"
  name              = var.name
  destroy_confirmed = module.common.destroy_confirmed
  fixed             = local.fixed
  depends_on        = [google_secret_manager_secret.latch]
}

# The guard does not run if the module block is deleted. Terraform then deletes the latch first, and
# the provider refuses that. The secret has no version, so it costs nothing.
resource "google_secret_manager_secret" "latch" {
  secret_id           = "${local.prefix}-apply-confirm_destroy-first"
  deletion_protection = !module.common.destroy_confirmed
  labels              = local.labels

  replication {
    user_managed {
      replicas {
        location = var.region
      }
    }
  }

  # All other resources are dependencies of these, so a refused destroy deletes nothing.
  depends_on = [
    module.common,
    google_compute_forwarding_rule.edge,
    google_compute_instance.broker,
    google_compute_instance_group_membership.edge,
    google_compute_router_nat.nat,
    google_dns_record_set.metrics,
  ]
}
