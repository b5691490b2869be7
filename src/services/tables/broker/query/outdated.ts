// Compares an index with its own log, for the scrubber, where no other replica can be asked. A disk
// that has dropped a write leaves an older page, whose checksums are all valid.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { OperatingError } from '../../../../base/errors.ts'
import { KiB } from '../../../../base/units.ts'
import { hasCode, type Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { ScrubPlan } from '../../../../broker/scrub/scrub.ts'
import { batchLength, isControl, recordCount } from '../../../../record/header.ts'
import { recordsOf } from '../../core/record.ts'
import type { Found } from '../../ports/table-index.ts'
import type { Applier } from '../applier.ts'
import type { TablesDeps } from '../context.ts'
import type { TableReplica } from '../replica.ts'

const READ_BYTES = 256 * KiB
const KEYS_AT_ONCE = 16
const REACH_MS = 5000

interface Write {
  readonly key: Uint8Array
  readonly offset: number
}

/** Whether a row is older than a committed record of its key. Throws if it cannot tell. */
export async function isOutdated(
  deps: TablesDeps,
  { applier, replica }: TableReplica,
  target: Target,
  pace: ScrubPlan['pace'],
): Promise<boolean> {
  const { generation } = applier
  const { start, end } = await deps.log.bounds(target)
  // The markers of the committed records may lie beyond their end.
  const deadlineMs = deps.ports.clock.monotonicMs() + REACH_MS
  const isReached = await applier.reach(replica.view.offsets.highWatermark, deadlineMs)
  for (let from = start; from < end;) {
    const { writes, next, bytes } = await writesAt(deps, target, { from, end })
    if (!isReached || next <= from) throw behind()
    while (writes.length > 0) {
      const some = writes.splice(0, KEYS_AT_ONCE)
      const found = await rowsOf(applier, some)
      if (applier.generation !== generation) throw behind()
      // A key without a row is a pruned deletion, or else the count of the rows has failed.
      if (some.some(({ offset }, at) => (found[at]?.row?.revision ?? offset) < offset)) return true
    }
    from = next
    await pace.spend(bytes)
  }
  return false
}

/** Reads the keys one by one if their values are too large together. */
async function rowsOf(applier: Applier, writes: readonly Write[]): Promise<readonly Found[]> {
  try {
    return await applier.get(writes.map(({ key }) => key))
  } catch (error) {
    if (!hasCode(error, ErrorCode.MESSAGE_TOO_LARGE)) throw error
  }
  const found: Found[] = []
  for (const { key } of writes) found.push(...(await applier.get([key])))
  return found
}

const behind = (): OperatingError =>
  new OperatingError('retry', 'The index of the table is behind its log')

async function writesAt(
  { log, ports }: TablesDeps,
  target: Target,
  { from, end }: { readonly from: number; readonly end: number },
): Promise<{ writes: Write[]; next: number; bytes: number }> {
  const read = await log.read(target, { from, bytesMax: READ_BYTES, waitMs: 0 })
  const writes: Write[] = []
  let bytes = 0
  try {
    for (const part of read.parts) {
      bytes += part.length
      for (let at = 0; at < part.length; at += batchLength(part, at)) {
        if (isControl(part, at) || recordCount(part, at) === 0) continue
        for (const { key, offset } of recordsOf(part, at, ports.compression))
          if (key !== null && offset < end) writes.push({ key: new Uint8Array(key), offset })
      }
    }
  } finally {
    read.release()
  }
  return { writes, next: read.nextOffset, bytes }
}
