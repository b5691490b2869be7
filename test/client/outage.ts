// Test fixture: gateways with an intake in front of in-memory brokers that can be switched off.
// Requests alternate between two gateways whose clocks differ.
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { createGateway } from '../../edge/gateway.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { connect, type ConnectOptions } from '../../src/client/client.ts'
import { createClock } from '../../src/platform/clock.ts'
import type { Upstream } from '../../src/ports/upstream.ts'
import { Drain } from '../../src/tier/intake/drain.ts'
import { Inbox } from '../../src/tier/intake/inbox.ts'
import { openGateway } from '../edge/support.ts'

type Fetch = NonNullable<ConnectOptions['fetch']>

export interface Outage {
  /** Options of a client. `around` may delay, lose or change its produce requests. */
  readonly options: ConnectOptions
  around: (url: string, send: (url?: string) => Promise<Response>) => Promise<Response>
  isDown: boolean
  readonly upstream: Upstream
  /** Appends what the intake holds. */
  drain(): Promise<unknown>
  /** The values in a partition of the topic `t`. */
  stored(partition?: number): Promise<string[]>
}

export async function openOutage(partitions = 1): Promise<Outage> {
  const { deps, upstream } = await openGateway(partitions)
  const store = openMemoryStore()
  const append = upstream.append.bind(upstream)
  upstream.append = (...parameters) =>
    outage.isDown ? Promise.reject(new OperatingError('retry', 'No broker')) : append(...parameters)
  const gateways = [0, -30_000].map((skewMs) => {
    const clock = Object.assign(createClock(), { wallMs: () => Date.now() + skewMs })
    return createGateway({ ...deps, inbox: new Inbox({ ...deps, clock, store }) })
  })
  let requests = 0
  const fetch: Fetch = (url, init) => {
    const gateway = gateways[init.method === 'POST' ? requests++ % 2 : 0]
    const send = async (to = url) => (await gateway?.request(to, init)) ?? Response.error()
    return init.method === 'POST' ? outage.around(url, send) : send()
  }
  const drain = new Drain({
    ...deps,
    store,
    isOurs: () => Promise.resolve(true),
    append: (_, { partition, bytes }) => append({ topic: 't', partition }, bytes),
  })
  const options = { url: 'http://gateway', fetch }
  const outage: Outage = {
    options,
    upstream,
    isDown: false,
    around: (_, send) => send(),
    drain: () => drain.round(),
    stored: async (partition = 0) =>
      (await connect(options).read('t', partition)).records.map((record) => record.text()),
  }
  return outage
}

/** The texts of the numbers `[0, count)`. */
export const numbers = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`)
