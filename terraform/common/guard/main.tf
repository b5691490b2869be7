# Protects a complete cluster. The caller lists its resources in depends_on, so Terraform creates the
# guard last and destroys it first. A failed first apply can therefore still be corrected.

variable "name" {
  description = "Name of the cluster."
  type        = string
}

variable "destroy_confirmed" {
  description = "The common module's output of the same name."
  type        = bool
}

variable "fixed" {
  description = "Values whose change would replace all machines, the disks or the bucket."
  type        = map(string)
}

resource "terraform_data" "fixed" {
  for_each = merge(var.fixed, { name = var.name })
  input    = jsonencode(each.value)

  lifecycle {
    ignore_changes = [input]

    postcondition {
      condition     = self.input == jsonencode(each.value)
      error_message = "Changing ${each.key} would replace all brokers or their data. Set it back to ${self.input}, or create a second cluster."
    }
  }
}

resource "terraform_data" "created" {
  input      = plantimestamp()
  depends_on = [terraform_data.fixed]

  lifecycle {
    ignore_changes = [input]
  }
}

# Terraform skips a condition on an unknown value, but replaces resources for it. An unknown count
# stops such a plan, and the error quotes the line with its comment.
locals {
  zero_if_known = terraform_data.created.input == plantimestamp() ? 0 : 0 * length(sha256(jsonencode(var.fixed)))
}

resource "terraform_data" "known" {
  count = local.zero_if_known # This plan could replace all brokers. Remove depends_on from the module, and keep its subnets.
}

# prevent_destroy cannot depend on a variable, so a provisioner refuses instead.
resource "terraform_data" "destroy" {
  input      = { name = var.name, confirmed = var.destroy_confirmed }
  depends_on = [terraform_data.created]

  provisioner "local-exec" {
    when    = destroy
    quiet   = true
    command = self.input.confirmed ? "exit 0" : "echo 'This would delete all data. Apply confirm_destroy = \"delete all data of ${self.input.name}\" first.' && exit 1"
  }
}
