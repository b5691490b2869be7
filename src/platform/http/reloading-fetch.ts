// A gateway's client of its brokers, which follows the file of --tls-ca. New requests use the new
// file, and an unusable file leaves the old one in use. The connections of an earlier file end
// once one of its CAs is removed.
import type { X509Certificate } from 'node:crypto'
import { asError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import { RUNTIME } from '../process/runtime.ts'
import { readSecretFile } from '../process/secret-files.ts'
import { pemCertificates } from '../tls/credentials.ts'
import { dropsAnchor } from '../tls/peers.ts'
import { trustingFetch, type TrustingFetch } from './trusting-fetch.ts'

const FLAG = '--tls-ca'
const POLL_MS = 1000
/** Writes in flight get this long to finish, or their outcome would be unknown. */
const DRAIN_MS = 2000

interface Pool extends TrustingFetch {
  readonly text: string
  readonly anchors: readonly X509Certificate[]
}

/** Closing a client of Deno or Bun leaves its responses open, and a stream has no deadline. */
function endingStreams(client: TrustingFetch): TrustingFetch {
  const closed = new AbortController()
  return {
    fetch: async (url, init) => {
      const response = await client.fetch(url, init)
      if (response.headers.has('content-length') || response.body === null) return response
      const { signal } = closed
      return new Response(response.body.pipeThrough(new TransformStream(), { signal }), response)
    },
    close: () => {
      if (closed.signal.aborted) return
      closed.abort()
      client.close()
    },
  }
}

function openPool(text: string): Pool {
  const anchors = pemCertificates(text, FLAG)
  const client = trustingFetch(text)
  return { ...(RUNTIME === 'node' ? client : endingStreams(client)), text, anchors }
}

/** Trusts the PEM certificates at `path`, and watches the file until `close`. Throws UsageError. */
export function reloadingFetch(path: string, clock: Clock, log: Telemetry['log']): TrustingFetch {
  let current = openPool(readSecretFile(FLAG, path))
  /** Earlier pools, each with the timer of its end if it has one. */
  const earlier = new Map<Pool, Cancel | null>()
  let seen = current.text
  let failure = ''

  function reload(text: string): void {
    const next = openPool(text)
    earlier.set(current, null)
    current = next
    for (const [pool, timer] of earlier) {
      if (timer !== null || !dropsAnchor(pool.anchors, next.anchors)) continue
      const end = (): void => {
        earlier.delete(pool)
        pool.close()
      }
      earlier.set(pool, clock.after(DRAIN_MS, end))
    }
    log('info', 'certificate reloaded', { listener: FLAG })
  }

  function poll(): void {
    cancel = clock.after(POLL_MS, poll)
    try {
      const before = seen
      seen = readSecretFile(FLAG, path)
      // A change must last for one interval, so that its writer can finish.
      if (seen === before && seen !== current.text) reload(seen)
      failure = ''
    } catch (error) {
      const reason = `${asError(error).message}. The previous file stays in use`
      if (reason !== failure) log('warn', 'certificate not reloaded', { listener: FLAG, reason })
      failure = reason
    }
  }

  let cancel = clock.after(POLL_MS, poll)
  return {
    fetch: (url, init) => current.fetch(url, init),
    close: () => {
      for (const timer of [cancel, ...earlier.values()]) timer?.()
      for (const pool of [current, ...earlier.keys()]) pool.close()
      earlier.clear()
    },
  }
}
