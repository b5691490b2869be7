// Reads a log that may have placeholders, and returns real batches within the limits of the read.
// Their records come from packs. Once those are collected, the archive has the same batches.
import { concatBytes } from '../../../base/bytes.ts'
import { OperatingError } from '../../../base/errors.ts'
import type { Offset } from '../../../base/units.ts'
import { KiB, offset } from '../../../base/units.ts'
import type { LogRead, ReadLimits } from '../../../log/cache/log-read.ts'
import * as header from '../../../record/header.ts'
import { isPlaceholder, pointerOf, realLength } from '../../../record/placeholder.ts'
import type { RecordPlaces } from '../../../replication/read/remote-batches.ts'
import { expand, isLoss, positionsIn } from '../core/expand.ts'
import type { PackSource } from '../core/pack.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import type { PartitionTier } from '../../../tier/partition-tier.ts'

/** One read waits for at most this many packs that are not in memory. */
const FETCHED_PACKS_MAX = 16
const STORED_BYTES_MIN = 4 * KiB

/** Implements `RemoteBatches.read`. */
export async function readReal(
  packs: PackSource,
  places: RecordPlaces,
  from: Offset,
  limits: ReadLimits,
): Promise<LogRead> {
  const { log, reader } = places
  const { dataLength, realLength: segmentBytes } = reader.segmentOf(from)
  const share = Math.min((2 * dataLength) / Math.max(segmentBytes, 1), 1)
  const maxBytes = Math.max(Math.ceil(limits.maxBytes * share), STORED_BYTES_MIN)
  const read = await reader.read(from, { ...limits, maxBytes, atLeastOne: true })
  const stored = concatBytes(read.parts)
  read.release()
  const { last, fetched } = fitting(stored, limits, packs)
  if (last < 0) return { ...resultOf(stored.subarray(0, 0)), nextOffset: from }
  const expandThrough = async (at: number): Promise<LogRead> => {
    const batches = stored.subarray(0, at + header.batchLength(stored, at))
    const real = await expand(packs, batches, log.identity)
    return { ...resultOf(real), nextOffset: header.nextOffset(stored, at) }
  }
  const tier = await places.archive()
  if (fetched > 0 && tier?.manifest && from < archiveEnd(tier.manifest)) {
    const archived = await readShared(tier, from, limits)
    if (archived !== null) return archived
  }
  try {
    return await expandThrough(last)
  } catch (error) {
    // Another store's outage may hide that the pack has been collected.
    if (!(error instanceof OperatingError)) throw error
    const archived = tier && (await readShared(tier, from, limits))
    if (archived !== null) return archived
    // The records before a loss stay readable.
    if (last === 0 || !isLoss(error)) throw error
    return expandThrough(0)
  }
}

/** Reads the archive as far as it has this log's records. Returns null if it has none there. */
async function readShared(
  tier: PartitionTier,
  from: Offset,
  limits: ReadLimits,
): Promise<LogRead | null> {
  const read = await tier.reads.read(from, limits)
  // The read may have loaded another manifest.
  const end = offset(Math.min(tier.departure, limits.end))
  if (read.bytes > 0 && read.nextOffset <= end) return read
  read.release()
  const isCut = from < end && end < read.nextOffset && end < limits.end
  return isCut ? readShared(tier, from, { ...limits, end }) : null
}

const resultOf = (real: Uint8Array): Omit<LogRead, 'nextOffset'> => ({
  parts: real.length > 0 ? [real] : [],
  bytes: real.length,
  release: () => undefined,
})

/** Finds the position of the last batch within the limits, or -1, and counts the packs to fetch. */
function fitting(
  stored: Uint8Array,
  { maxBytes, atLeastOne }: ReadLimits,
  packs: PackSource,
): { readonly last: number; readonly fetched: number } {
  const fetched = new Set<string>()
  let [last, bytes] = [-1, 0]
  for (const at of positionsIn(stored)) {
    bytes += realLength(stored, at)
    if (bytes > maxBytes && !(at === 0 && atLeastOne)) break
    const pointer = isPlaceholder(stored, at) ? pointerOf(stored, at) : null
    if (pointer !== null && !packs.has(pointer)) fetched.add(pointer.nonce)
    if (fetched.size > FETCHED_PACKS_MAX) break
    last = at
  }
  return { last, fetched: fetched.size }
}
