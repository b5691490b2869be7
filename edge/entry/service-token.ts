// Lets a Worker pass Cloudflare Access, which guards the tunnel to private brokers.
import { requireSecret } from '../../adapters/object-store/open-web.ts'
import type { Fetch } from '../upstream/discovery.ts'
import type { Environment } from './options.ts'

/** Adds any service token to requests for BROKERS. Throws UsageError for half a token. */
export function withServiceToken(send: Fetch, environment: Environment): Fetch {
  const { CF_ACCESS_CLIENT_ID: id, CF_ACCESS_CLIENT_SECRET: secret, BROKERS = '' } = environment
  if (id === undefined && secret === undefined) return send
  const token = Object.entries({
    'cf-access-client-id': requireSecret(id, 'CF_ACCESS_CLIENT_ID'),
    'cf-access-client-secret': requireSecret(secret, 'CF_ACCESS_CLIENT_SECRET'),
  })
  const origins = BROKERS.split(',')
    .filter(Boolean)
    .map((url) => new URL(url).origin)
  return (url, init) => {
    // Neither a discovered address nor the target of a redirect may see the token.
    if (!origins.includes(new URL(url).origin)) return send(url, init)
    const headers = new Headers(init.headers)
    for (const [name, value] of token) headers.set(name, value)
    return send(url, { ...init, headers, redirect: 'manual' })
  }
}
