# The outputs that depend on Google Cloud. shared-outputs.tf holds the others.

output "bucket" {
  description = "Name of the data bucket."
  value       = google_storage_bucket.data.name
}

output "network_id" {
  description = "Id of the network."
  value       = local.network_id
}

output "subnet_ids" {
  description = "The brokers' subnet."
  value       = [local.subnet_id]
}

output "machines" {
  description = "Id of each broker's instance."
  value       = { for id, instance in google_compute_instance.broker : id => instance.id }
}

output "identities" {
  description = "IAM member of each broker, for additional roles such as that of a secondary store."
  value       = { for id, account in google_service_account.broker : id => account.member }
}

output "gateway_policy" {
  description = "Roles for a gateway. Bind objects and intake on the bucket, signing on its own service account, and kms on each key."
  value = merge(
    {
      for scope in keys(module.permissions.gcp.gateway) : scope => {
        role      = google_project_iam_custom_role.store["gateway_${scope}"].name
        condition = scope == "intake" ? module.permissions.gcp_intake_condition : null
      }
    },
    length(var.kms_key_ids) == 0 ? {} : { kms = { role = local.kms_role, condition = null } },
  )
}

output "metrics_srv_name" {
  description = "SRV record of all brokers, for Prometheus's dns_sd_configs."
  value       = trimsuffix(google_dns_record_set.metrics.name, ".")
}

output "edge_address" {
  description = "IP address of the load balancer, if any. It serves port 9392."
  value       = one(google_compute_address.edge[*].address)
}
