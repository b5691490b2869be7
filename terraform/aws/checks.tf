# Refuses at plan time the inputs that AWS would reject halfway, or that give a broken cluster.
# The conditions are not on the data sources, because Terraform could then defer them to the apply.

data "aws_region" "current" {}

data "aws_ec2_instance_type_offerings" "broker" {
  location_type = "availability-zone"

  filter {
    name   = "instance-type"
    values = [local.machine_type]
  }
}

data "aws_ec2_instance_types" "suitable" {
  dynamic "filter" {
    for_each = {
      "instance-type"                         = local.machine_type
      "hypervisor"                            = "nitro"
      "processor-info.supported-architecture" = local.architecture
    }

    content {
      name   = filter.key
      values = [filter.value]
    }
  }
}

data "aws_ec2_instance_type" "broker" {
  instance_type = local.machine_type
}

data "aws_ebs_volumes" "same_name" {
  tags = { "stratalog:cluster" = var.name }
}

module "bucket_probe" {
  source = "../common/bucket-probe"
  url    = "https://s3.${data.aws_region.current.region}.${data.aws_partition.current.dns_suffix}/${urlencode(local.bucket_name)}"
}

locals {
  # S3 names the region of every existing bucket. A 403 alone could come from a proxy.
  bucket_exists = anytrue([for response in module.bucket_probe.responses : contains(response.headers, "X-Amz-Bucket-Region")])

  zones_without_type = setsubtract(local.zones, data.aws_ec2_instance_type_offerings.broker.locations)
}

# The input keeps the time of the plan that created the cluster.
resource "terraform_data" "checks" {
  input = plantimestamp()

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = data.aws_region.current.region == var.region
      error_message = "The aws provider uses ${data.aws_region.current.region}, but region is ${var.region}. Give both the same region."
    }

    precondition {
      condition     = contains(["gp3", "io2"], local.disk_type)
      error_message = "Set disk_type to gp3 or io2. Producers wait for disk syncs, so magnetic and burstable volumes are too slow."
    }

    precondition {
      condition     = length(local.zones_without_type) == 0
      error_message = "${var.region} does not offer ${local.machine_type} in ${join(", ", local.zones_without_type)}. Choose another machine_type or other zones."
    }

    precondition {
      condition     = length(data.aws_ec2_instance_types.suitable.instance_types) > 0
      error_message = "The release needs a Nitro machine_type for ${local.architecture}, such as ${local.default_machine_type}."
    }

    precondition {
      condition     = can(regex("^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$", local.bucket_name))
      error_message = "Use a bucket_name of 3 to 63 lowercase letters, digits and inner hyphens."
    }

    precondition {
      condition     = !local.bucket_exists
      error_message = "The name ${local.bucket_name} is taken. Choose another bucket_name."
    }

    precondition {
      condition     = var.tls_secret_id == null || can(regex("^arn:[a-z-]+:secretsmanager:${var.region}:\\d{12}:secret:[\\w/+=.@-]+-\\w{6}$", var.tls_secret_id))
      error_message = "Set tls_secret_id to the complete ARN of a Secrets Manager secret in ${var.region}."
    }

    precondition {
      condition     = alltrue([for subnet in data.aws_subnet.existing : subnet.vpc_id == var.network_id])
      error_message = "List only subnets of network_id in subnet_ids."
    }

    precondition {
      condition     = alltrue([for vpc in data.aws_vpc.existing : vpc.enable_dns_support && vpc.enable_dns_hostnames])
      error_message = "Enable DNS resolution and DNS hostnames in the VPC. The brokers' private zone needs both."
    }

    postcondition {
      condition     = self.input != plantimestamp() || length(data.aws_ebs_volumes.same_name.ids) == 0
      error_message = "A cluster named ${var.name} already has disks in ${var.region}. Use that cluster's Terraform state, or choose another name."
    }
  }
}

# This is only a warning, because a machine can exceed its baseline for 30 minutes a day.
check "disk_speed" {
  assert {
    condition     = local.disk_type != "gp3" || coalesce(var.disk_throughput_mib, 125) * 1.048576 <= data.aws_ec2_instance_type.broker.ebs_performance_baseline_throughput
    error_message = "${local.machine_type} sustains ${floor(data.aws_ec2_instance_type.broker.ebs_performance_baseline_throughput)} MB/s to EBS, which is less than the ${coalesce(var.disk_throughput_mib, 125)} MiB/s of its disk. Choose a larger machine_type if you need that speed."
  }

  assert {
    condition     = var.disk_iops <= data.aws_ec2_instance_type.broker.ebs_performance_baseline_iops
    error_message = "${local.machine_type} sustains ${data.aws_ec2_instance_type.broker.ebs_performance_baseline_iops} IOPS to EBS, which is less than disk_iops. Choose a larger machine_type if you need that speed."
  }
}
