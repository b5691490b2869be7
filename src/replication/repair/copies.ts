// Serves batches to a replica that has lost its own. Only one leader writes in an epoch, so a log
// that has an offset in the same epoch has the same record. A request therefore needs no leader and
// no quorum, and any replica may respond, even one that is damaged elsewhere.
import { concatBytes } from '../../base/bytes.ts'
import { KiB, offset } from '../../base/units.ts'
import { abortedIn } from '../../log/partition/transactions.ts'
import type { Copy, Wanted } from '../../log/repair/rebuild.ts'
import { limitBatches, salvage } from '../../log/repair/salvage.ts'
import { AbortedLookup, type AbortedSpan } from '../../log/state/aborted.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import * as header from '../../record/header.ts'
import { cleanedToOf, inheritedFrom, mayAppend } from '../../tier/compacted/rules.ts'
import { promiseOf } from '../core/receiver.ts'
import type { Replica } from '../replica.ts'

/** A response is sent once it has this size. */
const COPY_BYTES = 512 * KiB

/** Asks for the batches of a range. */
export interface CopyRequest extends PartitionIdentity, Wanted {
  /** Whether to read the bucket instead of the local log. Only a leader can. */
  readonly isArchived: boolean
}

/** How far a log is compacted. See PurgeOffset. */
export interface Purges {
  readonly purgedTo: number
  readonly cleanedTo: number
}

/** The first part of the range. `to` is -1 if the source cannot deliver its first offset. */
export interface CopyResponse extends Copy, Purges {
  /** Whether the replica knows of damage in its own log. */
  readonly isDamaged: boolean
  /** Whether the replica is whole and its log does not contain that record. */
  readonly neverHeld: boolean
}

/** Brokers of earlier releases do not serve this method. */
export const COPY_BATCHES: PeerMethod<CopyRequest, CopyResponse> = peerMethod(
  ['CopyBatches', 45, 'forward'],
  [
    ['topicId', 'uuid'],
    ['index', 'int32'],
    ['from', 'int64'],
    ['to', 'int64'],
    ['epoch', 'int32'],
    ['isArchived', 'bool'],
  ],
  [
    ['to', 'int64'],
    ['neverHeld', 'bool'],
    ['isDamaged', 'bool'],
    ['purgedTo', 'int64'],
    ['cleanedTo', 'int64'],
    ['batches', 'bytes'],
  ],
)

/** The response of a source that cannot help now. */
export const NO_COPY: CopyResponse = {
  to: -1,
  neverHeld: false,
  isDamaged: false,
  purgedTo: 0,
  cleanedTo: 0,
  batches: new Uint8Array(0),
}

/**
 * The purge rule for a copy of the offsets from `from` on. Returns the purge offset that the log
 * needs with this copy, or null if a deleted key could return: the copy may lack a tombstone whose
 * value the log still has, or have a value whose tombstone the log has purged.
 */
export function purgedToWith(own: Purges, from: number, copy: Copy & Purges): number | null {
  if (own.purgedTo > from && copy.cleanedTo < own.purgedTo) return null
  let records = 0
  for (let at = 0; at < copy.batches.length; at += header.batchLength(copy.batches, at))
    records += header.recordCount(copy.batches, at)
  const needed = Math.min(copy.purgedTo, copy.to)
  if (needed <= from || records >= copy.to - from) return own.purgedTo
  return own.cleanedTo >= needed ? Math.max(own.purgedTo, needed) : null
}

