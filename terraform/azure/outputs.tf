# The outputs that depend on Azure. shared-outputs.tf holds the others.

output "bucket" {
  description = "Name of the storage account."
  value       = azurerm_storage_account.cluster.name
}

output "network_id" {
  description = "Id of the virtual network."
  value       = local.network_id
}

output "subnet_ids" {
  description = "The brokers' subnet."
  value       = [local.subnet_id]
}

output "machines" {
  description = "Resource id of each broker's machine."
  value       = { for id, machine in azurerm_linux_virtual_machine.broker : id => machine.id }
}

output "identities" {
  description = "Principal id of each broker, for additional roles such as that of a secondary store. All are equal."
  value       = { for id in keys(local.brokers) : id => azurerm_user_assigned_identity.store.principal_id }
}

output "gateway_policy" {
  description = "Role, scope and condition of each assignment for a gateway that uses the bucket and its master keys."
  value = merge(
    {
      for scope in keys(local.gateway_rights) : scope => {
        role      = azurerm_role_definition.store["gateway-${scope}"].role_definition_resource_id
        scope     = local.scopes[scope]
        condition = scope == "intake" ? module.permissions.azure_intake_condition : null
      }
    },
    { for id, role in azurerm_role_definition.kms : id => { role = role.role_definition_resource_id, scope = id, condition = null } },
  )
}

output "metrics_srv_name" {
  description = "SRV record of all brokers, for Prometheus's dns_sd_configs. It is null above 20 brokers."
  value       = one([for record in azurerm_private_dns_srv_record.metrics : "${record.name}.${module.common.domain}"])
}

output "edge_address" {
  description = "IP address of the load balancer, if any. Point the certificate's public name at it."
  value       = one(azurerm_public_ip.edge[*].ip_address)
}
