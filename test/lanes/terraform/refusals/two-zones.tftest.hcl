# refused: needs three distinct zones, but has [eu-west-1a, eu-west-1b]
run "two_zones" {
  command = plan

  override_data {
    target = data.aws_availability_zones.region
    values = { names = ["eu-west-1a", "eu-west-1b"] }
  }
}
