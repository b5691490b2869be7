# refused: The name records is taken
run "taken_bucket" {
  command = plan

  variables {
    bucket_name = "records"
  }

  override_data {
    target = module.bucket_probe.data.http.bucket
    values = { status_code = 403, response_headers = { X-Amz-Bucket-Region = "us-east-2" } }
  }
}
