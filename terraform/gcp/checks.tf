# Refuses at plan time the inputs that Google would reject halfway, or that give a broken cluster.

data "google_storage_buckets" "project" {}

data "google_compute_machine_types" "broker" {
  for_each = setintersection(local.zones, local.region_zones)
  zone     = each.key
  filter   = "name = \"${local.machine_type}\""
}

module "bucket_probe" {
  source = "../common/bucket-probe"
  url    = "https://storage.googleapis.com/storage/v1/b/${urlencode(local.bucket_name)}"
}

locals {
  # Google asks for credentials only if the bucket exists. A 403 could come from a proxy.
  bucket_exists = anytrue([for response in module.bucket_probe.responses : contains([200, 401], response.status)])

  bucket_owners      = { for bucket in data.google_storage_buckets.project.buckets : bucket.name => try(bucket.labels["stratalog-cluster"], "") }
  unknown_zones      = setsubtract(local.zones, local.region_zones)
  zones_without_type = [for offer in data.google_compute_machine_types.broker : offer.zone if length(offer.machine_types) == 0]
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
      condition     = contains(local.disk_types, local.disk_type)
      error_message = "Set disk_type to ${join(" or ", local.disk_types)}. Other types are too slow for disk syncs, or do not fit ${local.machine_type}."
    }

    precondition {
      condition     = length(local.zones_without_type) == 0
      error_message = "${var.region} does not offer ${local.machine_type} in ${join(", ", local.zones_without_type)}. Choose a predefined machine_type that it offers, or other zones."
    }

    precondition {
      condition     = endswith(local.machine_series, "a") == local.is_arm
      error_message = "The release needs a machine_type for ${module.common.arch}, such as ${local.default_machine_type}."
    }

    precondition {
      condition     = can(regex("^[a-z0-9][a-z0-9_-]{1,61}[a-z0-9]$", local.bucket_name)) && !can(regex("^goog|g[o0]{2}gle", local.bucket_name))
      error_message = "Use a bucket_name of 3 to 63 lowercase letters, digits and inner hyphens, without \"goog\"."
    }

    precondition {
      condition     = !local.bucket_exists && lookup(local.bucket_owners, local.bucket_name, var.name) == var.name
      error_message = "The name ${local.bucket_name} is taken. Choose another bucket_name."
    }

    precondition {
      condition     = alltrue([for key, value in var.tags : can(regex("^[a-z][a-z0-9_-]{0,62}=[a-z0-9_-]{0,63}$", "${key}=${value}"))])
      error_message = "Tags become labels. Use up to 63 lowercase letters, digits, hyphens and underscores in each key and value."
    }

    precondition {
      condition     = var.tls_secret_id == null || can(regex("^projects/[\\w.:-]+/secrets/[\\w-]+$", var.tls_secret_id))
      error_message = "Set tls_secret_id to a Secret Manager secret without a version: projects/PROJECT/secrets/NAME."
    }

    precondition {
      condition     = alltrue([for subnet in data.google_compute_subnetwork.existing : endswith(subnet.network, "/v1/${var.network_id}")])
      error_message = "List only a subnet of network_id in subnet_ids, and write network_id as projects/PROJECT/global/networks/NAME."
    }

    precondition {
      condition     = alltrue(data.google_compute_subnetwork.existing[*].private_ip_google_access)
      error_message = "Enable Private Google Access on the subnet. Brokers need it to reach the bucket and their secrets."
    }

    postcondition {
      condition     = self.input != plantimestamp() || !contains(values(local.bucket_owners), var.name)
      error_message = "A cluster named ${var.name} already exists in this project. Use that cluster's Terraform state, or choose another name."
    }
  }
}
