# The outputs that depend on AWS. shared-outputs.tf holds the others.

output "bucket" {
  description = "Name of the data bucket."
  value       = aws_s3_bucket.data.bucket
}

output "network_id" {
  description = "Id of the VPC."
  value       = local.network_id
}

output "machines" {
  description = "Instance id of each broker."
  value       = { for id, instance in aws_instance.broker : id => instance.id }
}

output "subnet_ids" {
  description = "The brokers' subnets."
  value       = local.subnet_ids
}

output "route_table_ids" {
  description = "Route tables of the new VPC, for peering routes."
  value       = aws_route_table.private[*].id
}

output "client_security_group_id" {
  description = "Members of this group may reach the client ports."
  value       = aws_security_group.client.id
}

output "broker_security_group_id" {
  description = "The brokers' group, for additional rules."
  value       = aws_security_group.broker.id
}

output "identities" {
  description = "IAM role name of each broker, for additional policies such as that of a secondary store."
  value       = { for id, role in aws_iam_role.broker : id => role.name }
}

output "gateway_policy" {
  description = "IAM policy for a gateway that uses the bucket and its master keys, as JSON."
  value       = local.gateway_policy
}

output "metrics_srv_name" {
  description = "SRV record of all brokers, for Prometheus's dns_sd_configs."
  value       = aws_route53_record.metrics.name
}

output "edge_address" {
  description = "Address of the load balancer, if any. Point the certificate's name at it."
  value       = one(aws_lb.edge[*].dns_name)
}
