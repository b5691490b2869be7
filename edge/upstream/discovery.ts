// Asks a broker for the cluster's HTTP addresses, and decides which of them a gateway may contact.
// Brokers advertise only a host and a port. The scheme comes from the configured URLs, so no
// response can downgrade a gateway from https.
import type { Clock } from '../../src/ports/clock.ts'
import { attemptWithin } from '../../src/tier/store/attempt.ts'

/** The standard `fetch` function. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>

/** Timeout of a probe. */
const PROBE_MS = 2_000
/** Limits of a list of brokers. */
const BROKERS_MAX = 1_000
const LIST_BYTES_MAX = 512 * 1024

const ADDRESS = /^([\w.-]+|\[[\da-f:.]+\]):\d{1,5}$/i
/** A URL without credentials and without a path. */
const PLAIN_URL = /^https?:\/\/[^/@?#]+\/*$/
const LOOPBACK_URL = /^https?:\/\/(localhost|127\.[\d.]+|0\.0\.0\.0|\[::1?\])(:|\/|$)/i

/** A validated list of brokers. */
export interface Probed {
  readonly clusterId: string
  readonly isolated: boolean
  /** Each broker's advertised `host:port`. Empty for a single broker. */
  readonly addresses: readonly string[]
}

/** Whether credentials are safe on the way to `url`. */
export const isConfidential = (url: string): boolean =>
  url.startsWith('https:') || LOOPBACK_URL.test(url)

/** Returns the URL for an advertised `host:port`, or null if the gateway must not use it. */
export function advertisedUrl(address: string, configured: readonly string[]): string | null {
  // Credentials or a path mean a proxy that requests are meant to pass.
  if (!ADDRESS.test(address) || !configured.every((url) => PLAIN_URL.test(url))) return null
  const scheme = configured.some((url) => url.startsWith('https:')) ? 'https' : 'http'
  if (!URL.canParse(`${scheme}://${address}`)) return null
  const { origin } = new URL(`${scheme}://${address}`)
  // A remote broker's loopback address would point to the gateway's own machine.
  const isRemote = !configured.some((url) => LOOPBACK_URL.test(url))
  return isRemote && LOOPBACK_URL.test(origin) ? null : origin
}

/** Requests the list of brokers from `url`. Returns null on any failure. */
export function probe(
  { fetch, clock }: { readonly fetch: Fetch; readonly clock: Clock },
  url: string,
): Promise<Probed | null> {
  const limits = { clock, peer: 'The broker', untilMs: clock.monotonicMs() + PROBE_MS }
  return attemptWithin(limits, async (signal) => {
    const { body } = await fetch(`${url}/brokers`, { signal, redirect: 'manual' })
    const decoder = new TextDecoder()
    let text = ''
    for await (const chunk of body ?? []) {
      text += decoder.decode(chunk, { stream: true })
      if (text.length > LIST_BYTES_MAX) return null
    }
    return parseList(JSON.parse(text))
  }).catch(() => null)
}

function parseList(json: unknown): Probed | null {
  const { clusterId, isolated, brokers } = Object(json) as Readonly<Record<string, unknown>>
  if (typeof clusterId !== 'string' || !Array.isArray(brokers)) return null
  const addresses = (brokers.length > 1 ? brokers.slice(0, BROKERS_MAX) : [])
    .map((broker) => (Object(broker) as { readonly http?: unknown }).http)
    .filter((http) => typeof http === 'string')
  return { clusterId, isolated: isolated === true, addresses }
}
