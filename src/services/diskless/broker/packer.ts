// Gathers batches into packs for one set of stores. A pack leaves when it is full, or one interval
// after the last one, so the first batch after a pause waits for nothing and an idle broker uploads
// nothing. Uploads overlap, but each partition gets its placeholders in the order of its batches.
//
// Producers may be waiting for the open pack. It therefore leaves early if no upload runs and its
// bytes pay for a request. That bounds the price of a byte, whatever the latency of the store.
//
// A slow upload delays only the later batches of its own partitions. A failed one fails them, so
// that none overtakes a failed one.
import { assert } from '../../../base/assert.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../base/errors.ts'
import { free } from '../../../base/free.ts'
import type { Cancel, Clock } from '../../../ports/clock.ts'
import { HEADER_BYTES, uncheckedProducerId } from '../../../record/header.ts'
import { placeholderOf, type PackId } from '../../../record/placeholder.ts'
import { PACK_HEADER_BYTES } from '../core/pack.ts'

/** A producer that cannot go on pays for an early pack with this share of `earlyBytes`. */
const BLOCKED_SHARE = 0.25
/** How long a pack waits for the next slice of a request. In all, it waits one interval at most. */
const SLICE_WAIT_MS = 20

/** Dependencies of Packer. */
export interface PackerDeps {
  readonly clock: Clock
  limits(): { readonly intervalMs: number; readonly bytes: number; readonly earlyBytes: number }
  newPack(): PackId
  /** Copies the sections before it returns. Throws an OperatingError. */
  upload(pack: PackId, sections: readonly Uint8Array[]): Promise<void>
  background(work: Promise<void>): void
}

/** A valid batch. */
export interface Packable {
  /** The packer owns these bytes, and frees them. */
  readonly batch: Uint8Array
  /** Batches with the same pipeline keep their order, and lie side by side so one read gets all. */
  readonly pipeline: object
  readonly isSuccessor: boolean
  /** Whether its producer may send no more to the partition until it gets a response. */
  readonly fillsWindow: boolean
  /** Whether its request has another slice. */
  readonly hasMore: boolean
  /** Gets the placeholder once the bytes are stored, or a KafkaError. */
  readonly outcome: Outcome
}

type Outcome = PromiseWithResolvers<Uint8Array>

/** A batch whose upload has started. */
interface Entry extends Pick<Packable, 'pipeline' | 'outcome'> {
  readonly placeholder: Uint8Array
  isStored: boolean
}

/** The packs of one destination. */
export class Packer {
  readonly #deps: PackerDeps
  readonly #open: Packable[] = []
  #limits = { bytes: 0, earlyBytes: 0 }
  #bytes = 0
  /** The bytes of the open pack by producer id. */
  readonly #shares = new Map<number, number>()
  #isPaidFor = false
  #uploads = 0
  #cancel: Cancel = () => undefined
  #lastStartMs = -Infinity
  /** The open pack waits for no slice beyond this time. */
  #latestMs = 0
  #heldUntilMs = -Infinity
  /** By pipeline, the oldest first. */
  readonly #sent = new Map<object, Entry[]>()

  constructor(deps: PackerDeps) {
    this.#deps = deps
  }

