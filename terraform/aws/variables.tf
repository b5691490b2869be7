# The variables whose rules depend on AWS. shared-variables.tf holds the others.

variable "subnet_ids" {
  description = "Private subnets of network_id, one for each zone. They must reach S3, Secrets Manager and any KMS key."
  type        = list(string)
  default     = null

  validation {
    condition     = var.subnet_ids == null || var.zones == null
    error_message = "The subnets determine the zones. Remove zones."
  }

  validation {
    condition     = var.subnet_ids == null ? true : length(var.subnet_ids) >= 3
    error_message = "List at least three subnets in subnet_ids, each in a different zone."
  }
}

variable "edge" {
  description = "Publishes the HTTP API to cidrs through a load balancer with an ACM certificate."
  type = object({
    certificate_arn = string
    cidrs           = list(string)
    subnet_ids      = optional(list(string))
  })
  default = null

  validation {
    condition     = var.edge == null ? true : length(var.edge.cidrs) > 0 && alltrue([for cidr in var.edge.cidrs : can(cidrnetmask(cidr))])
    error_message = "List the IPv4 ranges of your gateways in edge.cidrs."
  }

  validation {
    condition     = var.edge == null ? true : can(regex("^arn:[a-z-]+:acm:${var.region}:", var.edge.certificate_arn))
    error_message = "Set edge.certificate_arn to the ARN of an ACM certificate in ${var.region}."
  }

  validation {
    condition     = var.edge == null ? true : try(length(var.edge.subnet_ids), 0) == try(length(var.subnet_ids), 0)
    error_message = "In an existing VPC, list one public subnet for each of the brokers' zones in edge.subnet_ids. Otherwise omit it."
  }
}

variable "kms_key_ids" {
  description = "ARNs of the KMS keys that protect the master keys. Brokers may decrypt with them."
  type        = list(string)
  default     = []
  nullable    = false

  validation {
    condition     = alltrue([for id in var.kms_key_ids : can(regex("^arn:[a-z-]+:kms:${var.region}:\\d{12}:key/[\\w-]+$", id))])
    error_message = "List the ARNs of KMS keys in ${var.region} in kms_key_ids. A policy cannot name a key by its alias."
  }
}

variable "image_id" {
  description = "AMI of new machines. It needs cloud-init and the AWS CLI. The default is Debian 13."
  type        = string
  default     = null
}

variable "disk_iops" {
  description = "Provisioned IOPS of each data disk."
  type        = number
  default     = 3000
  nullable    = false

  validation {
    condition     = var.disk_iops >= 3000 && var.disk_iops <= min(80000, 500 * var.disk_size_gb)
    error_message = "Set disk_iops to between 3000 and 80000, and to at most 500 for each GiB of disk_size_gb."
  }
}

variable "disk_throughput_mib" {
  description = "Throughput of each gp3 data disk in MiB/s. By default a new disk has 125, and an existing one keeps its value."
  type        = number
  default     = null

  validation {
    condition     = var.disk_throughput_mib == null ? true : var.disk_throughput_mib >= 125 && var.disk_throughput_mib <= min(2000, var.disk_iops / 4)
    error_message = "Set disk_throughput_mib to between 125 and 2000, and to at most a quarter of disk_iops."
  }
}

variable "session_manager" {
  description = "Allows shell access through AWS Systems Manager. The SSH port is always closed."
  type        = bool
  default     = true
  nullable    = false
}

variable "permissions_boundary_arn" {
  description = "Permissions boundary of the brokers' roles, if your organization requires one."
  type        = string
  default     = null
}
