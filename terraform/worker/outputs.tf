output "url" {
  description = "Address of the gateway."
  value       = "https://${cloudflare_workers_custom_domain.gateway.hostname}"
}

output "tunnel_token" {
  description = "TUNNEL_TOKEN for cloudflared, or null without a tunnel."
  value       = one(data.cloudflare_zero_trust_tunnel_cloudflared_token.brokers[*].token)
  sensitive   = true
}
