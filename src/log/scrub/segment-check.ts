// Verifies the files of one segment against their checksums and against what the running log knows
// of them. The log goes on appending, compacting and truncating meanwhile, so a finding counts only
// if the segment is still part of the log afterwards.
import { equalBytes } from '../../base/bytes.ts'
import { leaderEpoch } from '../../base/units.ts'
import { inspectFile, readSpan } from '../../flow/inspection.ts'
import type { InspectedFile, ScrubPace } from '../../flow/inspection.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { PartitionLog } from '../partition/partition-log.ts'
import { scanFile } from '../segment/batch-scan.ts'
import { readFooter } from '../segment/sealed-segment.ts'
import { SegmentBuilder } from '../segment/segment-builder.ts'
import type { SegmentFooter } from '../segment/segment-format.ts'
import { verifySegment } from '../segment/segment-verify.ts'
import { tailPath, type OpenContent, type Segment } from '../segment/segment.ts'
import { TAIL_HEADER_BYTES, decodeTailBlock, tailBlockBytes } from '../segment/tail-block.ts'

/** A scrub waits at most this many pauses for a flush or a change of the files. */
const PAUSES_MAX = 1000
const PAUSE_MS = 5

/** Reads a segment and its sidecar, and reports damage to the registry. */
export async function scrubSegment(
  log: PartitionLog,
  segment: Segment,
  pace: ScrubPace,
): Promise<void> {
  const { disk, crypto } = log.host
  const footer = segment.sealed?.footer
  const isGone = (): boolean => segment.removed || log.closed || !log.segments.includes(segment)
  if (isGone()) return
  const reason = await (footer === undefined
    ? checkOpen(log, segment, pace)
    : inspectFile({ disk, pace }, segment.path, (file) => checkSealed(crypto, file, footer)))
  if (reason === null) return
  // A replacement has its file in place a moment before the log learns of it.
  const isChanging = (): boolean => log.isTruncating || (log.compacting ?? log.repairing) !== null
  await waitWhile(() => isChanging() && !isGone(), pace)
  if (!isGone() && !log.isTruncating) log.reportDamage(segment, 'scrub', reason)
}

/** Returns false if the condition still holds after PAUSES_MAX pauses. */
async function waitWhile(condition: () => boolean, pace: ScrubPace): Promise<boolean> {
  for (let pauses = 0; pauses < PAUSES_MAX && condition(); pauses++) await pace.pause(PAUSE_MS)
  return !condition()
}

async function checkSealed(
  crypto: Crypto,
  file: InspectedFile,
  known: SegmentFooter,
): Promise<string | null> {
  const found = await readFooter(crypto, file)
  const fields = ['baseOffset', 'endOffset', 'dataLength', 'trailerCrc'] as const
  if (fields.some((field) => found[field] !== known[field])) return 'The file has been replaced'
  const [first] = await verifySegment(crypto, file)
  return first === undefined ? null : `Bytes ${first.from} to ${first.to}: ${first.text}`
}

/** Flushes first, because a file that ends inside a batch would hide a damaged length. */
async function checkOpen(
  log: PartitionLog,
  segment: Segment,
  pace: ScrubPace,
): Promise<string | null> {
  const { disk, crypto } = log.host
  const known = segment.openContent()
  if (known.dataLength === 0) return null
  // The log handles a failed write. The journal still has the batches.
  let isFailing = false
  segment.bytes.flush().catch(() => (isFailing = true))
  const isCached = (): boolean => segment.readableFromFile < known.dataLength
  await waitWhile(() => isCached() && !isFailing, pace)
  if (isCached() || segment.removed) return null
  const context = { disk, pace }
  const reason = await inspectFile(context, segment.path, (file) => checkData(crypto, file, known))
  if (reason !== null || known.sidecarBytes === 0) return reason
  const path = tailPath(segment.path)
  const inSidecar = await inspectFile(context, path, (file) => checkSidecar(crypto, file, known))
  // Sealing deletes the sidecar.
  return inSidecar === null || segment.finished ? null : `Sidecar: ${inSidecar}`
}

async function checkData(
  crypto: Crypto,
  file: InspectedFile,
  { base, dataLength, indexInterval, index }: OpenContent,
): Promise<string | null> {
  const builder = new SegmentBuilder(base, crypto, indexInterval)
  const range = { from: 0, to: dataLength, nextOffset: base, epoch: leaderEpoch(-1) }
  const { trustedEnd } = await scanFile(crypto, file, range, (bytes, at, length) =>
    builder.append(bytes, at, length),
  )
  if (trustedEnd < dataLength) return `The batch at byte ${trustedEnd} is damaged or missing`
  builder.settle()
  // The index has a CRC of the header fields that a batch's own CRC leaves out.
  return equalBytes(builder.index.entryBytes(), index) ? null : 'A batch header has changed'
}

async function checkSidecar(
  crypto: Crypto,
  file: InspectedFile,
  { base, sidecarBytes }: OpenContent,
): Promise<string | null> {
  for (let at = 0; at < sidecarBytes;) {
    const length = tailBlockBytes(await readSpan(file, at, at + TAIL_HEADER_BYTES))
    const bytes = await readSpan(file, at, Math.min(at + length, sidecarBytes))
    const block = length > 0 && bytes.length === length ? decodeTailBlock(crypto, bytes, at) : null
    if (block?.state.baseOffset !== base) return `The block at byte ${at} is damaged or missing`
    at += length
  }
  return null
}
