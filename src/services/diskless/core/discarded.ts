// An election that may lose records can also bring some back. Its leader may hold placeholders that
// an earlier leader had deleted or never had, and their packs are collected. The archive gets empty
// batches in their place. Consumers, and the collection for all topics, would otherwise stop there.
// The same goes for the lost batches that an operator has written off with `tier skip`.
import { concatBytes } from '../../../base/bytes.ts'
import { crc32cRange } from '../../../base/crc32c.ts'
import { OperatingError } from '../../../base/errors.ts'
import * as header from '../../../record/header.ts'
import { PLACEHOLDER_BYTES, isPlaceholder, pointerOf } from '../../../record/placeholder.ts'
import { expand, positionsIn } from './expand.ts'
import type { PackSource, Revival } from './pack.ts'

const { Field, HEADER_BYTES, LOG_OVERHEAD_BYTES } = header

/** The discarded batches of one segment. */
export class Discarded {
  readonly #packs: PackSource
  readonly #topicId: string
  readonly #revival: Revival | null
  readonly #nonces = new Set<string>()
  readonly #offsets = new Set<number>()

  constructor(packs: PackSource, topicId: string, revival: Revival | null) {
    this.#packs = packs
    this.#topicId = topicId
    this.#revival = revival
  }

  /** Returns the empty batch for the one at `at`, or null if that stays. Throws like `expand`. */
  async probe(bytes: Uint8Array, at: number): Promise<Uint8Array | null> {
    if (!isPlaceholder(bytes, at)) return null
    const pointer = pointerOf(bytes, at)
    if (this.#packs.isWrittenOff?.(pointer) !== true) {
      if (pointer.era >= (this.#revival?.floor ?? 0)) return null
      if (!this.#nonces.has(pointer.nonce) && (await this.#canRead(bytes, at))) return null
      this.#nonces.add(pointer.nonce)
    }
    this.#offsets.add(header.baseOffset(bytes, at))
    return emptied(bytes, at)
  }

  async #canRead(bytes: Uint8Array, at: number): Promise<boolean> {
    const reading = { topicId: this.#topicId, isArchiving: true }
    try {
      await expand(this.#packs, bytes.subarray(at, at + PLACEHOLDER_BYTES), reading)
      return true
    } catch (error) {
      if (error instanceof OperatingError && error.kind === 'absent') return false
      throw error
    }
  }

  /** Reports the batches that `probe` has found. */
  report(): void {
    const [from] = this.#offsets
    if (from !== undefined) this.#revival?.report({ from, batches: this.#offsets.size })
  }

  /** Returns whole batches in which those are empty. */
  empty(stored: Uint8Array): Uint8Array {
    if (this.#offsets.size === 0) return stored
    const batchAt = (at: number): Uint8Array =>
      this.#offsets.has(header.baseOffset(stored, at))
        ? emptied(stored, at)
        : stored.subarray(at, at + header.batchLength(stored, at))
    return concatBytes(Array.from(positionsIn(stored), batchAt))
  }
}

/** A batch with the same offsets, epoch and times, and without records or a producer. */
function emptied(bytes: Uint8Array, at: number): Uint8Array {
  const batch = new Uint8Array(bytes.subarray(at, at + HEADER_BYTES))
  header.putInt32(batch, Field.length, HEADER_BYTES - LOG_OVERHEAD_BYTES)
  batch.fill(0, Field.attributes, Field.lastOffsetDelta)
  batch.fill(0xff, Field.producerId, Field.recordCount).fill(0, Field.recordCount)
  header.putInt32(batch, Field.crc, crc32cRange(batch, Field.attributes, HEADER_BYTES))
  return batch
}
