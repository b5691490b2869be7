// Names the producers that their requests in flight hold back, with the settings that help. A
// diskless request takes hundreds of milliseconds, and the defaults of most clients assume a few.
// request-window.ts has the rule. Requests for ordinary topics never come here.
import { LogLimiter } from '../../../../flow/log-limiter.ts'
import * as header from '../../../../record/header.ts'
import type { Notices } from '../../../../wire/cluster-admin.ts'
import type { Sender } from '../../../../broker/policies/storage.ts'
import type { Shared } from '../../../../broker/assembly/declaration.ts'
import { RequestWindow, type Limit, type Load } from './request-window.ts'

/** A producer stays in the report this long after it was last held back. */
const REPORTED_MS = 120_000
const REPORTED_MAX = 10
const NAME_LENGTH_MAX = 100

/** By the name of the client's software. KafkaJS sends none, but has a default client id. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /^apache-kafka-java/,
    'Set linger.ms=100, batch.size=1000000, max.request.size=16000000 and buffer.memory=128000000.',
  ],
  [
    /rdkafka|^confluent-kafka/,
    'Set linger.ms=100, batch.size=1000000 and batch.num.messages=100000.',
  ],
  [/^kgo/, 'Set ProducerLinger to 100 ms, and raise MaxBufferedRecords.'],
  [/^sarama/, 'Use an AsyncProducer, and set Producer.Flush.Frequency to 100 ms.'],
  [/^(kafka-python|aiokafka)/, 'Set linger_ms=100, and batch_size or max_batch_size to 1000000.'],
  [/^unknown .*kafkajs/i, 'Pass many messages to each send() or sendBatch().'],
]
const ANY_CLIENT =
  'Send larger batches: let the client wait 100 ms for up to 1 MB, or in KafkaJS pass many ' +
  'messages to each send().'
const ONE_AT_A_TIME = 'Do not wait for each result before the next records are sent.'

/** The settings that help a client. */
export function adviceFor({ software, clientId }: Sender, { inFlight }: Limit): string {
  const known = ADVICE.find(([pattern]) => pattern.test(`${software.name} ${clientId}`))
  return `${known?.[1] ?? ANY_CLIENT}${inFlight === 1 ? ` ${ONE_AT_A_TIME}` : ''}`
}

/** A client chooses these texts, and they end up on terminals. */
const printable = (text: string): string =>
  text.substring(0, NAME_LENGTH_MAX).replace(/[^ -~]|['"]/g, '?')

const rounded = (value: number): number => Number(value.toPrecision(2))
const kilobytes = (bytes: number): string => `${rounded(bytes / 1000)} kB`

/** One request in flight. */
export interface Watched {
  add(batchView: Uint8Array): void
  end(): void
}

/** The producers of one broker. */
export class SlowProducers {
  readonly #broker: Shared
  readonly #windows = new WeakMap<object, RequestWindow>()
  /** By name, the least recent first. */
  readonly #held = new Map<string, Notices['producers'][number] & { readonly atMs: number }>()
  /** The log names a producer once an hour. */
  readonly #limiter = new LogLimiter({ windowMs: 3_600_000, linesMax: 100 })

  constructor(broker: Shared) {
    this.#broker = broker
  }

  /** Follows a request that will get a response. */
  watch(sender: Sender): Watched {
    const { clock } = this.#broker.ports
    const nowMs = clock.monotonicMs()
    const window = this.#windows.get(sender.connection) ?? new RequestWindow(nowMs)
    this.#windows.set(sender.connection, window)
    window.begin(nowMs)
    const load: Load = { bytes: 0, batchBytes: 0, records: 0, firstMs: Infinity, lastMs: -Infinity }
    return {
      add(batch) {
        if (batch.length < header.HEADER_BYTES) return
        load.bytes += batch.length
        load.batchBytes = Math.max(load.batchBytes, batch.length)
        load.records += header.recordCount(batch, 0)
        load.firstMs = Math.min(load.firstMs, header.uncheckedBaseTimestamp(batch, 0))
        load.lastMs = Math.max(load.lastMs, header.uncheckedMaxTimestamp(batch, 0))
      },
      end: () => {
        const limit = window.end(clock.monotonicMs(), load)
        if (limit !== null) this.#note(sender, limit)
      },
    }
  }

  /** The producers that were held back lately. */
  report(): Notices['producers'] {
    const sinceMs = this.#broker.ports.clock.monotonicMs() - REPORTED_MS
    const recent = [...this.#held.values()].filter(({ atMs }) => atMs > sinceMs)
    return recent.map(({ text, advice }) => ({ text, advice }))
  }

  #note(sender: Sender, limit: Limit): void {
    const { clock, telemetry } = this.#broker.ports
    const { name, version } = sender.software
    const { principal, host } = sender.identity
    const from = [name === 'unknown' ? [] : `${name} ${version}`, `${principal} at ${host}`].flat()
    const producer = `"${printable(sender.clientId)}" (${from.map(printable).join(', ')})`
    const rate =
      `${limit.inFlight} request(s) in flight, ${rounded(limit.requestsPerSecond)} a second, ` +
      `batches of ${kilobytes(limit.batchBytes)}, ${kilobytes(limit.bytesPerSecond)}/s`
    const text = `producer ${producer} is held back on a diskless topic: ${rate}`
    const advice = adviceFor(sender, limit)
    const atMs = clock.monotonicMs()
    this.#held.delete(producer)
    this.#held.set(producer, { text, advice, atMs })
    const [oldest = ''] = this.#held.keys()
    if (this.#held.size > REPORTED_MAX) this.#held.delete(oldest)
    if (!this.#limiter.admits(atMs, producer)) return
    telemetry.log('warn', 'requests in flight hold a producer back', { producer, rate, advice })
  }
}
