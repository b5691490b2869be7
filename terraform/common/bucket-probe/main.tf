# Asks the object store whether a bucket exists, in the plan that first uses its name. The clouds'
# providers cannot do that for another account's bucket. The request has no credentials.

terraform {
  required_providers {
    http = { source = "hashicorp/http" }
  }
}

variable "url" {
  description = "Address of the bucket."
  type        = string
}

# The bucket must depend on this module. An interrupted apply then cannot leave a bucket that the
# next plan takes for someone else's.
resource "terraform_data" "first_use" {
  triggers_replace = var.url
  input            = plantimestamp()

  lifecycle {
    ignore_changes = [input]
  }
}

# Terraform would defer the request to the apply if it referred to the resource directly.
locals {
  is_new = terraform_data.first_use.input == plantimestamp()
}

data "http" "bucket" {
  count              = local.is_new ? 1 : 0
  url                = var.url
  method             = "HEAD"
  request_timeout_ms = 10000

  retry {
    attempts = 2
  }
}

output "responses" {
  description = "The status and the header names of the answer. The list is empty in later plans."
  value       = [for answer in data.http.bucket : { status = answer.status_code, headers = keys(answer.response_headers) }]
}
