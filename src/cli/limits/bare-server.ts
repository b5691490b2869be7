// The baseline for broker benchmarks. It uses the broker's network, checksum and disk code, but has
// no general protocol handling, offsets, recovery or reads. For each single-batch Produce v7
// request it verifies the CRC-32C, stores the batch and responds. Comparing the two in one run
// shows the broker's overhead on that machine and runtime.
import { FormatError, asError } from '../../base/errors.ts'
import { putInt32 } from '../../wire/fast/bytes.ts'
import { KiB, MiB } from '../../base/units.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { openDisk } from '../../platform/disk.ts'
import { createNetwork } from '../../platform/network.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Connection, ConnectionHandler, Address } from '../../ports/network.ts'
import { BareStore } from './bare-store.ts'
import type { AckAfter } from './bare-store.ts'
import { RESPONSE_CORRELATION_AT, responseTemplate, parseLayout } from './produce-frame.ts'
import type { ResponseTemplate, ProduceLayout } from './produce-frame.ts'

const PREFIX_BYTES = 4
const FRAME_BYTES_MAX = 8 * MiB
/** Reading directly into the frame buffer saves a copy, but limits the read to that frame. */
const DIRECT_BYTES_MIN = 64 * KiB
const CRC_AT = 17
const CRC_FROM = 21

/** A handle to a running bare server. */
export interface BareServer {
  readonly address: Address
  /** Whether segment writes use direct I/O. */
  readonly direct: boolean
  /** Resolves with the cause of a fatal error. */
  readonly failed: Promise<Error>
  close(): Promise<void>
}

interface Shared {
  readonly store: BareStore
  readonly crypto: Crypto
  readonly ackAfter: AckAfter
  readonly paused: Set<Connection>
}

/** Starts a bare server with its files in the new or empty directory `directory`. */
export async function startBareServer(options: {
  readonly directory: string
  readonly listen: Address
  readonly ackAfter: AckAfter
}): Promise<BareServer> {
  let fail: (error: Error) => void = () => undefined
  const failed = new Promise<Error>((resolve) => {
    fail = resolve
  })
  const paused = new Set<Connection>()
  const open = new Set<Connection>()
  const store = await BareStore.open(await openDisk(options.directory), {
    onRoom: () => {
      for (const connection of paused) connection.resume()
      paused.clear()
    },
    onFailure: (error) => fail(asError(error)),
  })
  const shared: Shared = { store, crypto: createCrypto(), ackAfter: options.ackAfter, paused }
  const listener = await createNetwork().listen(options.listen, (connection) => {
    open.add(connection)
    const producer = new BareConnection(connection, shared, () => open.delete(connection))
    return producer
  })
  return {
    address: { host: listener.host, port: listener.port },
    direct: store.direct,
    failed,
    close: async () => {
      await listener.close()
      for (const connection of open) connection.destroy()
      await store.close()
    },
  }
}

/** Splits a connection's bytes into frames. All batches of one socket read share a commit. */
class BareConnection implements ConnectionHandler {
  readonly #connection: Connection
  readonly #shared: Shared
  readonly #onClosed: () => void
  /** Buffers a partial frame. `#expected` is 4 until the prefix arrives, then the full length. */
  #buffer = new Uint8Array(64 * 1024)
  #received = 0
  #expected = 0
  #shape: ProduceLayout | null = null
  #response: ResponseTemplate | null = null
  #frameLength = 0
  /** Pairs of correlation id and partition for the uncommitted requests, in arrival order. */
  #ids: number[] = []

  constructor(connection: Connection, shared: Shared, onClosed: () => void) {
    this.#connection = connection
    this.#shared = shared
    this.#onClosed = onClosed
  }

  receiveInto(): Uint8Array | null {
    const left = this.#expected - this.#received
    return left < DIRECT_BYTES_MIN ? null : this.#buffer.subarray(this.#received, this.#expected)
  }

