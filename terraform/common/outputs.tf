# The results for a cloud's module. All maps are keyed by broker id.

output "brokers" {
  description = "Id, name, host, zone and zone index of each broker."
  value       = local.brokers
}

output "domain" {
  description = "The private DNS zone."
  value       = local.domain
}

output "ports" {
  description = "The ports of every broker. Only brokers may reach the internal one."
  value       = local.ports
}

output "store_url" {
  description = "The brokers' object store."
  value       = var.store_url
}

output "mirrors" {
  description = "The brokers' secondary stores, from the variable or from the setting store.mirrors."
  value       = length(var.cluster.mirrors) > 0 ? var.cluster.mirrors : { for pair in local.mirrors_in_settings : pair[0] => pair[1] }
}

output "arch" {
  description = "The architecture of the release: x64 or arm64."
  value       = local.release_arch

  precondition {
    condition     = local.release_arch != null
    error_message = "Set release to the path of stratalog-VERSION-linux-ARCH.tar.gz, which `npm run release` builds."
  }
}

output "release" {
  description = "The archive to upload. Brokers must not be able to write its key."
  value       = { key = local.release_key, path = pathexpand(var.cluster.release), sha256 = local.release_sha256 }

  precondition {
    condition     = try(strcontains(file("${dirname(var.cluster.release)}/SHA256SUMS"), local.release_sha256), false)
    error_message = "${var.cluster.release} is missing or does not match the SHA256SUMS in its folder. Build both with `npm run release`."
  }
}

output "scripts" {
  description = "The update scripts to upload. Root runs them, so brokers must not be able to write their keys."
  value       = { for id, key in local.script_keys : id => { key = key, content = local.scripts[id] } }
}

output "user_data" {
  description = "The start-up scripts. They hold no secrets, and do not change with the release or the settings."
  value = {
    for id, key in local.script_keys : id =>
    templatefile("${path.module}/scripts/start-up.sh.tftpl", { key = key, cloud_functions = var.cloud_functions[id] })
  }
}

output "secrets" {
  description = "Each broker's keys as JSON. Pass them only to write-only arguments, which the state omits."
  value       = local.secrets
  sensitive   = true
}

output "secret_versions" {
  description = "A positive number that changes with the secret."
  value       = { for id, secret in local.secrets : id => parseint(substr(sha256(secret), 0, 7), 16) + 1 }
}

output "destroy_confirmed" {
  description = "Whether the operator has agreed to delete the data."
  value       = var.cluster.confirm_destroy == "delete all data of ${var.cluster.name}"

  # The guard uses this output, so a refused destroy keeps the values that the checks remember.
  depends_on = [terraform_data.checks, terraform_data.cluster_key]
}
