// Summarizes a range of a replica's committed records, so that replicas can compare their logs. A
// digest depends on neither segment boundaries nor empty batches, which differ between replicas.
// Compaction rewrites batches at each replica's own pace, so a detailed digest has one fingerprint
// per record, over the fields that compaction preserves.
import { concatBytes } from '../../base/bytes.ts'
import { crc32cRange } from '../../base/crc32c.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { KiB, MiB, offset } from '../../base/units.ts'
import type { ScrubPace } from '../../flow/inspection.ts'
import { DECOMPRESSED_MAX } from '../../log/compaction/filter.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import { RecordCursor } from '../../record/cursor.ts'
import * as header from '../../record/header.ts'
import { isPlaceholder, realHeader } from '../../record/placeholder.ts'
import { recordsSection } from '../../record/section.ts'
import type { Replica } from '../replica.ts'

const READ_BYTES = 512 * KiB
/** The most that one request reads, besides its last read. */
export const DIGEST_BYTES_MAX: number = 4 * MiB
/** The most fingerprints in one response. */
export const RECORDS_MAX = 16_384

/** Asks for a digest of the offsets `[from, to)`. An empty range asks only for the bounds. */
export interface DigestRequest extends PartitionIdentity {
  /** The caller's leader epoch. Replicas of one epoch agree on what is committed. */
  readonly epoch: number
  readonly from: number
  readonly to: number
  /** The digest may end early after this many bytes. */
  readonly bytesMax: number
  readonly isDetailed: boolean
  /** Whether an operator waits, so that the rate limit does not apply. */
  readonly isUrgent: boolean
  /** Offsets at which a majority disagrees with the callee. It reports them as damaged. */
  readonly outvoted: readonly number[]
}

/** A digest of the offsets from the requested one up to `to`. */
export interface Digest {
  /** The committed offsets `[start, end)` on the local disk. */
  readonly start: number
  readonly end: number
  /** -1 if the replica cannot take part now. */
  readonly to: number
  /** A CRC over the headers of the batches that have records. Each header has its batch's CRC. */
  readonly crc: number
  /** Whether compaction may have removed records from this log. */
  readonly mayBeCompacted: boolean
  /** The records of a detailed digest, in ascending order. */
  readonly offsets: readonly number[]
  readonly fingerprints: readonly number[]
  /** The segment files of the outvoted offsets. */
  readonly paths: readonly string[]
}

/** Brokers of earlier releases do not serve this method. */
export const DIGEST_RANGE: PeerMethod<DigestRequest, Digest> = peerMethod(
  ['DigestRange', 71, 'forward'],
  [
    ['topicId', 'uuid'],
    ['index', 'int32'],
    ['epoch', 'int32'],
    ['from', 'int64'],
    ['to', 'int64'],
    ['bytesMax', 'int32'],
    ['isDetailed', 'bool'],
    ['isUrgent', 'bool'],
    ['outvoted', '[]int64'],
  ],
  [
    ['start', 'int64'],
    ['end', 'int64'],
    ['to', 'int64'],
    ['crc', 'uint32'],
    ['mayBeCompacted', 'bool'],
    ['offsets', '[]int64'],
    ['fingerprints', '[]uint32'],
    ['paths', '[]string'],
  ],
)

/** The response of a replica that cannot take part. */
export const NO_DIGEST: Digest = {
  start: 0,
  end: 0,
  to: -1,
  crc: 0,
  mayBeCompacted: false,
  offsets: [],
  fingerprints: [],
  paths: [],
}

/** Responds to a request. It reads what a consumer would get. */
export async function digestOf(
  replica: Replica | undefined,
  request: DigestRequest,
  pace: ScrubPace,
): Promise<Digest> {
  if (replica === undefined || !isCurrent(replica, request.epoch)) return NO_DIGEST
  const { log, view } = replica
  const { from } = request
  const bounds = { start: log.localStart, end: view.offsets.highWatermark }
  const paths = reportOutvoted(replica, request.outvoted)
  if (from >= request.to) return { ...NO_DIGEST, ...bounds, to: from, paths }
  const declined = (): Digest => ({ ...NO_DIGEST, start: log.localStart })
  const sum = new Sum(replica, from, Math.min(request.to, bounds.end), request.isDetailed)
  try {
    await sum.read(Math.min(request.bytesMax, DIGEST_BYTES_MAX), pace)
  } catch (error) {
    // The reader has reported any damage.
    if (error instanceof OperatingError || error instanceof FormatError) return declined()
    throw error
  }
  const { to, crc, offsets, fingerprints } = sum
  // Known damage reads as missing records.
  const isDamaged = log.host.damage.list(log.identity).some((one) => one.from < to && one.to > from)
  const isValid = isCurrent(replica, request.epoch) && from >= log.localStart && to > from
  if (isDamaged || !isValid) return declined()
  const mayBeCompacted =
    log.settings.compaction !== null ||
    log.purgeOffset.value > 0 ||
    log.segments.some(({ sealed }) => sealed?.footer.compacted === true)
  return { ...bounds, to, crc, mayBeCompacted, offsets, fingerprints, paths }
}

