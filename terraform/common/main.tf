# Computes the parts of a cluster that are the same on every cloud: the broker table, the settings,
# the secrets and the scripts. It uses no provider. A cloud's module stores and runs the results.

terraform {
  required_version = ">= 1.11"
}

locals {
  domain = coalesce(var.cluster.domain, "${var.cluster.name}.internal")
  ports  = { sasl = 9092, internal = 9192, mtls = 9292, https = 9392 }
  hosts  = { for id in range(1, var.cluster.broker_count + 1) : id => "broker-${id}.${local.domain}" }

  brokers = {
    for id, host in local.hosts : id => {
      id         = tonumber(id)
      name       = "${var.cluster.name}-broker-${id}"
      host       = host
      zone       = element(var.zones, id - 1)
      zone_index = (id - 1) % length(var.zones)
    }
  }

  release_arch   = try(regex("-linux-(x64|arm64)\\.tar\\.gz$", var.cluster.release)[0], null)
  release_sha256 = try(filesha256(var.cluster.release), "missing")
  release_key    = "deploy/releases/${local.release_sha256}.tar.gz"
  script_keys    = { for id in keys(local.hosts) : id => "deploy/broker-${id}.sh" }

  folders         = { for id in keys(local.hosts) : id => "${pathexpand(var.cluster.secure_dir)}/broker-${id}" }
  folder_settings = { for id, folder in local.folders : id => try(yamldecode(file("${folder}/stratalog.yaml")), {}) }

  secrets = {
    for id, folder in local.folders : id => jsonencode({
      for name in fileset(folder, "[a-zA-Z0-9]*") : name => file("${folder}/${name}") if name != "stratalog.yaml"
    })
  }

  # Brokers 1 to 3 found the cluster and all others join it, so growth restarts no broker.
  founders = { for id in [1, 2, 3] : id => "broker-${id}.${local.domain}:${local.ports.internal}" }

  managed_settings = [
    "node.id", "broker.id", "broker.rack", "host.label", "data.dir", "log.dir", "log.dirs", "store.url",
    "cluster.peers", "cluster.join", "listeners", "advertised.listeners", "http.listen", "internal.listen",
    "internal.advertised", "sasl.initial.credentials.file", "http.tls.enable", "delete.topic.enable", "cluster.restore",
  ]

  chosen_settings = {
    for id, settings in local.folder_settings : id => merge(
      { for name, value in settings : name => value if !contains(["cluster.peers", "cluster.join"], name) },
      var.cluster.settings,
    )
  }

  # A settings file may hold a list in place of a string.
  mirrors_in_settings = regexall("([\\w-]+)=([^,\\s]+)", join(",", flatten([try(local.chosen_settings[1]["store.mirrors"], [])])))

  key_files = { for id, settings in local.chosen_settings : id => basename(try(settings["encryption.key.file"], "none")) }

  settings = {
    for id, broker in local.brokers : id => merge(
      local.chosen_settings[id],
      {
        "broker.rack" = broker.zone
        "host.label"  = broker.name
        "data.dir"    = "/var/lib/stratalog/data"
        "store.url"   = var.store_url

        # The update script is a super user, and releases its lock by deleting a topic.
        "delete.topic.enable" = true
        "super.users"         = join(";", compact([try(local.chosen_settings[id]["super.users"], ""), "User:stratalog-update"]))
      },
      broker.id <= 3
      ? { "cluster.peers" = join(",", [for peer, address in local.founders : "${peer}@${address}"]) }
      : { "cluster.join" = join(",", values(local.founders)) },
      broker.id == 1 && var.cluster.restore > 0 ? { "cluster.restore" = var.cluster.restore } : {},
      length(var.cluster.mirrors) == 0 ? {} : { "store.mirrors" = join(",", [for name, url in var.cluster.mirrors : "${name}=${url}"]) },
      var.cluster.tls_secret_id == null ? {} : { "ssl.keystore.location" = "public.pem" },
    )
  }

  script_variables = {
    for id, broker in local.brokers : id => {
      BROKER_ID       = id
      BROKER_HOST     = broker.host
      BOOTSTRAP       = join(",", [for host in local.hosts : "${host}:${local.ports.sasl}"])
      HTTPS_PORT      = local.ports.https
      RELEASE_KEY     = local.release_key
      RELEASE_SHA256  = local.release_sha256
      SECRETS_SHA256  = sha256(local.secrets[id])
      SETTINGS        = yamlencode(local.settings[id])
      ENVIRONMENT     = join("\n", [for name, value in merge(var.environment, var.cluster.environment) : "${name}=\"${replace(value, "/[\"\\\\]/", "\\$0")}\""])
      FILES           = jsonencode(var.cluster.files)
      KMS_KEY_FILE    = length(var.kms_uris) == 0 ? "" : local.key_files[id]
      HAS_CERTIFICATE = var.cluster.tls_secret_id != null
      CERTIFICATE_CA  = var.cluster.tls_ca_pem == null ? "" : var.cluster.tls_ca_pem
      TOPICS = join("\n", [
        for name, topic in var.cluster.topics :
        join("\t", concat([name, topic.partitions], [for key, value in topic.config : "--config=${key}=${value}"]))
      ])
    }
  }

  scripts = {
    for id, variables in local.script_variables : id => join("\n", concat(
      ["#!/bin/bash", "set -euo pipefail"],
      [for name, value in variables : "${name}='${replace(value, "'", "'\\''")}'"],
      [var.cloud_functions[id]],
      [for part in ["disk", "install", "update"] : file("${path.module}/scripts/${part}.sh")],
    ))
  }
}
