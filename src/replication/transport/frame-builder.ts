// Collects the entries of one outgoing frame. Large batches stay in the write cache and are passed
// to the socket by reference. Small ones are copied, which is cheaper than one more part to write.
import { assert } from '../../base/assert.ts'
import { KiB } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import type { PeerChannel } from '../../peer/peers.ts'
import { writeEntry, type Entry } from './codec.ts'

const COPY_BYTES_MAX = 4 * KiB
/** Maximum number of idle buffers to keep. */
const SPARE_MAX = 4

/** The frame that a channel sends next. */
export class FrameBuilder {
  #writer = new Writer()
  readonly #spare: Writer[] = []
  /** Borrowed batches, with their positions among the writer's bytes. */
  #borrowed: { readonly at: number; readonly parts: readonly Uint8Array[] }[] = []
  #borrowedBytes = 0
  #releases: (() => void)[] = []

  /** The size of the frame so far. */
  get bytes(): number {
    return this.#writer.at + this.#borrowedBytes
  }

  add(slot: number, entry: Entry): void {
    const writer = this.#writer
    const bytes = writeEntry(writer, slot, entry)
    if (entry.kind !== 'append') return
    if (bytes <= COPY_BYTES_MAX) {
      for (const part of entry.parts) writer.raw(part)
      return
    }
    this.#borrowed.push({ at: writer.at, parts: entry.parts })
    this.#borrowedBytes += bytes
  }

  /** Calls `release` once the socket no longer needs the frame's bytes. */
  whenWritten(release: () => void): void {
    this.#releases.push(release)
  }

  /** Sends the frame, which must not be empty, and starts the next. */
  sendTo(channel: Pick<PeerChannel, 'send'>): void {
    const writer = this.#writer
    assert(writer.at > 0, 'A frame has an entry')
    const releases = this.#releases
    const bytes = writer.bytes()
    const frame: Uint8Array[] = []
    let from = 0
    for (const { at, parts } of this.#borrowed) {
      frame.push(bytes.subarray(from, at), ...parts)
      from = at
    }
    if (from < bytes.length) frame.push(bytes.subarray(from))
    this.#writer = this.#spare.pop() ?? new Writer()
    this.#borrowed = []
    this.#borrowedBytes = 0
    this.#releases = []
    channel.send(frame, () => {
      for (const release of releases) release()
      writer.reset()
      if (this.#spare.length < SPARE_MAX) this.#spare.push(writer)
    })
  }
}
