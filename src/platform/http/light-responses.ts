// Replaces Node's global Request and Response with the lightweight classes of @hono/node-server.
// Node's Response wraps every text body in a stream, which accounts for a sixth of the cost of a
// small request. The change is process-wide, so only the CLI may make it, never library code.
import { getRequestListener } from '@hono/node-server'
import { RUNTIME } from '../process/runtime.ts'

/** Installs the lightweight classes. Does nothing on Bun and Deno. */
export function useLightResponses(): void {
  if (RUNTIME !== 'node') return
  // The library replaces the globals as a side effect of creating a listener.
  getRequestListener(() => new Response(null), { overrideGlobalObjects: true })
}
