// An empty file next to a segment whose producers could not be read. Later sidecars and trailers
// lack its open transactions until a repair. A start reads only the newest snapshot of the
// producers, so without this file it would miss the damage and serve aborted records.
import { OperatingError } from '../../base/errors.ts'
import { replaceFile } from '../../flow/whole-file.ts'
import type { Segment } from '../segment/segment.ts'
import { ignoreTransient } from '../store/free-space.ts'
import type { LogHost } from '../store/log-host.ts'

/** Path of a segment's doubt file. */
export const doubtPath = (segmentPath: string): string => `${segmentPath.slice(0, -4)}.doubt`

/** Whether `name` is the doubt file of a deleted segment. From `start` on, one may be missing. */
export const isOrphanedDoubt = (name: string, names: readonly string[], start: number): boolean =>
  name.endsWith('.doubt') &&
  Number(name.slice(0, 20)) < start &&
  !names.includes(name.replace(/doubt$/, 'seg'))

/**
 * Puts the transactions up to the segment's end in doubt. Waits for space until `log` closes. An
 * open has no log and fails instead, because the deletions that free space would wait for it.
 */
export async function doubt(
  host: LogHost,
  segment: Segment,
  log?: { readonly closed: boolean },
): Promise<void> {
  segment.doubtFrom = 0
  const path = doubtPath(segment.path)
  const save = (): Promise<void> =>
    replaceFile(host.disk, path, new Uint8Array(0), { durable: true }).catch((error: unknown) => {
      // A reset removes the directory while a repair waits here.
      throw segment.removed
        ? new OperatingError('closed', `Cannot write ${path}: its segment is gone`)
        : error
    })
  await save().catch((error: unknown) => {
    // A topic's deletion can remove the directory under a repair, which must not fail the store.
    ignoreTransient(error)
    return log === undefined ? host.makingRoom(save) : host.retry(() => host.makingRoom(save), log)
  })
}
