# An optional public address for gateways outside the network. The load balancer passes TCP through,
# so brokers present the certificate of tls_secret_id and see the client's address.

locals {
  edge_count = var.edge == null ? 0 : 1
}

resource "google_compute_address" "edge" {
  count  = local.edge_count
  name   = "${local.prefix}-edge"
  region = var.region
  labels = local.labels
}

resource "google_compute_instance_group" "edge" {
  for_each = toset(var.edge == null ? [] : local.zones)
  name     = local.prefix
  zone     = each.key
  network  = local.network_id
}

resource "google_compute_instance_group_membership" "edge" {
  for_each       = { for id, broker in local.brokers : id => broker.zone if var.edge != null }
  zone           = each.value
  instance_group = google_compute_instance_group.edge[each.value].name
  instance       = google_compute_instance.broker[each.key].self_link

  # A replaced machine has the same name, but is no longer a member.
  lifecycle {
    replace_triggered_by = [google_compute_instance.broker[each.key].instance_id]
  }
}

resource "google_compute_region_health_check" "edge" {
  count  = local.edge_count
  name   = local.prefix
  region = var.region

  https_health_check {
    port         = local.ports.https
    request_path = "/readyz"
  }
}

resource "google_compute_region_backend_service" "edge" {
  count                 = local.edge_count
  name                  = local.prefix
  region                = var.region
  load_balancing_scheme = "EXTERNAL"
  protocol              = "TCP"
  health_checks         = google_compute_region_health_check.edge[*].id

  dynamic "backend" {
    for_each = google_compute_instance_group.edge

    content {
      group          = backend.value.self_link
      balancing_mode = "CONNECTION"
    }
  }
}

resource "google_compute_forwarding_rule" "edge" {
  count                 = local.edge_count
  name                  = local.prefix
  region                = var.region
  load_balancing_scheme = "EXTERNAL"
  ip_address            = google_compute_address.edge[0].address
  ip_protocol           = "TCP"
  ports                 = [local.ports.https]
  backend_service       = google_compute_region_backend_service.edge[0].id
  labels                = local.labels
}
