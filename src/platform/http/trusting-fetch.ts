// A `fetch` for servers with a private certificate authority. The global `fetch` has no portable
// option for that, and changing the process's trust would also affect object stores and issuers.
import { X509Certificate } from 'node:crypto'
import * as https from 'node:https'
import { Readable } from 'node:stream'
import { UsageError } from '../../base/errors.ts'
import { RUNTIME } from '../process/runtime.ts'
import { sharedContext } from '../tls/client.ts'

/** Idle connections close before a server would, so no request is sent on a closing one. */
const IDLE_MS = 4_000

/** A client certificate and its key, in PEM. */
interface Identity {
  readonly cert?: string
  readonly key?: string
}

interface DenoHttp {
  createHttpClient(options: { caCerts: string[] }): { close(): void }
}

/** An HTTPS client with its connection pool. */
export interface TrustingFetch {
  /** Takes a string or bytes as the body. */
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>
  close(): void
}

/** Creates a client that trusts the PEM certificates in `ca`. Throws UsageError. */
export function trustingFetch(ca: string, identity: Identity = {}): TrustingFetch {
  try {
    new X509Certificate(ca)
  } catch {
    throw new UsageError('The --tls-ca file must hold a certificate in PEM format')
  }
  const { Deno } = globalThis as { Deno?: DenoHttp }
  if (Deno !== undefined) {
    // Deno's node:tls accepts some forged certificates. Its own client also trusts the public CAs.
    const own = { client: Deno.createHttpClient({ caCerts: [ca], ...identity }) }
    return {
      fetch: (url, init) => fetch(url, { ...init, ...own }),
      close: () => own.client.close(),
    }
  }
  if (RUNTIME !== 'bun') return nodeFetch(ca, identity)
  const own = { tls: { ca, ...identity, allowPartialTrustChain: true } }
  return { fetch: (url, init) => fetch(url, { ...init, ...own }), close: () => undefined }
}

function nodeFetch(ca: string, identity: Identity): TrustingFetch {
  const agent = new https.Agent({ keepAlive: true, timeout: IDLE_MS })
  const context = { ca, ...identity, allowPartialTrustChain: true }
  const send = (url: string, { method, headers, body, signal }: RequestInit): Promise<Response> =>
    new Promise((resolve, reject) => {
      const options = {
        agent,
        ...sharedContext(context),
        method,
        headers: Object.fromEntries(new Headers(headers)),
      }
      const request = https.request(url, { ...options, ...(signal && { signal }) }, (message) => {
        const { statusCode = 0 } = message
        const status = statusCode >= 200 && statusCode < 600 ? statusCode : 502
        const fields = Object.entries(message.headers).map(([name, value]): [string, string] => [
          name,
          String(value),
        ])
        const isEmpty = [204, 205, 304].includes(status)
        if (isEmpty) message.resume()
        const stream = isEmpty
          ? null
          : (Readable.toWeb(message, {
              strategy: { highWaterMark: 1 },
            }) as ReadableStream<Uint8Array>)
        resolve(new Response(stream, { status, headers: fields }))
      })
      request.on('error', reject).end(body ?? undefined)
    })
  return { fetch: send, close: () => agent.destroy() }
}
