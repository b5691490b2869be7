// A client's connection to one broker on the simulated network. Requests are pipelined. A timeout
// or a lost connection fails all requests in flight with OperatingError `retry`.
import { assert, must } from '../../src/base/assert.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { Reader } from '../../src/base/reader.ts'
import { Writer } from '../../src/base/writer.ts'
import type { Cancel, Clock } from '../../src/ports/clock.ts'
import type { Connection, Network } from '../../src/ports/network.ts'
import { decode } from '../../src/wire/codec.ts'
import { FrameAssembler, writeRequestFrame } from '../../src/wire/frame.ts'
import { readResponseHeader } from '../../src/wire/headers.ts'
import { apiOf } from '../../src/wire/registry.ts'
import type { Input } from '../../src/wire/schema.ts'
import type { Pair } from '../broker/fixture.ts'

/** The Kafka port of every simulated broker. */
export const KAFKA_PORT = 9092

interface Pending {
  readonly cancelTimeout: Cancel
  finish(frame: Uint8Array): void
  reject(error: Error): void
}

/** A connection that queues requests until it is established. */
export class KafkaConnection {
  isClosed = false
  readonly #clock: Clock
  readonly #host: string
  readonly #pending: Pending[] = []
  readonly #unsent: Uint8Array[] = []
  #connection: Connection | null = null
  #nextId = 0

  constructor(network: Network, clock: Clock, host: string) {
    this.#clock = clock
    this.#host = host
    const frames = new FrameAssembler(1 << 27)
    const onFrame = (frame: Uint8Array): void => {
      const pending = must(this.#pending.shift(), 'A response has a request')
      pending.cancelTimeout()
      pending.finish(Buffer.from(frame))
    }
    network
      .connect({ host, port: KAFKA_PORT }, () => ({
        onBytes: (bytes) => frames.push(bytes, onFrame),
        onDrain: () => undefined,
        onClose: () => this.close('the connection closed'),
      }))
      .then(
        (connection) => {
          this.#connection = connection
          if (this.isClosed) connection.destroy()
          else connection.write(this.#unsent.splice(0))
        },
        (error: unknown) => this.close(String(error)),
      )
  }

  /** Sends a request and returns its response. */
  call<Q, R>(
    pair: Pair<Q, R>,
    apiVersion: number,
    body: Input<Q>,
    timeoutMs: number,
    clientId = 'sim',
  ): Promise<R> {
    assert(!this.isClosed, 'A request uses an open connection')
    const api = must(apiOf(pair.request.key ?? -1), 'A request is in the registry')
    const correlationId = this.#nextId++
    const writer = new Writer(256)
    const schema = pair.request
    writeRequestFrame(writer, api, { schema, apiVersion, correlationId, clientId, body })
    if (this.#connection === null) this.#unsent.push(writer.bytes())
    else this.#connection.write([writer.bytes()])
    return new Promise((resolve, reject) => {
      this.#pending.push({
        cancelTimeout: this.#clock.after(timeoutMs, () => this.close(`${api.name} timed out`)),
        reject,
        finish: (frame) => {
          assert(new Reader(frame).int32() === correlationId, 'Responses keep the request order')
          const reader = new Reader(frame)
          readResponseHeader(reader, api, apiVersion)
          resolve(decode(pair.response, apiVersion, reader))
        },
      })
    })
  }

  /** Closes the connection and fails the requests in flight. */
  close(reason: string): void {
    if (this.isClosed) return
    this.isClosed = true
    this.#connection?.destroy()
    for (const pending of this.#pending.splice(0)) {
      pending.cancelTimeout()
      pending.reject(new OperatingError('retry', `Lost ${this.#host}: ${reason}`))
    }
  }
}
