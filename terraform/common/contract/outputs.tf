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

output "mirrors" {
  description = "The URLs of the brokers' further stores by name, for gateways."
  value       = module.common.mirrors
}

output "prometheus_config" {
  description = "A Prometheus configuration for these brokers. See docs/deploy/monitoring.md."
  value = yamlencode({
    global     = { scrape_interval = "15s", evaluation_interval = "15s" }
    rule_files = ["alerts.yaml"]
    scrape_configs = [{
      job_name   = "stratalog"
      scheme     = "https"
      tls_config = { ca_file = "ca.crt" }
      basic_auth = { username = "prometheus", password_file = "prometheus.password" }
      static_configs = [{
        targets = [for broker in module.common.brokers : "${broker.host}:${module.common.ports.https}"]
        labels  = { cluster_name = var.name }
      }]
    }]
  })
}
