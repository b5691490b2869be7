# refused: The aws provider uses eu-west-1, but region is eu-west-2
# refused: volumes are too slow
# refused: does not offer m7i.xlarge in eu-west-1d
# refused: Use a bucket_name of
# refused: Set tls_secret_id to the complete ARN
run "resources" {
  command = plan

  variables {
    region        = "eu-west-2"
    disk_type     = "st1"
    zones         = ["eu-west-1a", "eu-west-1b", "eu-west-1d"]
    bucket_name   = "My_Bucket"
    tls_secret_id = "kafka"
  }
}
