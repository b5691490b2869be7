# The zones, and the network unless one is given. Private Google Access carries the traffic to the
# buckets and the secrets, so brokers need no internet access.

# The list includes zones that are down, so an outage does not move the brokers.
data "google_compute_zones" "region" {
  region = var.region
}

data "google_compute_subnetwork" "existing" {
  count   = local.creates_network ? 0 : 1
  project = local.network_project
  region  = var.region
  name    = basename(var.subnet_ids[0])
}

locals {
  # Zones with longer names, such as us-central1-ai1a, are for accelerators.
  region_zones = sort([for zone in data.google_compute_zones.region.names : zone if can(regex("-[a-z]$", zone))])
  zones        = var.zones != null ? var.zones : [for index, zone in local.region_zones : zone if index < 3]

  creates_network = var.subnet_ids == null
  network_id      = local.creates_network ? google_compute_network.cluster[0].id : var.network_id
  subnet_id       = local.creates_network ? google_compute_subnetwork.brokers[0].id : var.subnet_ids[0]

  # A Shared VPC and its firewall rules belong to the host project.
  network_project = local.creates_network ? local.project : split("/", var.subnet_ids[0])[1]
}

resource "google_compute_network" "cluster" {
  count                   = local.creates_network ? 1 : 0
  name                    = local.prefix
  auto_create_subnetworks = false
  depends_on              = [terraform_data.checks]
}

resource "google_compute_subnetwork" "brokers" {
  count                    = local.creates_network ? 1 : 0
  name                     = local.prefix
  region                   = var.region
  network                  = local.network_id
  ip_cidr_range            = cidrsubnet(var.network_cidr, 4, 0)
  private_ip_google_access = true
}

resource "google_compute_router" "nat" {
  count   = var.nat_gateways ? 1 : 0
  name    = local.prefix
  region  = var.region
  network = local.network_id
}

resource "google_compute_router_nat" "nat" {
  count                              = var.nat_gateways ? 1 : 0
  name                               = local.prefix
  region                             = var.region
  router                             = google_compute_router.nat[0].name
  nat_ip_allocate_option             = "AUTO_ONLY"
  source_subnetwork_ip_ranges_to_nat = "ALL_SUBNETWORKS_ALL_IP_RANGES"

  # The default of 64 would limit the connections to a secondary store.
  min_ports_per_vm = 1024
}
