# A Stratalog cluster on EC2, EBS and S3. This file connects the resources to the common module.

terraform {
  required_version = ">= 1.11"

  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.46"
    }
    http = {
      source  = "hashicorp/http"
      version = "~> 3.6"
    }
  }
}

data "aws_caller_identity" "current" {}

data "aws_partition" "current" {}

locals {
  brokers = module.common.brokers
  ports   = module.common.ports
  tags    = merge({ Name = var.name }, var.tags, { "stratalog:cluster" = var.name })
}

module "common" {
  source      = "../common"
  cluster     = local.cluster
  zones       = local.zones
  store_url   = "s3://${aws_s3_bucket.data.bucket}/${local.store_prefix}?region=${var.region}"
  kms_uris    = [for arn in var.kms_key_ids : "aws-kms://${arn}"]
  environment = { AWS_REGION = var.region }

  cloud_functions = {
    for id in keys(local.brokers) : id => templatefile("${path.module}/functions.sh.tftpl", {
      region          = var.region
      bucket          = aws_s3_bucket.deploy.bucket
      volume_serial   = replace(aws_ebs_volume.data[id].id, "-", "")
      secret_arn      = aws_secretsmanager_secret.broker[id].arn
      certificate_arn = var.tls_secret_id == null ? "" : var.tls_secret_id
    })
  }
}

module "guard" {
  source            = "../common/guard"
  name              = var.name
  destroy_confirmed = module.common.destroy_confirmed

  fixed = {
    region       = var.region
    zones        = join(",", local.zones)
    domain       = module.common.domain
    bucket_name  = local.bucket_name
    network_id   = local.creates_network ? "" : var.network_id
    network_cidr = local.creates_network ? var.network_cidr : ""
    subnet_ids   = local.creates_network ? "" : join(",", var.subnet_ids)
  }

  depends_on = [aws_dynamodb_table.latch]
}

# The guard does not run if the module block is deleted. Terraform then deletes the latch first, and
# AWS refuses that. The table stays empty, so it costs nothing.
resource "aws_dynamodb_table" "latch" {
  name                        = "stratalog-${var.name}-apply-confirm_destroy-first"
  deletion_protection_enabled = !module.common.destroy_confirmed
  billing_mode                = "PAY_PER_REQUEST"
  hash_key                    = "unused"
  tags                        = local.tags

  attribute {
    name = "unused"
    type = "S"
  }

  # All other resources are dependencies of these, so a refused destroy deletes nothing.
  depends_on = [
    module.common,
    aws_volume_attachment.data,
    aws_route53_record.metrics,
    aws_s3_bucket_lifecycle_configuration.data,
    aws_route.nat,
    aws_lb_listener.edge,
    aws_lb_target_group_attachment.edge,
  ]
}
