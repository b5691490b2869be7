# A broker is a data disk and a network interface. Both outlive the machine that uses them.

locals {
  architecture         = module.common.arch == "arm64" ? "arm64" : "x86_64"
  default_machine_type = module.common.arch == "arm64" ? "m7g.xlarge" : "m7i.xlarge"
  machine_type         = coalesce(var.machine_type, local.default_machine_type)
  disk_type            = coalesce(var.disk_type, "gp3")
  broker_tags          = { for id, broker in local.brokers : id => merge(local.tags, { Name = broker.name }) }

  agent_script = !var.session_manager ? "" : templatefile("${path.module}/session-manager.sh.tftpl", {
    agent_url = "https://s3.${var.region}.${data.aws_partition.current.dns_suffix}/amazon-ssm-${var.region}/latest"
  })
}

# A region may lack Debian's parameter, so it is read only if needed.
data "aws_ssm_parameter" "image" {
  count = var.image_id == null ? 1 : 0
  name  = "/aws/service/debian/release/13/latest/${module.common.arch == "arm64" ? "arm64" : "amd64"}"
}

resource "aws_ebs_volume" "data" {
  for_each          = local.brokers
  availability_zone = each.value.zone
  type              = local.disk_type
  size              = var.disk_size_gb
  iops              = var.disk_iops
  throughput        = local.disk_type == "gp3" ? var.disk_throughput_mib : null
  encrypted         = true
  tags              = local.broker_tags[each.key]

  # -replace bypasses the guard and the latch. This value cannot follow confirm_destroy, because EC2
  # rejects the empty modification that the provider would send.
  final_snapshot = true

  timeouts {
    delete = "12h"
  }

  # A bucket name that is taken stops the apply before it creates disks or machines.
  depends_on = [aws_s3_bucket.data]
}

resource "aws_network_interface" "broker" {
  for_each        = local.brokers
  subnet_id       = local.subnet_ids[each.value.zone_index]
  security_groups = [aws_security_group.broker.id]
  tags            = local.broker_tags[each.key]
}

resource "aws_instance" "broker" {
  for_each             = local.brokers
  ami                  = coalesce(var.image_id, one(data.aws_ssm_parameter.image[*].insecure_value))
  instance_type        = local.machine_type
  iam_instance_profile = aws_iam_instance_profile.broker[each.key].name
  user_data            = "${module.common.user_data[each.key]}${local.agent_script}"
  tags                 = local.broker_tags[each.key]

  primary_network_interface {
    network_interface_id = aws_network_interface.broker[each.key].id
  }

  root_block_device {
    volume_type = "gp3"
    volume_size = 30
    encrypted   = true
  }

  metadata_options {
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  # A change of these would stop all brokers at once. A replaced machine takes the new values.
  lifecycle {
    ignore_changes = [ami, instance_type, user_data, root_block_device]
  }

  depends_on = [
    aws_iam_role_policy.kms,
    aws_iam_role_policy.session_manager,
    aws_iam_role_policy.store,
    aws_iam_role_policy.update,
    aws_s3_bucket_policy.tls_only,
    aws_s3_bucket_versioning.data,
    aws_s3_object.script,
    aws_vpc_endpoint.s3,
    aws_vpc_endpoint.service,
    aws_vpc_security_group_egress_rule.client,
    aws_vpc_security_group_egress_rule.dns,
    aws_vpc_security_group_egress_rule.https,
    aws_vpc_security_group_egress_rule.peer,
    aws_vpc_security_group_ingress_rule.client_cidr,
    aws_vpc_security_group_ingress_rule.client_group,
    aws_vpc_security_group_ingress_rule.peer,
  ]
}

resource "aws_volume_attachment" "data" {
  for_each    = local.brokers
  device_name = "/dev/sdf"
  volume_id   = aws_ebs_volume.data[each.key].id
  instance_id = aws_instance.broker[each.key].id

  # The shutdown lets the broker hand over its partitions, and unmounts the disk.
  stop_instance_before_detaching = true
}
