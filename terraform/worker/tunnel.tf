# The path to private brokers. A Worker trusts only public CAs, so cloudflared runs in the brokers'
# network and verifies their certificates. Each broker gets a public name, behind an Access policy
# that admits only this Worker's service token.

locals {
  # The zone's certificate covers only one level of subdomains.
  tunnel_hosts = [for index, url in var.brokers : "${var.name}-broker-${index + 1}.${local.zone_name}" if var.tunnel]
  tunnel_count = min(length(local.tunnel_hosts), 1)

  access_secrets = merge([
    for index in range(local.tunnel_count) : {
      CF_ACCESS_CLIENT_ID     = cloudflare_zero_trust_access_service_token.gateway[index].client_id
      CF_ACCESS_CLIENT_SECRET = cloudflare_zero_trust_access_service_token.gateway[index].client_secret
    }
  ]...)
}

resource "cloudflare_zero_trust_tunnel_cloudflared" "brokers" {
  count      = local.tunnel_count
  account_id = var.account_id
  name       = local.resource_name
  config_src = "cloudflare"
}

data "cloudflare_zero_trust_tunnel_cloudflared_token" "brokers" {
  count      = local.tunnel_count
  account_id = var.account_id
  tunnel_id  = cloudflare_zero_trust_tunnel_cloudflared.brokers[0].id
}

resource "cloudflare_zero_trust_tunnel_cloudflared_config" "brokers" {
  count      = local.tunnel_count
  account_id = var.account_id
  tunnel_id  = cloudflare_zero_trust_tunnel_cloudflared.brokers[0].id

  config = {
    ingress = concat(
      [
        for index, host in local.tunnel_hosts : {
          hostname = host
          service  = var.brokers[index]
          # Brokers close idle connections after 15 seconds, which could interrupt a write.
          origin_request = { ca_pool = var.tunnel_ca_file, keep_alive_timeout = 10 }
        }
      ],
      [{ service = "http_status:404" }],
    )
  }
}

# By default a token expires after a year, which would lock the Worker out.
resource "cloudflare_zero_trust_access_service_token" "gateway" {
  count      = local.tunnel_count
  account_id = var.account_id
  name       = local.resource_name
  duration   = "forever"

  lifecycle {
    create_before_destroy = true
  }
}

resource "cloudflare_zero_trust_access_policy" "gateway" {
  count      = local.tunnel_count
  account_id = var.account_id
  name       = local.resource_name
  decision   = "non_identity"
  include    = [{ service_token = { token_id = cloudflare_zero_trust_access_service_token.gateway[0].id } }]
}

resource "cloudflare_zero_trust_access_application" "broker" {
  count                     = length(local.tunnel_hosts)
  account_id                = var.account_id
  name                      = local.tunnel_hosts[count.index]
  domain                    = local.tunnel_hosts[count.index]
  type                      = "self_hosted"
  app_launcher_visible      = false
  service_auth_401_redirect = true
  policies                  = [{ id = cloudflare_zero_trust_access_policy.gateway[0].id, precedence = 1 }]
}

# The name comes from the application, so it resolves only while Access protects it.
resource "cloudflare_dns_record" "broker" {
  count   = length(local.tunnel_hosts)
  zone_id = var.zone_id
  name    = cloudflare_zero_trust_access_application.broker[count.index].domain
  type    = "CNAME"
  content = "${cloudflare_zero_trust_tunnel_cloudflared.brokers[0].id}.cfargotunnel.com"
  proxied = true
  ttl     = 1
}
