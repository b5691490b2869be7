# Returns, at plan time, the value that a number had in the last apply.
#
# A configuration cannot read its prior state, but it can see whether this plan replaces a resource:
# only then does an ignored argument take its new value. Each bit of the number is therefore a
# resource that is replaced when the bit flips. Flipping those bits back gives the previous number.

variable "value" {
  description = "A whole number below 2 to the power of bits."
  type        = number
}

variable "bits" {
  description = "The width of the number. It must never change."
  type        = number
}

locals {
  is_set    = [for bit in range(var.bits) : floor(var.value / pow(2, bit)) % 2 == 1]
  this_plan = "${var.value} at ${plantimestamp()}"
}

resource "terraform_data" "bit" {
  count            = var.bits
  triggers_replace = local.is_set[count.index]
  input            = local.this_plan

  lifecycle {
    ignore_changes = [input]
  }
}

# This resource exists only once all bits do, so an interrupted first apply has no previous value.
resource "terraform_data" "recorded" {
  input      = local.this_plan
  depends_on = [terraform_data.bit]

  lifecycle {
    ignore_changes = [input]
  }
}

output "value" {
  description = "The previous value, or the current one in the first apply."
  value = terraform_data.recorded.input == local.this_plan ? var.value : sum([
    for bit, is_set in local.is_set :
    is_set != (terraform_data.bit[bit].input == local.this_plan) ? pow(2, bit) : 0
  ])
}
