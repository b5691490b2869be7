// Keeps the file of a deleted segment for the next segment of the same log. A synced write into
// allocated blocks changes no metadata of the file system, so it is up to twice as fast as one that
// extends a file.
//
// The file keeps its old batches until they are overwritten. Their offsets lie below those of any
// later segment of this log, so recovery cannot take them for new ones. For that reason a spare
// never passes to another log, and does not outlast a truncation or a restart.
import { alignDown } from '../../base/units.ts'
import { DIRECT_ALIGNMENT, type Disk, type DiskFile } from '../../ports/disk.ts'
import type { OpenFiles } from '../cache/open-files.ts'
import { isAbsent } from '../store/directories.ts'
import { ignoreTransient } from '../store/free-space.ts'
import type { ReusableBytes } from './reusable-bytes.ts'

/** Name of the spare in a partition's directory. An encrypted directory converts such a name. */
export const SPARE_FILE_NAME = 'next.seg.spare'

/** The spare of one log. Its operations run one after the other. */
export class SpareSegment {
  readonly #host: { readonly disk: Disk; readonly openFiles: OpenFiles }
  readonly #directory: string
  readonly #path: string
  #state: 'none' | 'unfinished' | 'ready' = 'none'
  #queue: Promise<unknown> = Promise.resolve()

  constructor(host: { readonly disk: Disk; readonly openFiles: OpenFiles }, directory: string) {
    this.#host = host
    this.#directory = directory
    this.#path = `${directory}/${SPARE_FILE_NAME}`
  }

  /** Takes the file of a closed, sealed segment if it can. The caller then removes the segment. */
  keep(segment: { readonly path: string; readonly reusable: ReusableBytes }): Promise<void> {
    const { disk, openFiles } = this.#host
    const { end, blocks } = segment.reusable
    return this.#enqueue(async () => {
      if (this.#state !== 'none' || end === 0 || disk.renameUnshared === undefined) return
      this.#state = 'unfinished'
      try {
        if (!(await disk.renameUnshared(segment.path, this.#path))) {
          await this.#remove()
          return
        }
        // A power failure must not bring back the old name with new content.
        await disk.syncDirectory(this.#directory)
        const open = (): Promise<DiskFile> => disk.open(this.#path, { mode: 'write' })
        await openFiles.withFile(open, async (file) => {
          // The footer would make the new segment look sealed.
          const size = alignDown(Math.min(end, await file.size()), DIRECT_ALIGNMENT)
          await file.truncate(size)
          const zeros = new Uint8Array(DIRECT_ALIGNMENT)
          for (const at of blocks) if (at < size) await file.writeBehind(at, zeros)
          await file.sync()
        })
        this.#state = 'ready'
      } catch (error) {
        await this.#giveUp(error)
      }
    })
  }

  /** Renames the spare to `path`. Returns false if there is none. */
  async moveTo(path: string): Promise<boolean> {
    if (this.#state !== 'ready') return false
    return this.#enqueue(async () => {
      this.#state = 'unfinished'
      try {
        await this.#host.disk.rename(this.#path, path)
        this.#state = 'none'
        return true
      } catch (error) {
        await this.#giveUp(error)
        return false
      }
    })
  }

  /** Deletes the spare, if any. */
  discard(): Promise<void> {
    return this.#enqueue(() => this.#remove())
  }

  /** A log does without a spare if someone has deleted the file, or if the disk is nearly full. */
  #giveUp(error: unknown): Promise<void> {
    if (!isAbsent(error)) ignoreTransient(error)
    return this.#remove()
  }

  async #remove(): Promise<void> {
    if (this.#state === 'none') return
    await this.#host.disk.remove(this.#path)
    this.#state = 'none'
  }

  #enqueue<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(operation)
    this.#queue = result.catch(() => undefined)
    return result
  }
}
