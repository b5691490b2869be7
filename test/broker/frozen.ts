// Simulates a frozen service, which accepts requests and never responds. Also provides a broker
// whose topic has older records only in the object store.
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { Settings } from '../../src/config/settings.ts'
import type { Broker } from '../../src/broker/broker.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import { until } from '../support/wait.ts'
import { batchOf, Client, openBroker } from './fixture.ts'
import { createTopic, listOffset, produce, type TopicRef } from './requests.ts'

/** A switch that freezes calls. Only calls made after a thaw complete. */
export class Frost {
  isFrozen = false

  /** Runs `answer`, or hangs until `signal` aborts if frozen. */
  async through<T>(signal: AbortSignal | null | undefined, answer: () => Promise<T>): Promise<T> {
    if (!this.isFrozen) return answer()
    return new Promise((_, reject) => {
      const end = (): void => reject(signal?.reason as Error)
      if (signal?.aborted === true) end()
      signal?.addEventListener('abort', end)
    })
  }
}

/** Wraps a store so that it can freeze. Closing the wrapper leaves `inner` open. */
export function freezing(inner: ObjectStore, frost: Frost): ObjectStore {
  return {
    traits: inner.traits,
    get: (key, call) => frost.through(call?.signal, () => inner.get(key, call)),
    head: (key, call) => frost.through(call?.signal, () => inner.head(key, call)),
    list: (options) => frost.through(options.signal, () => inner.list(options)),
    put: (key, body, call) => frost.through(call?.signal, () => inner.put(key, body, call)),
    delete: (keys, call) => frost.through(call?.signal, () => inner.delete(keys, call)),
    close: () => Promise.resolve(),
  }
}

/** Number of records in the topic. */
export const RECORDS = 60

/** A broker whose oldest `orders` records are only in the object store. */
export interface Cold {
  readonly broker: Broker
  readonly client: Client
  readonly topic: TopicRef
  /** Freezes all requests to `store`, including the broker's. */
  readonly frost: Frost
  readonly store: ObjectStore
  /** First offset on the broker's disk. */
  readonly localStart: number
  /** Connects another client. */
  other(): Promise<Client>
  close(): Promise<void>
}

const SETTINGS = {
  listeners: 'PLAINTEXT://127.0.0.1:0',
  'tier.check.interval.ms': '20',
  'tier.snapshot.interval.ms': '20',
  'log.retention.check.interval.ms': '50',
  'tier.cache.memory.bytes': String(1 << 20),
}
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(1 << 20),
  'local.retention.bytes': '1',
}
const EARLIEST_LOCAL = -4

/** Opens the broker and waits until local retention has deleted the oldest records. */
export async function openCold(): Promise<Cold> {
  const frost = new Frost()
  const store = freezing(openMemoryStore(), frost)
  const broker = await openBroker({ store }, new Settings(new Map(Object.entries(SETTINGS))))
  const client = await Client.connect(broker.address)
  const topic = await createTopic(client, { name: 'orders', configs: TIERED })
  for (let i = 0; i < RECORDS; i++) {
    await produce(client, topic, batchOf([`${i} ${'v'.repeat(50_000)}`]))
  }
  const localStart = await until(
    async () => (await listOffset(client, topic, EARLIEST_LOCAL)).offset,
    (offset) => offset > 0,
  )
  const close = async (): Promise<void> => {
    frost.isFrozen = false
    await client.close()
    await broker.close()
  }
  const other = (): Promise<Client> => Client.connect(broker.address)
  return { broker, client, topic, frost, store, localStart, other, close }
}
