# The variables whose rules depend on Azure. shared-variables.tf holds the others.

variable "subnet_ids" {
  description = "One subnet of network_id. It must reach Blob Storage and Key Vault."
  type        = list(string)
  default     = null

  validation {
    condition     = var.subnet_ids == null ? true : length(var.subnet_ids) == 1
    error_message = "List one subnet in subnet_ids. An Azure subnet spans all zones."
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
  description = "Resource ids of the Key Vault keys that protect the master keys. Brokers may unwrap with them."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for id in var.kms_key_ids : can(regex("^/subscriptions/[^/]+/resourceGroups/[^/]+/providers/Microsoft.KeyVault/vaults/[\\w-]+/keys/[\\w-]+$", id))])
    error_message = "List the resource ids of Key Vault keys without a version in kms_key_ids: /subscriptions/.../vaults/VAULT/keys/NAME."
  }
}

variable "image_id" {
  description = "Image of new machines. It needs cloud-init, curl and Python 3. The default is Debian 13."
  type        = string
  default     = null
}

variable "disk_iops" {
  description = "Provisioned IOPS of each PremiumV2_LRS data disk."
  type        = number
  default     = 3000
  nullable    = false

  validation {
    condition     = var.disk_iops >= 3000 && var.disk_iops <= min(80000, 500 * var.disk_size_gb)
    error_message = "Set disk_iops to between 3000 and 80000, and to at most 500 for each GiB of disk_size_gb."
  }
}

variable "disk_throughput_mib" {
  description = "Throughput of each PremiumV2_LRS data disk in MB/s. By default a new disk has 125, and an existing one keeps its value."
  type        = number
  default     = null

  validation {
    condition     = var.disk_throughput_mib == null ? true : var.disk_throughput_mib >= 125 && var.disk_throughput_mib <= min(1200, var.disk_iops / 4)
    error_message = "Set disk_throughput_mib to between 125 and 1200, and to at most a quarter of disk_iops."
  }
}

variable "run_command" {
  description = "Lets the new network reach Azure's addresses on port 443, which Run Command needs. The SSH port is always closed."
  type        = bool
  default     = true
  nullable    = false
}
