// Sends reads to a second region while the first fails. It works below the client's retries, so a
// bundle that does not use it does not contain it.
import { StratalogError, isRetriable } from './error.ts'
import type { ConnectOptions } from './transport.ts'

/** How to reach two regions. Both get the same credentials. */
export interface RegionOptions extends ConnectOptions {
  /** A gateway of a cluster that has mirrors of the one at `url`. */
  readonly fallbackUrl: string
}

/** The time after which reads try the first region again. */
const FALLBACK_MS = 30_000
/** Both regions name a topic by this id, until one of them creates it anew. */
const FIRST_ID = 'first'

const baseOf = (url: string): string => new Request(url).url.replace(/\/+$/, '')

/** Returns options whose `fetch` changes the region after each failure. */
export function overRegions(options: RegionOptions): ConnectOptions {
  const { fetch: send = fetch } = options
  const [first, second] = [baseOf(options.url), baseOf(options.fallbackUrl)]
  const topicIds = new Map<string, string>()
  let fallbackEndMs = 0

  async function request(given: string, init: RequestInit): Promise<Response> {
    const path = given.substring(first.length)
    const isRead = (init.method ?? 'GET') === 'GET' || /\/(get|query|count)\?/.test(path)
    const isFallback = isRead && performance.now() < fallbackEndMs
    const url = (isFallback ? second : first) + path
    const changeRegion = (): void => {
      fallbackEndMs = isFallback ? 0 : performance.now() + FALLBACK_MS
    }
    const response = await send(url, init).catch((error: unknown) => {
      changeRegion()
      throw error
    })
    if (!response.ok) {
      if (isFallback || isRetriable(new StratalogError(response.status, {}))) changeRegion()
      // Only the first region refuses for good. A mirror may just lack the offset or the topic.
      return isFallback ? new Response(response.body, { status: 503 }) : response
    }
    if (!/^\/v1\/topics\/[^/]+$/.test(path)) return response
    const topic = (await response.json()) as { readonly id: string }
    if (!topicIds.has(url)) topicIds.set(url, topic.id)
    return Response.json(topicIds.get(url) === topic.id ? { ...topic, id: FIRST_ID } : topic)
  }
  return { ...options, fetch: request }
}
