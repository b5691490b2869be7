// Test fixture: an in-memory broker with one direct client and one behind a fault-injecting proxy.
import { connect } from '../../src/client/client.ts'
import type { Log } from '../../src/client/client.ts'
import { startBroker } from '../../src/main.ts'
import { openProxy } from './proxy.ts'
import type { Proxy } from './proxy.ts'

export interface Fixture extends AsyncDisposable {
  readonly proxy: Proxy
  /** A client that connects through the proxy. */
  readonly log: Log
  /** A client that connects directly to the gateway. */
  readonly direct: Log
  readonly kafka: string
  /** Returns a topic's records as `partition:offset:text`, ordered by partition. */
  stored(topic: string, partitions: number): Promise<string[]>
}

export async function openFixture(): Promise<Fixture> {
  const broker = await startBroker({ memory: true })
  const proxy = await openProxy(broker.http.port)
  const direct = connect({ url: `http://127.0.0.1:${broker.http.port}` })
  return {
    proxy,
    log: connect({ url: `${proxy.url}/` }),
    direct,
    kafka: `127.0.0.1:${broker.kafka.port}`,
    stored: async (topic, partitions) => {
      const numbers = Array.from({ length: partitions }, (_, partition) => partition)
      const pages = await Promise.all(numbers.map((partition) => direct.read(topic, partition)))
      return pages.flatMap(({ records }) => records.map(formatRecord))
    },
    [Symbol.asyncDispose]: async () => {
      await proxy[Symbol.asyncDispose]()
      await broker.close()
    },
  }
}

/** A record as `partition:offset:text`. */
export const formatRecord = (record: {
  readonly partition: number
  readonly offset: number
  text(): string
}): string => `${record.partition}:${record.offset}:${record.text()}`
