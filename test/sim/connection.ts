// One end of a simulated connection. Bytes queue until the window opens, travel in chunks, and are
// buffered while the receiver is paused. They are copied only when they leave the queue, which
// exposes callers that reuse a buffer before `written`.
//
//   open ──end()──▶ ending ──queue empty──▶ finished ──peer finished──▶ closed
//   any state ──destroy(), fail()──▶ closed            (vanish() notifies neither end)
import { assert } from '../../src/base/assert.ts'
import type { Connection, ConnectionHandler } from '../../src/ports/network.ts'

/** The network operations that a connection needs. */
export interface Link {
  readonly options: { readonly windowBytes: number }
  carry(from: string, to: string, arrive: () => void): void
  soon(host: string, run: () => void): void
  piece(length: number): number
  forget(connection: SimConnection): void
}

interface Queued {
  readonly bytes: Uint8Array
  readonly written: (() => void) | undefined
}

/** Size of the simulated transport's own receive buffer. */
const RECEIVE_BYTES = 64 * 1024
/** Deliveries never nest, so all connections share one receive buffer. */
const RECEIVE_MEMORY = new Uint8Array(RECEIVE_BYTES)

let slab = new ArrayBuffer(0)
let slabUsed = 0

/** Copies into a shared slab, because an ArrayBuffer for each chunk is slow. */
function copyOf(bytes: Uint8Array, from: number, count: number): Uint8Array {
  if (slabUsed + count > slab.byteLength) {
    slab = new ArrayBuffer(Math.max(count, RECEIVE_BYTES))
    slabUsed = 0
  }
  const copy = new Uint8Array(slab, slabUsed, count)
  slabUsed += count
  copy.set(count === bytes.length ? bytes : bytes.subarray(from, from + count))
  return copy
}

/** One end of a connection. */
export class SimConnection implements Connection {
  readonly host: string
  readonly peerHost: string
  readonly peer: string
  /** The other end; null once that has vanished or closed. */
  other: SimConnection | null = null
  readonly #link: Link
  #handler: ConnectionHandler | null = null
  readonly #queue: Queued[] = []
  /** Bytes already sent from the head of the queue. */
  #headDone = 0
  #queuedBytes = 0
  #windowLeft: number
  /** `written` calls that are due, in order. */
  readonly #writtenCallbacks: (() => void)[] = []
  /** Deliveries in flight to the peer, in order. */
  readonly #deliveries: (() => void)[] = []
  readonly #arrived: Uint8Array[] = []
  #paused = false
  #delivering = false
  #ended = false
  #finished = false
  #peerFinished = false
  #closed = false
  #vanished = false
  #backlogged = false

  constructor(link: Link, host: string, peerHost: string, peer: string) {
    this.#link = link
    this.host = host
    this.peerHost = peerHost
    this.peer = peer
    this.#windowLeft = link.options.windowBytes
  }

  /** Sets the other end. */
  join(other: SimConnection): void {
    this.other = other
  }

  /** Installs the handler that `accept` returns. */
  open(accept: (connection: Connection) => ConnectionHandler): void {
    this.#handler = accept(this)
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  write(parts: readonly Uint8Array[], written?: () => void): void {
    if (this.#ended || this.#closed) {
      this.#notifyWritten(written)
      return
    }
    const last = parts.length - 1
    for (const [index, bytes] of parts.entries()) {
      this.#queuedBytes += bytes.length
      this.#queue.push({ bytes, written: index === last ? written : undefined })
    }
    if (last < 0 && written !== undefined) this.#queue.push({ bytes: new Uint8Array(0), written })
    this.#send()
    this.#backlogged = this.#queuedBytes > 0
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    this.#soon(() => this.#deliver())
  }

  end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#soon(() => this.#finishIfSent())
  }

  destroy(): void {
    if (this.#closed) return
    if (!this.#finished) this.#toOther((other) => other.#peerIsDone())
    this.#close(undefined)
  }

  /** Closes the connection with an error. */
  fail(error: Error): void {
    this.#close(error)
  }

  /** Drops this end without notifying its handler or the peer. */
  vanish(): void {
    this.#vanished = true
    this.#handler = null
    this.#queue.length = 0
    this.#close(undefined)
  }

  #soon(run: () => void): void {
    this.#link.soon(this.host, run)
  }

  #toOther(arrive: (other: SimConnection) => void): void {
    const other = this.other
    if (other === null) return
    // Deliveries stay in order regardless of their delays.
    this.#deliveries.push(() => arrive(other))
    this.#link.carry(this.host, this.peerHost, () => this.#deliveries.shift()?.())
  }

