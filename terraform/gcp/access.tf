# The brokers' firewall rules and DNS names.

locals {
  # Projects can share a network, so the tag and the rules carry the cluster's suffix.
  network_tag = "${local.prefix}-${local.suffix}"

  iap_ranges   = ["35.235.240.0/20"]
  probe_ranges = ["35.191.0.0/16", "209.85.152.0/22", "209.85.204.0/22"]

  # A rule without sources would allow every source, so an unused rule must not exist.
  rule_names = compact(["broker", length(var.client_cidrs) > 0 ? "client" : "", var.edge != null ? "edge" : "", var.iap_ssh ? "ssh" : ""])
  rules = {
    broker = { sources = [for broker in google_compute_address.broker : "${broker.address}/32"], ports = values(local.ports) }
    client = { sources = [for cidr in var.client_cidrs : cidrsubnet(cidr, 0, 0)], ports = [for name, port in local.ports : port if name != "internal"] }
    edge   = { sources = concat(local.probe_ranges, try(var.edge.cidrs, [])), ports = [local.ports.https] }
    ssh    = { sources = local.iap_ranges, ports = [22] }
  }
}

resource "google_compute_firewall" "allow" {
  for_each      = toset(local.rule_names)
  name          = "${local.network_tag}-${each.key}"
  project       = local.network_project
  network       = local.network_id
  priority      = 900
  source_ranges = local.rules[each.key].sources
  target_tags   = [local.network_tag]

  allow {
    protocol = "tcp"
    ports    = local.rules[each.key].ports
  }
}

# An existing network often allows all internal traffic. This rule precedes the default priority.
resource "google_compute_firewall" "deny_others" {
  name          = "${local.network_tag}-deny-others"
  project       = local.network_project
  network       = local.network_id
  priority      = 910
  source_ranges = ["0.0.0.0/0"]
  target_tags   = [local.network_tag]

  deny {
    protocol = "all"
  }
}

resource "google_dns_managed_zone" "cluster" {
  name       = local.prefix
  dns_name   = "${module.common.domain}."
  visibility = "private"
  labels     = local.labels

  private_visibility_config {
    dynamic "networks" {
      for_each = concat([local.network_id], var.dns_network_ids)

      content {
        network_url = networks.value
      }
    }
  }

  depends_on = [google_project_service.required]
}

resource "google_dns_record_set" "broker" {
  for_each     = local.brokers
  managed_zone = google_dns_managed_zone.cluster.name
  name         = "${each.value.host}."
  type         = "A"
  ttl          = 60
  rrdatas      = [google_compute_address.broker[each.key].address]
}

# Prometheus discovers the brokers through this record.
resource "google_dns_record_set" "metrics" {
  managed_zone = google_dns_managed_zone.cluster.name
  name         = "_metrics._tcp.${module.common.domain}."
  type         = "SRV"
  ttl          = 60
  rrdatas      = [for record in google_dns_record_set.broker : "0 0 ${local.ports.https} ${record.name}"]
}
