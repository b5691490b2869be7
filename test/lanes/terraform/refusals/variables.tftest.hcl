# refused: A cluster of one or two brokers stops
# refused: The whole internet is not accepted
# refused: Set both network_id and subnet_ids
# refused: Set network_cidr to
# refused: Set disk_iops to
# refused: an ACM certificate in eu-west-1
# refused: cannot name a key by its alias
# refused: The name main is taken
# refused: Write each secondary store as
# refused: Set confirm_destroy to
run "variables" {
  command = plan

  variables {
    broker_count    = 2
    client_cidrs    = ["0.0.0.0/0"]
    network_id      = "vpc-1"
    network_cidr    = "10.0.0.0/26"
    disk_iops       = 100
    edge            = { certificate_arn = "arn:aws:acm:us-east-1:123456789012:certificate/1", cidrs = ["192.0.2.0/24"] }
    kms_key_ids     = ["arn:aws:kms:eu-west-1:123456789012:alias/log"]
    mirrors         = { main = "gs://a,b" }
    confirm_destroy = "yes"
  }
}
