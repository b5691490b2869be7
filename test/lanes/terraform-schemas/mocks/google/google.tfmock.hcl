# Answers of Google Cloud. The real provider validates the form of each value that a resource receives.

mock_data "google_compute_zones" {
  defaults = {
    project = "example"
    names   = ["us-central1-a", "us-central1-ai1a", "us-central1-b", "us-central1-c", "us-central1-f"]
  }
}

mock_data "google_compute_machine_types" {
  defaults = {
    machine_types = [{
      name      = "offered", description = "", self_link = "", accelerators = [], deprecated = [], guest_cpus = 2,
      memory_mb = 8192, is_shared_cpus = false, maximum_persistent_disks = 1, maximum_persistent_disks_size_gb = 1
    }]
  }
}

mock_data "google_compute_subnetwork" {
  defaults = {
    network                  = "https://www.googleapis.com/compute/v1/projects/host/global/networks/n"
    private_ip_google_access = true
  }
}

mock_resource "google_compute_address" {
  defaults = { address = "10.42.0.4" }
}

mock_resource "google_service_account" {
  defaults = {
    email  = "others@example.iam.gserviceaccount.com"
    member = "serviceAccount:others@example.iam.gserviceaccount.com"
    name   = "projects/example/serviceAccounts/others@example.iam.gserviceaccount.com"
  }
}

override_resource {
  target = google_service_account.broker["2"]
  values = {
    email  = "second@example.iam.gserviceaccount.com"
    member = "serviceAccount:second@example.iam.gserviceaccount.com"
    name   = "projects/example/serviceAccounts/second@example.iam.gserviceaccount.com"
  }
}
