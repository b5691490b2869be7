# Refuses at plan time the changes that would lose data or leave brokers unable to start.

module "previous_broker_count" {
  source = "./previous"
  value  = var.cluster.broker_count
  bits   = 6
}

module "previous_disk_size" {
  source = "./previous"
  value  = var.cluster.disk_size_gb
  bits   = 16
}

module "previous_partitions" {
  source   = "./previous"
  for_each = var.cluster.topics
  value    = each.value.partitions
  bits     = 10
}

locals {
  undrained = [
    for id in range(1, module.previous_broker_count.value + 1) : id
    if id > var.cluster.broker_count && !contains(var.cluster.drained_brokers, id)
  ]
  reduced_topics = [
    for name, topic in var.cluster.topics : "${name} has ${module.previous_partitions[name].value}"
    if topic.partitions < module.previous_partitions[name].value
  ]
  hosts_without_folder = [
    for id, host in local.hosts : host
    if try(local.folder_settings[id]["internal.advertised"], "") != "${host}:${local.ports.internal}" ||
    !alltrue([for name in ["broker.pem", "ca.crt", "cluster.key", "credentials"] : fileexists("${local.folders[id]}/${name}")])
  ]
  overridden_settings = setintersection(keys(var.cluster.settings), local.managed_settings)
  overwritten_files = setintersection(keys(var.cluster.files), flatten([
    [for folder in local.folders : tolist(fileset(folder, "*"))],
    "update.password",
    var.cluster.tls_secret_id == null ? [] : ["public.pem", "public-ca.crt"],
  ]))
  secret_settings = distinct([
    for name in flatten([for settings in local.chosen_settings : keys(settings)]) : name
    if can(regex("\\.(password|secret|key|jaas\\.config)$", name))
  ])

  # Each entry of a key file starts with the URI of its KMS key. A plain master key has none.
  used_kms_uris = {
    for id, name in local.key_files : id => regexall("(?:aws-kms|gcp-kms|azure-kv)://[^\\s?]+", replace(
      try(file("${local.folders[id]}/${name}"), var.cluster.files[name], ""), "/#.*/", ""
    )) if length(var.kms_uris) > 0
  }
  brokers_without_kms = [for id, uris in local.used_kms_uris : id if length(uris) == 0]
  unlisted_kms_uris = distinct([
    for used in flatten(values(local.used_kms_uris)) : used
    if !anytrue([for listed in var.kms_uris : startswith(lower("${used}/"), lower("${listed}/"))])
  ])

  cluster_key_hashes = distinct(compact([for folder in local.folders : try(filesha256("${folder}/cluster.key"), "")]))
}

resource "terraform_data" "checks" {
  lifecycle {
    precondition {
      condition     = length(local.undrained) == 0
      error_message = "A lower broker_count deletes the disk of broker ${join(", ", local.undrained)}. Run `stratalog cluster drain ID --wait` for each, then list them in drained_brokers."
    }

    precondition {
      condition     = var.cluster.disk_size_gb >= module.previous_disk_size.value
      error_message = "Disks cannot shrink. Set disk_size_gb to ${module.previous_disk_size.value} or more."
    }

    precondition {
      condition     = length(local.reduced_topics) == 0
      error_message = "Partitions cannot be reduced: ${join(", ", local.reduced_topics)}. Restore the count, or declare a new topic."
    }

    precondition {
      condition     = length(local.overridden_settings) == 0
      error_message = "The module sets ${join(", ", local.overridden_settings)}. Remove that from settings."
    }

    precondition {
      condition     = length(local.overwritten_files) == 0
      error_message = "A broker's folder or the module has its own ${join(", ", local.overwritten_files)}, which replaces the entry of files. Rename the entry, or remove one of the two."
    }

    precondition {
      condition     = length(local.secret_settings) == 0
      error_message = "The value of ${join(", ", local.secret_settings)} would be stored in the state. Put it in a file in each broker's folder, and use the setting that names a file."
    }

    precondition {
      condition     = length(var.cluster.mirrors) == 0 || !contains(keys(local.chosen_settings[1]), "store.mirrors")
      error_message = "Set either mirrors or the setting store.mirrors."
    }

    precondition {
      condition     = length(local.brokers_without_kms) == 0
      error_message = "Broker ${join(", ", local.brokers_without_kms)} would not use kms_key_ids. Run `stratalog key generate master.keys --kms ${try(var.kms_uris[0], "URI")}`, copy the file to each broker's folder, and set encryption.key.file to master.keys."
    }

    precondition {
      condition     = length(local.unlisted_kms_uris) == 0
      error_message = "The brokers need ${join(", ", local.unlisted_kms_uris)} to start. Add that key to kms_key_ids."
    }
  }
}

# A new folder from `secure init` would replace the keys of a running cluster.
resource "terraform_data" "cluster_key" {
  input = local.cluster_key_hashes

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = length(local.hosts_without_folder) == 0
      error_message = "${var.cluster.secure_dir} has no complete folder for ${join(", ", local.hosts_without_folder)}. For a new cluster, run `stratalog secure init --dir ${var.cluster.secure_dir} --broker ${join(",", [for id in range(1, var.cluster.broker_count + 1) : local.hosts[id]])}`. For a new broker, run `stratalog secure add-broker HOST`."
    }

    postcondition {
      condition     = length(local.cluster_key_hashes) == 1 && join(",", self.input) == join(",", local.cluster_key_hashes)
      error_message = "${var.cluster.secure_dir} holds the keys of another cluster. Set secure_dir to the folder that this cluster was created with."
    }
  }
}
