# The inputs from a cloud's module.

variable "cluster" {
  description = "The value of local.cluster in contract/variables.tf, which documents the fields."
  type = object({
    name            = string
    release         = string
    secure_dir      = string
    broker_count    = number
    drained_brokers = set(number)
    domain          = string
    disk_size_gb    = number
    mirrors         = map(string)
    settings        = map(string)
    environment     = map(string)
    files           = map(string)
    topics          = map(object({ partitions = number, config = map(string) }))
    tls_secret_id   = string
    tls_ca_pem      = string
    restore         = number
    confirm_destroy = string
  })
}

variable "zones" {
  description = "Zones that the brokers take in turn."
  type        = list(string)

  validation {
    condition     = length(var.zones) >= 3 && length(distinct(var.zones)) == length(var.zones)
    error_message = "A cluster needs three distinct zones, but has [${join(", ", var.zones)}]. Choose another region, or correct zones."
  }
}

variable "store_url" {
  description = "The brokers' object store. Its prefix must not include deploy/."
  type        = string
}

variable "kms_uris" {
  description = "The KMS keys that brokers may decrypt with, as the URIs of a key file without a version."
  type        = list(string)
  default     = []
}

variable "environment" {
  description = "Environment variables of the broker process, without secrets."
  type        = map(string)
  default     = {}
}

variable "cloud_functions" {
  description = <<-TEXT
    Bash functions for each broker id. They run as root, and return non-zero on failure.
      data_device            prints the path of the data disk
      fetch_object KEY FILE  downloads the release or the script
      fetch_secrets          prints this broker's entry of the secrets output
      fetch_certificate      prints the secret tls_secret_id, if that is set
  TEXT
  type        = map(string)
}
