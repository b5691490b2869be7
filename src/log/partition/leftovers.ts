// Deletes the files that a log no longer uses, after a transient error has stopped the first
// attempt. The next open would delete them too, but they may be the files that fill the disk.
//
// A name can come into use again. A new segment may get it after a truncation, and a new compaction
// may get it at any time.
import type { Segment } from '../segment/segment.ts'
import { segmentPath, tailPath } from '../segment/segment.ts'
import { isTransient } from '../store/free-space.ts'
import { partitionDirectory } from '../store/log-host.ts'
import type { OwningLog } from './owning-log.ts'

/** The unused files of one open log. */
export class Leftovers {
  readonly #log: OwningLog
  /** Maps each path to the base offset of its segment, or to null for a temporary file. */
  readonly #files = new Map<string, number | null>()
  #removal: Promise<void> | null = null
  #isRunning = false

  constructor(log: OwningLog) {
    this.#log = log
  }

  /** Takes over the files of `segments`, which have left the log, if `error` is transient. */
  addSegments(segments: readonly Segment[], error: unknown): void {
    for (const { base } of segments) {
      const path = segmentPath(this.#log.identity, base)
      for (const one of [path, tailPath(path)]) this.#add(one, base, error)
    }
  }

  /** Takes over a temporary file if `error` is transient. */
  addTemporary(path: string, error: unknown): void {
    this.#add(path, null, error)
  }

  /** Takes back the path of a temporary file. Call it before the file is created again. */
  async reclaim(path: string): Promise<void> {
    this.#files.delete(path)
    await this.#removal?.catch(() => undefined)
  }

  #add(path: string, base: number | null, error: unknown): void {
    const { host, closed } = this.#log
    if (!isTransient(error) || closed || host.stopped) return
    this.#files.set(path, base)
    if (this.#isRunning) return
    this.#isRunning = true
    const attempt = (): Promise<void> => this.#log.withSegmentLock(() => this.#removeAll())
    const removing = host.retry(attempt, this.#log, () => undefined)
    host.background('delete unused files', removing)
  }

  async #removeAll(): Promise<void> {
    const log = this.#log
    const { disk, directories } = log.host
    // A compacted segment must be durable before its sources go.
    if (!log.closed) await directories.syncIfPresent(partitionDirectory(log.identity))
    for (const [path, base] of this.#files) {
      if (log.closed) return
      const isReused =
        base !== null && (base >= log.active.base || log.segments.some((one) => one.base === base))
      if (!isReused) await (this.#removal = disk.remove(path))
      this.#files.delete(path)
    }
    this.#isRunning = false
  }
}
