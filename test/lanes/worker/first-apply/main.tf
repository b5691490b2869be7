# In the first apply, the bucket's name and its keys are unknown at plan time.

resource "terraform_data" "cloud" {}

module "gateway" {
  source = "../terraform/worker"

  name       = "events"
  account_id = "account"
  zone_id    = "zone"
  zone_name  = "example.test"
  bundle     = "../stratalog-0.0.0-worker.js"
  brokers    = ["https://${terraform_data.cloud.id}:9392"]
  store_url  = "s3://${terraform_data.cloud.id}/data?region=eu-west-1"
  mirrors    = { cold = "s3://${terraform_data.cloud.id}-cold?region=eu-west-2" }

  secrets = {
    BROKER_PASSWORD       = "password"
    AWS_ACCESS_KEY_ID     = terraform_data.cloud.id
    AWS_SECRET_ACCESS_KEY = sensitive(terraform_data.cloud.id)
  }
}
