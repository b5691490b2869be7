// Lets the connections of one client share a TLS context. Node builds one for each attempt, in
// native memory that V8 does not count, so retries during an outage would pile up tens of MiB.
import * as tls from 'node:tls'
import { guardDenoTls } from '../../tls/deno-guard.ts'

/** Whether the runtime is Node, and not Deno or Bun. */
export const IS_NODE: boolean =
  process.versions['bun'] === undefined && process.versions['deno'] === undefined

/** Options of an agent or a socket. */
export type Trust = Pick<tls.ConnectionOptions, 'secureContext'>

/** Builds one context that trusts the runtime's authorities. */
export function defaultTrust(): Trust {
  guardDenoTls()
  return IS_NODE ? { secureContext: tls.createSecureContext() } : {}
}
