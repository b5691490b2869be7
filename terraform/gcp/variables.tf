# The variables whose rules depend on Google Cloud. shared-variables.tf holds the others.

variable "subnet_ids" {
  description = "One subnet of network_id, as projects/PROJECT/regions/REGION/subnetworks/NAME."
  type        = list(string)
  default     = null

  validation {
    condition     = var.subnet_ids == null ? true : can(regex("^projects/[^/]+/regions/${var.region}/subnetworks/[^/]+$", one(var.subnet_ids)))
    error_message = "List one subnet in subnet_ids, as projects/PROJECT/regions/${var.region}/subnetworks/NAME. It spans all zones."
  }
}

variable "edge" {
  description = "Publishes the HTTP API to cidrs through a load balancer. It needs tls_secret_id."
  type        = object({ cidrs = list(string) })
  default     = null

  validation {
    condition     = var.edge == null ? true : length(var.edge.cidrs) > 0 && alltrue([for cidr in var.edge.cidrs : can(cidrnetmask(cidr))])
    error_message = "List the IPv4 ranges of your gateways in edge.cidrs."
  }

  validation {
    condition     = var.edge == null || var.tls_secret_id != null
    error_message = "The load balancer passes TLS through. Set tls_secret_id to a certificate that also covers the public name."
  }
}

variable "kms_key_ids" {
  description = "Cloud KMS keys that protect the master keys. Brokers may decrypt with them."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for id in var.kms_key_ids : can(regex("^projects/[\\w.:-]+/locations/[\\w-]+/keyRings/[\\w-]+/cryptoKeys/[\\w-]+$", id))])
    error_message = "List Cloud KMS keys without a version in kms_key_ids: projects/PROJECT/locations/LOCATION/keyRings/RING/cryptoKeys/NAME."
  }
}

variable "image_id" {
  description = "Image of new machines. It needs Google's guest agent, curl and Python 3. The default is Debian 13."
  type        = string
  default     = null
}

variable "disk_iops" {
  description = "Provisioned IOPS of each hyperdisk-balanced data disk."
  type        = number
  default     = 3000
  nullable    = false

  validation {
    condition     = var.disk_iops >= 3000 && var.disk_iops <= min(160000, 500 * var.disk_size_gb)
    error_message = "Set disk_iops to between 3000 and 160000, and to at most 500 for each GiB of disk_size_gb."
  }
}

variable "disk_throughput_mib" {
  description = "Throughput of each hyperdisk-balanced data disk in MiB/s."
  type        = number
  default     = 250
  nullable    = false

  validation {
    condition     = var.disk_throughput_mib >= max(140, var.disk_iops / 256) && var.disk_throughput_mib <= min(2400, var.disk_iops / 4)
    error_message = "Set disk_throughput_mib to between 140 and 2400, and to between 1/256 and 1/4 of disk_iops."
  }
}

variable "soft_delete_days" {
  description = "Days for which the bucket keeps and bills all deleted versions, also of packs. 0 turns that off."
  type        = number
  default     = 7
  nullable    = false

  validation {
    condition     = contains(concat([0], range(7, 91)), var.soft_delete_days)
    error_message = "Set soft_delete_days to 0, or to a whole number from 7 to 90."
  }
}

variable "iap_ssh" {
  description = "Allows SSH through Identity-Aware Proxy and OS Login. The port is closed to all other sources."
  type        = bool
  default     = true
  nullable    = false
}
