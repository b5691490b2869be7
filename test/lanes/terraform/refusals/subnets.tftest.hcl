# refused: needs three distinct zones, but has [eu-west-1a, eu-west-1a, eu-west-1a]
# refused: List only subnets of network_id
# refused: Enable DNS resolution
run "subnets" {
  command = plan

  variables {
    network_id = "vpc-1"
    subnet_ids = ["subnet-1", "subnet-2", "subnet-3"]
  }

  override_data {
    target = data.aws_subnet.existing
    values = { vpc_id = "vpc-2", availability_zone = "eu-west-1a" }
  }
}
