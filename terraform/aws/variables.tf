# The variables that only AWS has. shared-variables.tf holds the others.

variable "network_id" {
  description = "Id of an existing VPC. By default the module creates one."
  type        = string
  default     = null

  validation {
    condition     = (var.network_id == null) == (var.subnet_ids == null)
    error_message = "Set both network_id and subnet_ids to use an existing VPC, or neither."
  }
}

variable "subnet_ids" {
  description = "Private subnets of network_id, one for each zone. They must reach S3 and Secrets Manager."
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

variable "network_cidr" {
  description = "IPv4 range of the VPC that the module creates."
  type        = string
  default     = "10.42.0.0/16"
  nullable    = false

  validation {
    condition     = can(regex("^[0-9.]+/(1[6-9]|2[0-2])$", var.network_cidr)) && try(cidrsubnet(var.network_cidr, 0, 0), "") == var.network_cidr
    error_message = "Set network_cidr to an IPv4 range from /16 to /22, such as 10.42.0.0/16."
  }
}

variable "nat_gateways" {
  description = "Gives the new VPC outbound internet access, for an OAuth issuer or a mirror on another cloud."
  type        = bool
  default     = false
  nullable    = false

  validation {
    condition     = !var.nat_gateways || var.subnet_ids == null
    error_message = "The module does not change the routes of an existing VPC. Remove nat_gateways."
  }
}

variable "dns_network_ids" {
  description = "Other VPCs of this account and region that resolve the brokers' names."
  type        = list(string)
  default     = []
  nullable    = false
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
  description = "Throughput of each gp3 data disk in MiB/s. A broker writes every record twice."
  type        = number
  default     = 250
  nullable    = false

  validation {
    condition     = var.disk_throughput_mib >= 125 && var.disk_throughput_mib <= min(2000, var.disk_iops / 4)
    error_message = "Set disk_throughput_mib to between 125 and 2000, and to at most a quarter of disk_iops."
  }
}

variable "version_retention_days" {
  description = "Days for which the bucket keeps deleted and overwritten objects."
  type        = number
  default     = 7
  nullable    = false

  validation {
    condition     = var.version_retention_days >= 1 && floor(var.version_retention_days) == var.version_retention_days
    error_message = "Set version_retention_days to a whole number of 1 or more."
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