  /** Sends queued bytes while the window has room. */
  #send(): void {
    while (this.#queue.length > 0 && !this.#closed) {
      const head = this.#queue[0] as Queued
      const left = head.bytes.length - this.#headDone
      if (left > 0) {
        // Wait for a larger window to avoid silly window syndrome (RFC 1122).
        if (this.#windowLeft < Math.min(left, this.#link.options.windowBytes / 4)) return
        const count = this.#link.piece(Math.min(left, this.#windowLeft))
        const chunk = copyOf(head.bytes, this.#headDone, count)
        this.#headDone += count
        this.#queuedBytes -= count
        this.#windowLeft -= count
        this.#toOther((other) => other.#arrive(chunk))
        if (count < left) continue
      }
      this.#queue.shift()
      this.#headDone = 0
      this.#notifyWritten(head.written)
    }
  }

  #notifyWritten(written: (() => void) | undefined): void {
    if (written === undefined) return
    this.#writtenCallbacks.push(written)
    this.#soon(() => {
      const next = this.#writtenCallbacks.shift()
      if (!this.#vanished) next?.()
    })
  }

  #arrive(chunk: Uint8Array): void {
    if (this.#closed) return
    this.#arrived.push(chunk)
    this.#deliver()
  }

  #deliver(): void {
    if (this.#delivering) return
    this.#delivering = true
    while (this.#arrived.length > 0 && !this.#paused && !this.#closed) {
      this.#deliverOne(this.#arrived.shift() as Uint8Array)
    }
    this.#delivering = false
    if (this.#peerFinished && this.#arrived.length === 0) this.#peerIsDone()
  }

  #deliverOne(chunk: Uint8Array): void {
    const wanted = this.#ended ? null : (this.#handler?.receiveInto?.() ?? null)
    const memory = wanted === null || wanted.length === 0 ? RECEIVE_MEMORY : wanted
    const count = Math.min(chunk.length, memory.length)
    memory.set(count === chunk.length ? chunk : chunk.subarray(0, count))
    if (count < chunk.length) this.#arrived.unshift(chunk.subarray(count))
    // Reopen the sender's window. Window updates have no simulated latency.
    const other = this.other
    if (other !== null) {
      if (other.#queue.length === 0 && !other.#backlogged) other.#windowLeft += count
      else other.#soon(() => other.#granted(count))
    }
    if (!this.#ended) this.#handler?.onBytes(memory.subarray(0, count))
    // Poison the borrowed buffer to expose handlers that keep it.
    if (memory === RECEIVE_MEMORY) memory.fill(0xee, 0, count)
  }

  #granted(count: number): void {
    if (this.#closed) return
    this.#windowLeft += count
    assert(this.#windowLeft <= this.#link.options.windowBytes, 'A window is not overfilled')
    this.#send()
    if (this.#queuedBytes > 0) return
    if (this.#ended) this.#finishIfSent()
    else if (this.#backlogged) {
      this.#backlogged = false
      this.#handler?.onDrain()
    }
  }

  #finishIfSent(): void {
    if (this.#finished || this.#closed || this.#queue.length > 0) return
    this.#finished = true
    this.#toOther((other) => other.#peerIsDone())
    if (this.#peerFinished) this.#close(undefined)
  }

  /** Handles the peer's end of stream, which is reported after all its bytes are consumed. */
  #peerIsDone(): void {
    this.#peerFinished = true
    if (this.#closed || (this.#arrived.length > 0 && !this.#ended)) return
    this.#ended = true
    this.#finishIfSent()
    if (this.#finished) this.#close(undefined)
    else if (this.other === null) this.#close(new Error('write EPIPE'))
  }

  #close(error: Error | undefined): void {
    if (this.#closed) return
    this.#closed = true
    this.#ended = true
    this.#link.forget(this)
    if (this.other !== null) this.other.other = null
    const handler = this.#handler
    this.#handler = null
    for (const item of this.#queue.splice(0)) this.#notifyWritten(item.written)
    this.#queuedBytes = 0
    this.#arrived.length = 0
    this.#soon(() => {
      handler?.onClose(error)
    })
  }
}