  add(packable: Packable): void {
    const { clock } = this.#deps
    if (this.#open.length === 0) {
      const { intervalMs } = (this.#limits = this.#deps.limits())
      this.#startAfter(Math.max(this.#lastStartMs + intervalMs - clock.monotonicMs(), 0))
      this.#latestMs = clock.monotonicMs() + intervalMs
    }
    if (packable.hasMore) this.#heldUntilMs = clock.monotonicMs() + SLICE_WAIT_MS
    this.#open.push(packable)
    this.#bytes += packable.batch.length
    if (this.#bytes >= this.#limits.bytes) return this.#start()
    if (this.#isPaidFor) return
    this.#isPaidFor = this.#pays(packable)
    this.#hurry()
  }

  /** Counts a batch for its producer. Returns whether the open pack now pays for a request. */
  #pays({ batch, fillsWindow }: Packable): boolean {
    const { earlyBytes } = this.#limits
    const producer = uncheckedProducerId(batch, 0)
    const share = (this.#shares.get(producer) ?? 0) + batch.length
    this.#shares.set(producer, share)
    return this.#bytes >= earlyBytes || (fillsWindow && share >= BLOCKED_SHARE * earlyBytes)
  }

  /** The timer lets the rest of a request join. */
  #hurry(): void {
    if (this.#isPaidFor && this.#uploads === 0) this.#startAfter(0)
  }

  #startAfter(waitMs: number): void {
    this.#cancel()
    const { clock } = this.#deps
    this.#cancel = clock.after(waitMs, () => {
      const heldMs = Math.min(this.#heldUntilMs, this.#latestMs) - clock.monotonicMs()
      if (heldMs > 0) this.#startAfter(Math.ceil(heldMs))
      else this.#start()
    })
  }

  #start(): void {
    const pack = this.#deps.newPack()
    const batches = [...Map.groupBy(this.#takeOpen(), ({ pipeline }) => pipeline).values()].flat()
    let position = PACK_HEADER_BYTES
    const entries = batches.map(({ batch, pipeline, isSuccessor, outcome }) => {
      const placeholder = placeholderOf(batch, { ...pack, position, isSuccessor })
      position += batch.length - HEADER_BYTES
      const entry = { pipeline, placeholder, outcome, isStored: false }
      if (this.#sent.get(pipeline)?.push(entry) === undefined) this.#sent.set(pipeline, [entry])
      return entry
    })
    this.#lastStartMs = this.#deps.clock.monotonicMs()
    const sections = batches.map(({ batch }) => batch.subarray(HEADER_BYTES))
    this.#deps.background(this.#finish(entries, this.#deps.upload(pack, sections)))
    for (const { batch } of batches) free(batch)
  }

  async #finish(entries: readonly Entry[], sending: Promise<void>): Promise<void> {
    this.#uploads++
    try {
      await sending
    } catch (error) {
      this.#failFrom(entries, storeError(asError(error).message))
      if (!(error instanceof OperatingError)) throw error
      return
    } finally {
      this.#uploads--
      this.#hurry()
    }
    for (const entry of entries) entry.isStored = true
    for (const pipeline of new Set(entries.map((entry) => entry.pipeline))) {
      const waiting = this.#sent.get(pipeline)?.findIndex(({ isStored }) => !isStored) ?? -1
      for (const { placeholder, outcome, isStored } of this.#take(pipeline, 0, waiting)) {
        assert(isStored, 'A placeholder follows its pack')
        outcome.resolve(placeholder)
      }
    }
  }

  /** Fails the entries of an upload, and all later batches of their pipelines. */
  #failFrom(entries: readonly Entry[], error: KafkaError): void {
    const failed = new Set<object>()
    for (const entry of entries) {
      const at = this.#sent.get(entry.pipeline)?.indexOf(entry) ?? -1
      if (at < 0) continue
      failed.add(entry.pipeline)
      for (const { outcome } of this.#take(entry.pipeline, at, -1)) outcome.reject(error)
    }
    for (const packable of this.#takeOpen()) {
      if (failed.has(packable.pipeline)) packable.outcome.reject(error)
      else this.add(packable)
    }
  }

  /** Fails all batches that have no placeholder yet. */
  fail(reason: string): void {
    const error = storeError(reason)
    const sent = [...this.#sent.values()].flat()
    this.#sent.clear()
    for (const { outcome } of [...sent, ...this.#takeOpen()]) outcome.reject(error)
  }

  /** Removes the entries `[from, to)` of a pipeline. A `to` of -1 is its end. */
  #take(pipeline: object, from: number, to: number): Entry[] {
    const queue = this.#sent.get(pipeline) ?? []
    const taken = queue.splice(from, (to < 0 ? queue.length : to) - from)
    if (queue.length === 0) this.#sent.delete(pipeline)
    return taken
  }

  #takeOpen(): Packable[] {
    this.#cancel()
    this.#bytes = 0
    this.#shares.clear()
    this.#isPaidFor = false
    return this.#open.splice(0)
  }
}

/** The retriable error of a batch that has not reached a log. */
export const storeError = (reason: string): KafkaError =>
  new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `Cannot write to the bucket: ${reason}`)
