# The outputs that the aws, azure and gcp modules share. Each module links to this file and adds
# bucket, network_id and machines.

output "bootstrap_servers" {
  description = "Kafka addresses for clients with a password (SASL_SSL)."
  value       = join(",", [for broker in module.common.brokers : "${broker.host}:${module.common.ports.sasl}"])
}

output "bootstrap_servers_mtls" {
  description = "Kafka addresses for clients with a certificate (SSL)."
  value       = join(",", [for broker in module.common.brokers : "${broker.host}:${module.common.ports.mtls}"])
}

output "http_urls" {
  description = "Addresses of the HTTP API and of /metrics."
  value       = [for broker in module.common.brokers : "https://${broker.host}:${module.common.ports.https}"]
}

output "brokers" {
  description = "Name, host and zone of each broker, by id."
  value       = module.common.brokers
}

output "store_url" {
  description = "The brokers' object store, for gateways and `stratalog tier`."
  value       = module.common.store_url
}
