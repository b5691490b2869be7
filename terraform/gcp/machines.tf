# A broker is a data disk and an address. Both outlive the machine that uses them.

locals {
  is_arm               = module.common.arch == "arm64"
  default_machine_type = local.is_arm ? "c4a-standard-2" : "n2-standard-2"
  machine_type         = coalesce(var.machine_type, local.default_machine_type)
  machine_series       = split("-", local.machine_type)[0]
  device_name          = "stratalog-data"

  # Persistent Disk fits the machine generations up to 3, and Hyperdisk those from 3 on.
  generation = try(tonumber(regex("[0-9]+", local.machine_series)), 3)
  disk_types = concat(local.generation <= 3 ? ["pd-ssd", "pd-balanced"] : [], local.generation >= 3 ? ["hyperdisk-balanced"] : [])
  disk_type  = coalesce(var.disk_type, local.disk_types[0])
}

resource "google_compute_disk" "data" {
  for_each               = local.brokers
  name                   = "${each.value.name}-data"
  zone                   = each.value.zone
  type                   = local.disk_type
  size                   = var.disk_size_gb
  provisioned_iops       = local.disk_type == "hyperdisk-balanced" ? var.disk_iops : null
  provisioned_throughput = local.disk_type == "hyperdisk-balanced" ? var.disk_throughput_mib : null
  labels                 = local.labels

  # -replace bypasses the guard and the latch.
  create_snapshot_before_destroy = !module.common.destroy_confirmed

  # A bucket name that is taken stops the apply before it creates disks or machines.
  depends_on = [google_storage_bucket.data]
}

resource "google_compute_address" "broker" {
  for_each     = local.brokers
  name         = each.value.name
  region       = var.region
  address_type = "INTERNAL"
  subnetwork   = local.subnet_id
  labels       = local.labels
}

resource "google_compute_instance" "broker" {
  for_each     = local.brokers
  name         = each.value.name
  zone         = each.value.zone
  machine_type = local.machine_type
  tags         = [local.network_tag]
  labels       = local.labels

  metadata = {
    startup-script         = module.common.user_data[each.key]
    enable-oslogin         = "TRUE"
    block-project-ssh-keys = "TRUE"
  }

  boot_disk {
    initialize_params {
      image = coalesce(var.image_id, local.is_arm ? "debian-cloud/debian-13-arm64" : "debian-cloud/debian-13")
      type  = local.generation <= 3 ? "pd-balanced" : "hyperdisk-balanced"
      size  = 30
    }
  }

  # Google shuts a machine down before it deletes it, and keeps this disk.
  attached_disk {
    source      = google_compute_disk.data[each.key].self_link
    device_name = local.device_name
  }

  network_interface {
    subnetwork = local.subnet_id
    network_ip = google_compute_address.broker[each.key].address
  }

  service_account {
    email  = google_service_account.broker[each.key].email
    scopes = ["cloud-platform"]
  }

  shielded_instance_config {
    enable_secure_boot = true
  }

  # A change of these would stop all brokers at once. A replaced machine takes the new values.
  lifecycle {
    ignore_changes = [machine_type, boot_disk, metadata["startup-script"]]
  }

  depends_on = [
    google_compute_firewall.allow,
    google_compute_firewall.deny_others,
    google_dns_record_set.broker,
    google_kms_crypto_key_iam_member.kms,
    google_secret_manager_secret_iam_member.secret,
    google_service_account_iam_member.signing,
    google_storage_bucket_iam_member.deploy,
    google_storage_bucket_iam_member.store,
    google_storage_bucket_object.script,
  ]
}
