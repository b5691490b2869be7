// Gathers batches into packs for one set of stores. A pack leaves when it is full, or one interval
// after the last one, so the first batch after a pause waits for nothing and an idle broker uploads
// nothing. Uploads overlap, but each partition gets its placeholders in the order of its batches.
//
// A slow upload delays only the later batches of its own partitions. A failed one fails them, so
// that none overtakes a failed one.
import { assert } from '../../../base/assert.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../base/errors.ts'
import type { Cancel, Clock } from '../../../ports/clock.ts'
import { HEADER_BYTES } from '../../../record/header.ts'
import { placeholderOf, type PackId } from '../../../record/placeholder.ts'
import { PACK_HEADER_BYTES } from '../core/pack.ts'

/** Dependencies of Packer. */
export interface PackerDeps {
  readonly clock: Clock
  limits(): { readonly intervalMs: number; readonly bytes: number }
  newPack(): PackId
  /** Copies the sections before it returns. Throws an OperatingError. */
  upload(pack: PackId, sections: readonly Uint8Array[]): Promise<void>
  background(work: Promise<void>): void
}

/** A valid batch. */
export interface Packable {
  readonly batch: Uint8Array
  /** Batches with the same pipeline keep their order, and lie side by side so one read gets all. */
  readonly pipeline: object
  readonly isSuccessor: boolean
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
  #roomBytes = 0
  #cancel: Cancel = () => undefined
  #lastStartMs = -Infinity
  /** By pipeline, the oldest first. */
  readonly #sent = new Map<object, Entry[]>()

  constructor(deps: PackerDeps) {
    this.#deps = deps
  }

  add(packable: Packable): void {
    const { clock } = this.#deps
    if (this.#open.length === 0) {
      const { intervalMs, bytes } = this.#deps.limits()
      const waitMs = Math.max(this.#lastStartMs + intervalMs - clock.monotonicMs(), 0)
      this.#roomBytes = bytes
      this.#cancel = clock.after(waitMs, () => this.#start())
    }
    this.#open.push(packable)
    this.#roomBytes -= packable.batch.length
    if (this.#roomBytes <= 0) this.#start()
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
  }

  async #finish(entries: readonly Entry[], sending: Promise<void>): Promise<void> {
    try {
      await sending
    } catch (error) {
      this.#failFrom(entries, storeError(asError(error).message))
      if (!(error instanceof OperatingError)) throw error
      return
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
    return this.#open.splice(0)
  }
}

/** The retriable error of a batch that has not reached a log. */
export const storeError = (reason: string): KafkaError =>
  new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `Cannot write to the bucket: ${reason}`)
