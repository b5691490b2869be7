// One step of a scan through a partition's log as it is stored, for work in the background. The
// caller knows that the log has more, and decides what a failure means.
import { OperatingError } from '../../base/errors.ts'
import { nextTurn } from '../../base/slices.ts'
import { MiB } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import { UNCOMMITTED } from '../../ports/upstream.ts'
import { batchLength } from '../../record/header.ts'
import type { ClusterLog } from './cluster-log.ts'
import type { Target } from './partition-lookup.ts'

/** Visits the batches of one read, and returns the next offset. Throws `retry` without any. */
export async function visitBatches(
  { log, clock }: { readonly log: Pick<ClusterLog, 'read'>; readonly clock: Clock },
  target: Target,
  from: number,
  visit: (batchView: Uint8Array) => void,
): Promise<number> {
  // A cached log needs no I/O, so nothing else would run until its end.
  await nextTurn(clock)
  const read = await log.read(target, { from, bytesMax: MiB / 2, waitMs: 0 }, UNCOMMITTED)
  try {
    for (const part of read.parts) {
      for (let at = 0; at < part.length; at += batchLength(part, at))
        visit(part.subarray(at, at + batchLength(part, at)))
    }
  } finally {
    read.release()
  }
  if (read.nextOffset > from) return read.nextOffset
  throw new OperatingError('retry', 'The leader has changed')
}
