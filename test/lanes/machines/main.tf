# A cloud on one machine, with the same structure as the real modules. Folders stand for the bucket
# and the secret store, and machine.sh runs the instances. The lane adds the shared contract files.

variable "machine_command" {
  description = "Creates and destroys an instance. The default does nothing."
  type        = string
  default     = "true"
}

variable "subnet_ids" {
  description = "The contract refers to this variable."
  type        = list(string)
  default     = null
}

variable "kms_key_ids" {
  description = "The ARNs of keys in the lane's KMS."
  type        = list(string)
  default     = []
}

module "common" {
  source    = "../terraform/common"
  cluster   = local.cluster
  zones     = coalesce(var.zones, ["a", "b", "c"])
  store_url = "file:///bucket"
  kms_uris  = [for arn in var.kms_key_ids : "aws-kms://${arn}"]
  cloud_functions = {
    for id in keys(module.common.brokers) : id => <<-BASH
      data_device() { echo /dev/data; }
      fetch_object() { cp "/cloud/$1" "$2"; }
      fetch_secrets() { cat /cloud/secret-${id}; }
      fetch_certificate() { cat /cloud/certificate; }
    BASH
  }
}

resource "terraform_data" "subnet" {}

resource "terraform_data" "objects" {
  for_each         = module.common.scripts
  triggers_replace = each.value.content

  provisioner "local-exec" {
    command = <<-SH
      set -e
      mkdir -p cloud/deploy/releases
      ${each.key == "1" ? "cp '${module.common.release.path}' cloud/${module.common.release.key}" : ""}
      printf %s "$SECRET" >cloud/secret-${each.key}
      printf %s "$SCRIPT" >cloud/${each.value.key}
    SH

    environment = { SCRIPT = each.value.content, SECRET = module.common.secrets[each.key] }
  }
}

resource "terraform_data" "disk" {
  for_each = module.common.brokers
  input    = var.machine_command

  provisioner "local-exec" {
    when    = destroy
    command = "${self.input} erase ${each.key}"
  }
}

resource "terraform_data" "broker" {
  for_each   = module.common.brokers
  input      = var.machine_command
  depends_on = [terraform_data.objects, terraform_data.disk]

  provisioner "local-exec" {
    command     = "${self.input} create ${each.key}"
    environment = { USER_DATA = module.common.user_data[each.key] }
  }

  provisioner "local-exec" {
    when    = destroy
    command = "${self.input} destroy ${each.key}"
  }
}

module "guard" {
  source            = "../terraform/common/guard"
  name              = var.name
  destroy_confirmed = module.common.destroy_confirmed
  fixed             = { region = var.region, subnet = terraform_data.subnet.id }
  depends_on        = [terraform_data.broker]
}
