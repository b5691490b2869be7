// Sends requests to the schema registry of a cluster, or to another registry.
import { StratalogError } from '../../../client/error.ts'
import type { Transport } from '../../../client/transport.ts'

/** Sends a request such as `GET /subjects`, and returns the JSON of the response. */
export type Call = <T>(request: string, body?: object) => Promise<T>

/** A version as the API shows it. */
export interface VersionJson {
  readonly subject: string
  readonly version: number
  readonly id: number
  readonly schema: string
  readonly references?: readonly { readonly subject: string; readonly version: number }[]
}

/** Returns the path of a subject below `root`. Without a subject, it is the path of the default. */
export const pathOf = (root: string, subject: string | undefined): string =>
  subject === undefined ? `/${root}` : `/${root}/${encodeURIComponent(subject)}`

/** Returns the calls of a transport. A deletion is not repeated, because it would then fail. */
export const callsOf =
  (transport: Transport, { stopped }: { readonly stopped: AbortSignal }): Call =>
  (request, body) => {
    const [method = '', path = ''] = request.split(' ')
    return transport.json(path, {
      method,
      signal: stopped,
      retriesMax: method === 'DELETE' ? 0 : 5,
      headers: { 'content-type': 'application/vnd.schemaregistry.v1+json' },
      ...(body && { body: JSON.stringify(body) }),
    })
  }

/** Turns the error 404 into null. */
export function orNull(error: unknown): null {
  if (error instanceof StratalogError && error.status === 404) return null
  throw error
}
