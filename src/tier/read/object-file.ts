// Presents an archived segment as a file, so that the code that validates and uploads local
// segments also works on objects. It fetches large windows and suits ascending reads.
import { OperatingError } from '../../base/errors.ts'
import type { SegmentSource } from '../../log/segment/sealed-segment.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { BLOCK_BYTES } from '../manifest/block-table.ts'

const WINDOW_BYTES = 8 * BLOCK_BYTES

/** A segment object readable as a file. Reads are serialised. */
export class ObjectFile implements SegmentSource {
  readonly path: string
  readonly direct = false
  readonly #store: Pick<ObjectStore, 'get' | 'head'>
  #window: Uint8Array = new Uint8Array(0)
  #from = 0
  #reading: Promise<unknown> = Promise.resolve()

  constructor(store: Pick<ObjectStore, 'get' | 'head'>, key: string) {
    this.#store = store
    this.path = key
  }

  /** Size in bytes. Throws `absent` when the object is gone. */
  async size(): Promise<number> {
    const info = await this.#store.head(this.path)
    if (info === null) throw new OperatingError('absent', `Cannot read ${this.path}: it is gone`)
    return info.size
  }

  /** Reads into `into` from position `at`. Returns the number of bytes read. */
  read(at: number, into: Uint8Array): Promise<number> {
    const reading = this.#reading.then(() => this.#read(at, into))
    this.#reading = reading.catch(() => undefined)
    return reading
  }

  async #read(at: number, into: Uint8Array): Promise<number> {
    let filled = 0
    while (filled < into.length) {
      const from = at + filled
      if (from < this.#from || from >= this.#from + this.#window.length) {
        await this.#fetch(from, into.length - filled)
        if (this.#window.length === 0) break
      }
      const view = this.#window.subarray(
        from - this.#from,
        from - this.#from + into.length - filled,
      )
      into.set(view, filled)
      filled += view.length
    }
    return filled
  }

  async #fetch(from: number, wanted: number): Promise<void> {
    const range = { from, to: from + Math.max(wanted, WINDOW_BYTES) }
    const found = await this.#store.get(this.path, { range })
    if (found === null) throw new OperatingError('absent', `Cannot read ${this.path}: it is gone`)
    this.#window = found.bytes
    this.#from = from
  }
}
