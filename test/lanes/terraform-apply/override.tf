# Differences between moto and AWS. The lane copies this file into the module.

# moto applies a Deny regardless of its condition. The terraform lane tests this policy.
resource "aws_s3_bucket_policy" "tls_only" {
  for_each = {}
}

# moto drops the VPC of a new zone. The terraform lane tests that the zone is private.
resource "aws_route53_zone" "cluster" {
  lifecycle {
    ignore_changes = [vpc]
  }
}

# moto has no parameters for Debian's images.
data "aws_ssm_parameter" "image" {
  name = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-x86_64"
}
