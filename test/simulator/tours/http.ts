// The HTTP side of a simulated cluster, and the topics of the users in schemas.ts and retries.ts.
// Each broker keeps one gateway for as long as it runs, so caches live through the moves.
import { GATEWAY_LIMITS, createGateway, type Gateway } from '../../../edge/gateway.ts'
import { must } from '../../../src/base/assert.ts'
import { UNCOMMITTED, type Place } from '../../../src/ports/upstream.ts'
import { brokerOf } from '../../services/links/regions.ts'
import { simCrypto } from '../../sim/crypto.ts'
import type { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { TOOLS } from '../records.ts'

/** A reversal cuts `sales` back, and often copies `stock` anew. */
export const SHOP_TOPICS = {
  sales: { partitions: 2 },
  stock: {
    configs: { 'cleanup.policy': 'compact', 'segment.ms': '500', 'min.cleanable.dirty.ratio': '0' },
  },
}

/** The partitions of these topics. */
export const PLACES: readonly Place[] = [
  { topic: 'sales', partition: 0 },
  { topic: 'sales', partition: 1 },
  { topic: 'stock', partition: 0 },
]

/** A response. `isInDoubt` is set if an earlier attempt had an unknown outcome. */
export interface Answer {
  readonly status: number
  readonly text: string
  readonly isInDoubt: boolean
}

/** A record as the gateway shows it. Bytes that are not UTF-8 are an object. */
export interface Shown {
  readonly offset: number
  readonly value: unknown
  readonly headers: readonly (readonly [string, string])[]
}

const ATTEMPTS_MAX = 120
const BACKOFF_MS = 250

const gateways = new WeakMap<object, Gateway>()

function gatewayOf({ prng, running, clock }: SimCluster): Gateway {
  const { broker } = pick(prng, running)
  const { upstream, transactor, payloads, schemas: registry } = broker
  const gateway =
    gateways.get(broker) ??
    createGateway({
      ...TOOLS,
      clock,
      crypto: simCrypto(prng.fork(), TOOLS.crypto),
      limits: GATEWAY_LIMITS,
      upstream,
      transactor,
      registry,
      readDecoded: payloads.read,
      failed: (error) => {
        throw error
      },
    })
  gateways.set(broker, gateway)
  return gateway
}

/** Sends a GET, or a POST with a body. Repeats it while the failure may pass. */
export async function send(
  cluster: SimCluster,
  path: string,
  { body, headers = {} }: { body?: unknown; headers?: Readonly<Record<string, string>> } = {},
): Promise<Answer> {
  const init = body !== undefined && {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(body),
  }
  for (let attempt = 1, isInDoubt = false; ; attempt++) {
    const response = await gatewayOf(cluster).request(path, init || {})
    const [status, text] = [response.status, await response.text()]
    // A gateway's cache may still know a promoted topic as a mirror.
    const mayPass = status >= 500 || (status === 403 && text.includes('cluster policy'))
    if (!mayPass) return { status, text, isInDoubt }
    if (attempt === ATTEMPTS_MAX) throw new Error(`${path} keeps failing: ${status} ${text}`)
    isInDoubt ||= status === 504
    await cluster.sleep(BACKOFF_MS)
  }
}

/** Reads the committed records of a partition, once its transactions have their markers. */
export async function read(cluster: SimCluster, place: Place, query = ''): Promise<Shown[]> {
  const { client } = cluster
  const { log } = brokerOf(cluster)
  const { start, end } = await client.retry(() => log.bounds(place, UNCOMMITTED))
  const path = `/v1/topics/${place.topic}/partitions/${place.partition}/records`
  const records: Shown[] = []
  for (let offset = start, attempt = 0; offset < end; attempt++) {
    const { status, text } = await send(cluster, `${path}?offset=${offset}&waitMs=500${query}`)
    if (status !== 200 || attempt === ATTEMPTS_MAX)
      throw new Error(`Cannot read ${path} at ${offset}: ${status} ${text}`)
    const page = JSON.parse(text) as { records: Shown[]; nextOffset?: number }
    records.push(...page.records)
    offset = must(page.nextOffset, 'A page tells the next offset')
  }
  return records
}

/** Throws if there are problems. */
export function verify(invariant: string, problems: readonly string[]): void {
  if (problems.length > 0) throw new Error(`${invariant}: ${problems.join('; ')}`)
}