/** Responds to a request. Propagates the errors of the disk and of the object store. */
export async function readCopy(
  replica: Replica | undefined,
  request: CopyRequest,
  signal: AbortSignal,
): Promise<CopyResponse> {
  if (replica === undefined || replica.log.isTruncating) return NO_COPY
  if (request.isArchived) return readArchive(replica, request, signal)
  const { log, core } = replica
  const { from } = request
  if (from < log.localStart) return NO_COPY
  const end = endOfRange(replica, request)
  if (end <= from) return { ...NO_COPY, neverHeld: promiseOf(core).isWhole }
  // Compaction may run during the read. The copy is at least this clean.
  const { cleanedTo } = log.purgeOffset
  const parts: Uint8Array[] = []
  let to = from
  for (let bytes = 0; to < end && bytes < COPY_BYTES;) {
    const segment = log.segments.find(({ base, end }) => base <= to && to < end)
    if (segment === undefined || log.host.damage.distrusts(log.identity, segment.path)) break
    const piece = await salvage(log, segment, to)
    if (segment.removed) return NO_COPY
    if (piece.batches === null) {
      log.reportDamage(segment, 'read', `Offsets ${to} to ${piece.to} are damaged`, to)
      break
    }
    const limits = { end: offset(end), maxBytes: Infinity, atLeastOne: true }
    parts.push(limitBatches(piece.batches, limits).batches)
    bytes += piece.batches.length
    to = Math.min(piece.to, end)
  }
  // A truncation may have replaced the records meanwhile.
  if (to === from || endOfRange(replica, request) < to) return NO_COPY
  const isDamaged = log.host.damage.has(log.identity)
  const purgedTo = log.purgeOffset.value
  const aborted = log.settings.compaction === null ? [] : abortedIn(log, offset(from), offset(to))
  const batches = withoutAborted(concatBytes(parts), aborted)
  return { to, neverHeld: false, isDamaged, purgedTo, cleanedTo, batches }
}

/**
 * A replica that has copied a compacted log has abort markers without their records. It does not
 * know those transactions, so a repair must not bring their records back.
 */
function withoutAborted(batches: Uint8Array, spans: readonly AbortedSpan[]): Uint8Array {
  if (spans.length === 0) return batches
  const aborted = new AbortedLookup(spans)
  const kept: Uint8Array[] = []
  for (let at = 0; at < batches.length; at += header.batchLength(batches, at)) {
    if (!aborted.has(batches, at))
      kept.push(batches.subarray(at, at + header.batchLength(batches, at)))
  }
  return concatBytes(kept)
}

/** The end of the wanted offsets that this log has in the wanted epoch. */
function endOfRange({ log }: Replica, { from, to, epoch }: Wanted): number {
  const { lineage } = log.state
  const own = lineage.epochAt(offset(from))
  if (own !== epoch) return from
  return Math.min(to, lineage.endOfEpoch(own, log.nextOffset)?.end ?? from)
}

async function readArchive(
  { view: { tier }, log }: Replica,
  { from, to }: Wanted,
  signal: AbortSignal,
): Promise<CopyResponse> {
  if (tier === null) return NO_COPY
  const limits = { end: offset(to), maxBytes: COPY_BYTES, atLeastOne: true, signal }
  const before = tier.manifest
  const read = await tier.reads.read(offset(from), limits)
  const batches = concatBytes(read.parts)
  read.release()
  // Only batches show the epoch, so a range without any proves nothing.
  if (batches.length === 0) return NO_COPY
  const end = offset(Math.min(read.nextOffset, to))
  const aborted =
    log.settings.compaction === null ? [] : await tier.reads.aborted(offset(from), end)
  const kept = withoutAborted(batches, aborted)
  // The batches and their transactions must come from one version of a compacted archive.
  const { manifest } = tier
  if (manifest?.compacted !== undefined && manifest.nonce !== before?.nonce) return NO_COPY
  // Until it has replaced the archive, the leader may not know how its open transactions ended.
  const isUndecided = manifest !== null && (inheritedFrom(log, manifest) ?? end) < end
  if (isUndecided && log.settings.compaction !== null && !mayAppend(log, manifest)) return NO_COPY
  const purgedTo = manifest?.compacted?.purgedTo ?? log.purgeOffset.value
  const cleanedTo = manifest === null ? 0 : cleanedToOf(manifest)
  return { ...NO_COPY, to: end, purgedTo, cleanedTo, batches: kept }
}