/** Before a replica follows its leader, it may have records that the leader has dropped. */
const isCurrent = ({ view, log, placement, isClosed }: Replica, epoch: number): boolean =>
  !isClosed && placement.epoch === epoch && (view.isOpen || view.isFollowing) && !log.isTruncating

function reportOutvoted({ log }: Replica, offsets: readonly number[]): string[] {
  const paths: string[] = []
  for (const segment of offsets.length === 0 ? [] : log.segments) {
    const first = offsets.find((at) => at >= segment.base && at < segment.end)
    if (first === undefined) continue
    const reason = `Offset ${first} differs from the majority of the replicas`
    log.reportDamage(segment, 'digest', reason, first)
    paths.push(segment.path)
  }
  return paths
}

/** Accumulates one digest. */
class Sum {
  to: number
  crc = 0
  readonly offsets: number[] = []
  readonly fingerprints: number[] = []
  readonly #replica: Replica
  readonly #from: number
  readonly #isDetailed: boolean
  readonly #fields = new DataView(new ArrayBuffer(12))

  constructor(replica: Replica, from: number, to: number, isDetailed: boolean) {
    this.#replica = replica
    this.#from = from
    this.to = to
    this.#isDetailed = isDetailed
  }

  /** Lowers `to` if a limit is reached. */
  async read(bytesMax: number, pace: ScrubPace): Promise<void> {
    let bytes = 0
    for (let at = this.#from; at < this.to;) {
      const limits = { end: offset(this.to), maxBytes: READ_BYTES, atLeastOne: true }
      const read = await this.#replica.reader.read(offset(at), limits)
      if (read.bytes === 0) {
        read.release()
        return
      }
      const batches = concatBytes(read.parts)
      try {
        this.#addBatches(batches)
      } finally {
        read.release()
      }
      if (read.nextOffset <= at) throw new FormatError('A read makes no progress')
      at = read.nextOffset
      bytes += read.bytes
      if (bytes >= bytesMax) this.to = Math.min(this.to, at)
      await pace.spend(read.bytes)
    }
  }

  #addBatches(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const length = bytes.length - at < header.HEADER_BYTES ? 0 : header.batchLength(bytes, at)
      if (length < header.HEADER_BYTES || at + length > bytes.length) {
        throw new FormatError('A batch has an impossible length')
      }
      const hasRecords = header.recordCount(bytes, at) > 0
      if (hasRecords && header.baseOffset(bytes, at) < this.to) {
        if (isPlaceholder(bytes, at)) this.#addPlaceholder(realHeader(bytes, at))
        else if (this.#isDetailed) this.#addRecords(bytes, at)
        else this.crc = crc32cRange(bytes, at, at + header.CRC_EXCLUDED_BYTES, this.crc)
      }
      at += length
    }
  }

  /** A repair from the archive brings back the real batch, and both must have the same sum. */
  #addPlaceholder(real: Uint8Array): void {
    if (!this.#isDetailed) this.crc = crc32cRange(real, 0, header.CRC_EXCLUDED_BYTES, this.crc)
    else if (this.offsets.length >= RECORDS_MAX) this.to = header.baseOffset(real, 0)
    else {
      this.offsets.push(Math.max(header.baseOffset(real, 0), this.#from))
      this.fingerprints.push(crc32cRange(real, 0, header.CRC_EXCLUDED_BYTES))
    }
  }

  #addRecords(bytes: Uint8Array, at: number): void {
    const { compression } = this.#replica.host.tools
    const source = { compression, decompressedMax: DECOMPRESSED_MAX }
    const cursor = new RecordCursor(recordsSection(bytes, at, source))
    const base = header.baseOffset(bytes, at)
    const isStamped = header.timestampType(bytes, at) === 'append'
    const fields = this.#fields
    const fieldBytes = new Uint8Array(fields.buffer)
    fields.setInt32(0, header.leaderEpoch(bytes, at))
    while (cursor.next()) {
      const position = base + cursor.offsetDelta
      if (this.offsets.length >= RECORDS_MAX) this.to = Math.min(this.to, position)
      if (position >= this.to) return
      if (position < this.#from) continue
      // Compaction moves the base timestamp. Rebasing an extreme one may round it.
      const timestampMs = isStamped
        ? header.uncheckedMaxTimestamp(bytes, at)
        : header.uncheckedBaseTimestamp(bytes, at) + cursor.timestampDelta
      fields.setFloat64(4, Math.min(Math.max(timestampMs, -1), 2 ** 48))
      const seed = crc32cRange(fieldBytes, 0, fieldBytes.length, 0)
      this.offsets.push(position)
      this.fingerprints.push(crc32cRange(cursor.bytes, cursor.keyAt, cursor.recordEnd, seed))
    }
  }
}