  onBytes(view: Uint8Array): void {
    try {
      if (this.#expected > PREFIX_BYTES && view.buffer === this.#buffer.buffer) {
        this.#received += view.length
        this.#advanceFrame()
      } else this.#splitFrames(view)
    } catch (error) {
      // Disconnect a client that sends a malformed or unsupported request.
      if (!(error instanceof FormatError)) throw error
      this.#connection.destroy()
      return
    }
    if (this.#ids.length > 0) this.#commit()
  }

  onDrain(): void {
    // Responses are small, so writes need no backpressure.
  }

  onClose(): void {
    this.#shared.paused.delete(this.#connection)
    this.#onClosed()
  }

  #splitFrames(view: Uint8Array): void {
    let at = 0
    while (at < view.length) {
      if (this.#expected === 0 && view.length - at >= PREFIX_BYTES) {
        const end = at + frameBytes(view, at)
        if (end <= view.length) {
          this.#handleFrame(view, at + PREFIX_BYTES, end)
          at = end
          continue
        }
      }
      if (this.#expected === 0) this.#expected = PREFIX_BYTES
      const count = Math.min(this.#expected - this.#received, view.length - at)
      this.#buffer.set(view.subarray(at, at + count), this.#received)
      this.#received += count
      at += count
      this.#advanceFrame()
    }
  }

  #advanceFrame(): void {
    if (this.#received < this.#expected) return
    if (this.#expected === PREFIX_BYTES) {
      this.#expected = frameBytes(this.#buffer, 0)
      if (this.#buffer.length < this.#expected) this.#buffer = new Uint8Array(this.#expected)
      return
    }
    const end = this.#expected
    this.#received = this.#expected = 0
    this.#handleFrame(this.#buffer, PREFIX_BYTES, end)
  }

  /** Handles the complete frame in `bytes[from, end)`. */
  #handleFrame(bytes: Uint8Array, from: number, end: number): void {
    const frame = bytes.subarray(from, end)
    // A load generator sends uniform requests, so parse the layout only when the length changes.
    if (this.#shape === null || this.#frameLength !== frame.length) {
      this.#shape = parseLayout(new DataView(frame.buffer, frame.byteOffset, frame.length))
      this.#response = responseTemplate(frame, this.#shape)
      this.#frameLength = frame.length
    }
    const batch = frame.subarray(this.#shape.batchAt)
    const crc = this.#shared.crypto.crc32c(batch.subarray(CRC_FROM))
    if (crc !== uint32(batch, CRC_AT)) throw new FormatError('A batch fails its CRC')
    this.#shared.store.add(batch)
    const acks = frame[this.#shape.acksAt + 1]
    if (acks !== 0) this.#ids.push(uint32(frame, 4), uint32(frame, this.#shape.partitionAt))
    else this.#ids.push(-1, 0)
  }

  #commit(): void {
    const ids = this.#ids
    this.#ids = []
    this.#shared.store.commit(this.#shared.ackAfter, () => this.#acknowledge(ids))
    if (this.#shared.store.isNearlyFull) {
      this.#connection.pause()
      this.#shared.paused.add(this.#connection)
    }
  }

  #acknowledge(ids: readonly number[]): void {
    const template = this.#response
    if (template === null || ids[0] === -1) return
    const { length } = template.bytes
    const out = new Uint8Array((ids.length / 2) * length)
    for (let i = 0, at = 0; i < ids.length; i += 2, at += length) {
      out.set(template.bytes, at)
      putInt32(out, at + RESPONSE_CORRELATION_AT, ids[i] as number)
      putInt32(out, at + template.partitionAt, ids[i + 1] as number)
    }
    this.#connection.write([out])
  }
}

/** Length of the frame at `at`, prefix included. */
function frameBytes(bytes: Uint8Array, at: number): number {
  const length = uint32(bytes, at)
  if (length > FRAME_BYTES_MAX) throw new FormatError('A frame is over the limit')
  return PREFIX_BYTES + length
}

function uint32(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
  return (bytes[at] as number) * 0x1000000 + low
}
