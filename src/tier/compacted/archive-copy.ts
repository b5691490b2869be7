// Reads one version of a partition's archive from start to end, to rebuild a local log. It never
// reloads the manifest, so it cannot join segments from before and after a replacement. If one
// deletes an object meanwhile, the read fails with `absent`.
import { concatBytes } from '../../base/bytes.ts'
import { MiB, type Offset } from '../../base/units.ts'
import * as header from '../../record/header.ts'
import type { SegmentEntry } from '../manifest/entry.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { ColdReader, type ColdDeps } from '../read/cold-reader.ts'
import { allEntries } from '../read/locate.ts'

const READ_BYTES = 4 * MiB

/** The segments that one manifest lists. */
export class ArchiveCopy {
  readonly manifest: Manifest
  readonly #reader: ColdReader

  constructor(deps: Pick<ColdDeps, 'store' | 'blocks' | 'pages'>, manifest: Manifest) {
    const { store, blocks, pages } = deps
    const pinned = (): Promise<Manifest> => Promise.resolve(manifest)
    this.manifest = manifest
    this.#reader = new ColdReader(
      { store, blocks, pages, readsAhead: false, manifest: pinned, refresh: pinned },
      manifest,
    )
  }

  entries(): Promise<SegmentEntry[]> {
    return allEntries(this.manifest, this.#reader.loadPage)
  }

  /** Yields the verified batches of `entry` from the one with `from` on, a few MiB at a time. */
  async *batches(
    { end }: Pick<SegmentEntry, 'end'>,
    from: Offset,
    signal?: AbortSignal,
  ): AsyncGenerator<Uint8Array[], void, undefined> {
    const limits = { end, maxBytes: READ_BYTES, atLeastOne: true, ...(signal && { signal }) }
    for (let at = from; at < end;) {
      const read = await this.#reader.read(at, limits)
      const bytes = new Uint8Array(concatBytes(read.parts))
      read.release()
      if (bytes.length === 0) return
      const batches: Uint8Array[] = []
      for (let i = 0; i < bytes.length; i += header.batchLength(bytes, i))
        batches.push(bytes.subarray(i, i + header.batchLength(bytes, i)))
      yield batches
      at = read.nextOffset
    }
  }
}
