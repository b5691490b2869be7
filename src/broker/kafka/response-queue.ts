// Keeps a connection's responses in request order. Each request takes a slot, and slots can be
// filled in any order. Once per turn the connection sends the filled prefix of the queue.
// Consecutive Produce acknowledgements share one buffer, and records are sent without copying.
// Slots are pooled, so an acknowledgement allocates only its bytes.
import { assert, must } from '../../base/assert.ts'
import { Slab } from '../../base/slab.ts'
import type { Histogram } from '../../ports/telemetry.ts'
import type { ProduceAck } from '../../wire/fast/produce-response.ts'
import { produceAckBytes, writeProduceAck } from '../../wire/fast/produce-response.ts'

const EMPTY = new Uint8Array(0)
const NO_PARTS: readonly Uint8Array[] = []

/** Holds one response. */
export class ResponseSlot implements ProduceAck {
  /** 0: pending. 1: a Produce acknowledgement in the fields below. 2: encoded in `parts`. */
  state: 0 | 1 | 2 = 0
  source: Uint8Array = EMPTY
  start = 0
  end = 0
  version = 0
  correlationId = 0
  partition = 0
  baseOffset = -1
  logAppendTimeMs = -1
  logStartOffset = -1
  throttleTimeMs = 0
  parts: readonly Uint8Array[] = NO_PARTS
  /** Releases the memory of `parts` after they are sent or dropped. */
  release: (() => void) | null = null
  /** Receives the time from `receivedMs` until the response is sent. */
  latency: Histogram | null = null
  receivedMs = 0
}

/** Size of the slot pool that all connections share. */
const POOL_MAX = 4096
const pool: ResponseSlot[] = []
const slab = new Slab()

/** The queue of one connection. */
export class ResponseQueue {
  /** The histogram and the monotonic arrival time of the request that takes the next slot. */
  latency: Histogram | null = null
  receivedMs = 0
  /** Whether earlier responses are still unsent. Each further one would then retain a slab. */
  isBacklogged = false
  #slots: ResponseSlot[] = []
  #head = 0

  /** Number of requests in flight. */
  get length(): number {
    return this.#slots.length - this.#head
  }

  /** Appends a slot for the next request. */
  take(version: number, correlationId: number): ResponseSlot {
    const slot = pool.pop() ?? new ResponseSlot()
    slot.state = 0
    slot.version = version
    slot.correlationId = correlationId
    slot.latency = this.latency
    slot.receivedMs = this.receivedMs
    this.#slots.push(slot)
    return slot
  }

  /** True if the oldest slot is filled. */
  get ready(): boolean {
    return this.#head < this.#slots.length && must(this.#slots[this.#head], 'slot').state !== 0
  }

  /**
   * Moves the filled prefix of the queue into `parts`. The caller must run the functions added to
   * `releases` after sending.
   */
  drain(parts: Uint8Array[], releases: (() => void)[], nowMs: number): void {
    let acks = 0
    let from = this.#head
    let at = this.#head
    for (; at < this.#slots.length; at++) {
      const slot = must(this.#slots[at], 'slot')
      if (slot.state === 0) break
      slot.latency?.observe((nowMs - slot.receivedMs) / 1000)
      if (slot.state === 1) {
        acks += produceAckBytes(slot.version, slot.end - slot.start)
        continue
      }
      if (acks > 0) parts.push(this.#writeAcks(from, at, acks))
      acks = 0
      from = at + 1
      for (const part of slot.parts) parts.push(part)
      if (slot.release !== null) releases.push(slot.release)
    }
    if (acks > 0) parts.push(this.#writeAcks(from, at, acks))
    for (let i = this.#head; i < at; i++) recycle(must(this.#slots[i], 'slot'))
    this.#head = at
    if (at === this.#slots.length) {
      this.#slots.length = 0
      this.#head = 0
    } else if (at > 256 && at * 2 > this.#slots.length) {
      this.#slots = this.#slots.slice(at)
      this.#head = 0
    }
  }

  /**
   * Drops all slots after a disconnect. They are not pooled because handlers may still fill them.
   */
  clear(): void {
    for (let i = this.#head; i < this.#slots.length; i++) {
      const slot = must(this.#slots[i], 'slot')
      slot.release?.()
      slot.release = null
    }
    this.#slots.length = 0
    this.#head = 0
  }

  #writeAcks(from: number, to: number, size: number): Uint8Array {
    const bytes = this.isBacklogged ? new Uint8Array(size) : slab.take(size)
    let at = 0
    for (let i = from; i < to; i++) {
      at = writeProduceAck(bytes, at, must(this.#slots[i], 'slot'))
    }
    assert(at === size, 'Acknowledgements have the computed size')
    return bytes
  }
}

function recycle(slot: ResponseSlot): void {
  slot.parts = NO_PARTS
  slot.release = null
  slot.source = EMPTY
  if (pool.length < POOL_MAX) pool.push(slot)
}
