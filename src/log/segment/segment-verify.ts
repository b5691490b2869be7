// Verifies every byte of a sealed segment, for the dump command and the scrubber. It checks:
//
// - batches, by their CRCs and offset continuity
// - batch prefixes, positions and timestamps, by rebuilding the index and comparing it
// - counts, against the footer
// - sections, the section table and the footer, by their CRCs
//
// It repairs nothing. Format errors are returned as findings instead of being thrown.
import { equalBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'
import { Reader } from '../../base/reader.ts'
import { leaderEpoch } from '../../base/units.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { AbortedList } from '../state/aborted.ts'
import { BatchFault, batchFaultName } from './batch-check.ts'
import { scanFile, type ScanResult } from './batch-scan.ts'
import { Lineage } from '../state/lineage.ts'
import { UNLIMITED_PRODUCERS, decodeProducers } from '../state/producer-snapshot.ts'
import { FOOTER_READ_BYTES, readFooter, readRange, type SegmentSource } from './sealed-segment.ts'
import { SegmentBuilder } from './segment-builder.ts'
import {
  FOOTER_BYTES,
  SectionKind,
  checkSection,
  type SectionLocation,
  type SegmentFooter,
} from './segment-format.ts'
import { decodeHashes, hashFile, hashRoot } from './segment-hash.ts'
import { INDEX_ENTRY_BYTES, SparseIndex } from './sparse-index.ts'

/** One defect in a segment file. */
export interface SegmentFinding {
  readonly part: 'footer' | 'trailer' | 'section' | 'data' | 'index' | 'counts' | 'hashes'
  /** Bytes `[from, to)` of the file that are affected. */
  readonly from: number
  readonly to: number
  readonly text: string
}

/** Returns all defects of a sealed segment file. The list is empty if the file is intact. */
export async function verifySegment(
  crypto: Crypto,
  file: SegmentSource,
): Promise<SegmentFinding[]> {
  const size = await file.size()
  const footer = await catchFormatError(() => readFooter(crypto, file))
  if (footer instanceof FormatError) {
    return [
      {
        part: 'footer',
        from: Math.max(size - FOOTER_READ_BYTES, 0),
        to: size,
        text: footer.message,
      },
    ]
  }
  const findings: SegmentFinding[] = []
  const trailer = await readRange(file, footer.dataLength, size - footer.dataLength - FOOTER_BYTES)
  if (crypto.crc32c(trailer) !== footer.trailerCrc) {
    const to = size - FOOTER_BYTES
    findings.push({ part: 'trailer', from: footer.dataLength, to, text: 'trailer fails its CRC' })
  }
  let index: SparseIndex | null = null
  for (const location of footer.sections) {
    const at = location.position - footer.dataLength
    const bytes = trailer.subarray(at, at + location.length)
    const decoded = await catchFormatError(() => decodeSection(crypto, footer, location, bytes))
    if (decoded instanceof FormatError) {
      const { position: from, length } = location
      findings.push({ part: 'section', from, to: from + length, text: decoded.message })
    } else if (decoded instanceof SparseIndex) index = decoded
  }
  findings.push(...(await verifyData(crypto, file, footer, index)))
  findings.push(...(await verifyHashes(crypto, file, footer, trailer)))
  return findings
}

/** Verifies the batches against the footer and the index. */
async function verifyData(
  crypto: Crypto,
  file: SegmentSource,
  footer: SegmentFooter,
  index: SparseIndex | null,
): Promise<SegmentFinding[]> {
  const builder = new SegmentBuilder(footer.baseOffset, crypto, footer.indexInterval)
  const range = {
    from: 0,
    to: footer.dataLength,
    nextOffset: footer.baseOffset,
    epoch: leaderEpoch(-1),
    gaps: footer.compacted,
  }
  const result = await scanFile(crypto, file, range, (bytes, at, length) => {
    builder.append(bytes, at, length)
  })
  builder.settle()
  const findings = dataFindings(result, footer, index)
  // After a gap all positions and counts differ, so further findings would be noise.
  if (findings.length > 0) return findings
  findings.push(...countFindings(builder, footer))
  if (index === null) {
    findings.push({
      part: 'index',
      from: 0,
      to: footer.dataLength,
      text: 'there is no valid index',
    })
  } else findings.push(...indexFindings(builder.index, index, footer.dataLength))
  return findings
}

function dataFindings(
  result: ScanResult,
  footer: SegmentFooter,
  index: SparseIndex | null,
): SegmentFinding[] {
  // If two batches are discontinuous, the first may be the damaged one. Include its interval.
  const suspect = (from: number, fault: number): number => {
    if (fault !== BatchFault.epoch && fault !== BatchFault.offset) return from
    const i = index?.floorPosition(from - 1) ?? -1
    return index === null || i < 0 ? 0 : index.positionAt(i)
  }
  const findings = result.gaps.map((gap): SegmentFinding => {
    const { to, fromOffset, toOffset, fault } = gap
    const text = `${batchFaultName(fault)}: offsets ${fromOffset} to ${toOffset} are damaged`
    return { part: 'data', from: suspect(gap.from, fault), to, text }
  })
  if (result.end !== footer.dataLength && result.gaps.at(-1)?.to !== footer.dataLength) {
    const fault = result.fault ?? BatchFault.short
    const text = `${batchFaultName(fault)}: no batch from offset ${result.nextOffset} on`
    const from = suspect(result.end, fault)
    findings.push({ part: 'data', from, to: footer.dataLength, text })
  }
  return findings
}

function countFindings(builder: SegmentBuilder, footer: SegmentFooter): SegmentFinding[] {
  const fields = ['batchCount', 'recordCount', 'minTimestamp', 'maxTimestamp'] as const
  const mismatched: string[] = fields.filter((field) => builder[field] !== footer[field])
  // Compaction may have removed all batches of the latest epoch.
  const epochMatches = footer.compacted
    ? builder.maxEpoch <= footer.maxEpoch
    : builder.maxEpoch === footer.maxEpoch
  if (!epochMatches) mismatched.push('maxEpoch')
  const endMatches = footer.compacted
    ? builder.endOffset <= footer.endOffset
    : builder.endOffset === footer.endOffset
  if (!endMatches) mismatched.push('endOffset')
  return mismatched.map((field) => {
    const text = `footer and batches disagree about ${field}`
    return { part: 'counts', from: 0, to: footer.dataLength, text }
  })
}

/** Reports the intervals whose stored index entry differs from the rebuilt one. */
function indexFindings(
  rebuilt: SparseIndex,
  stored: SparseIndex,
  dataLength: number,
): SegmentFinding[] {
  const findings: SegmentFinding[] = []
  const expected = rebuilt.entryBytes()
  const found = stored.entryBytes()
  for (let i = 0; i < Math.max(rebuilt.length, stored.length); i++) {
    const at = i * INDEX_ENTRY_BYTES
    const same = equalBytes(
      expected.subarray(at, at + INDEX_ENTRY_BYTES),
      found.subarray(at, at + INDEX_ENTRY_BYTES),
    )
    if (same) continue
    const from = i < rebuilt.length ? rebuilt.positionAt(i) : dataLength
    const to = i < rebuilt.length ? rebuilt.endOf(i, dataLength) : dataLength
    const text = 'batch prefixes, positions or times are not as they were indexed'
    findings.push({ part: 'index', from, to, text })
  }
  return findings
}

/** Verifies the block hashes, if the segment has them. */
async function verifyHashes(
  crypto: Crypto,
  file: SegmentSource,
  footer: SegmentFooter,
  trailer: Uint8Array,
): Promise<SegmentFinding[]> {
  const location = footer.sections.find((section) => section.kind === SectionKind.hashes)
  if (location === undefined) return []
  const at = location.position - footer.dataLength
  const bytes = trailer.subarray(at, at + location.length)
  const stored = await catchFormatError(() => decodeHashes(new Reader(bytes), footer.dataLength))
  if (stored instanceof FormatError) return []
  const actual = await hashFile(crypto, file, footer.dataLength)
  const same = actual.blocks.every((block, i) =>
    equalBytes(block, stored.blocks[i] ?? new Uint8Array(0)),
  )
  const root = hashRoot(crypto, stored.blocks, footer.dataLength)
  if (same && equalBytes(root, stored.root)) return []
  return [{ part: 'hashes', from: 0, to: footer.dataLength, text: 'a block fails its SHA-256' }]
}

/** Validates a section. Returns it if it is the index, or else null. Throws FormatError. */
function decodeSection(
  crypto: Crypto,
  footer: SegmentFooter,
  location: SectionLocation,
  bytes: Uint8Array,
): SparseIndex | null {
  checkSection(crypto, location, bytes)
  const from = new Reader(bytes)
  if (location.kind === SectionKind.index) {
    return SparseIndex.decode(footer.baseOffset, bytes, footer.dataLength)
  }
  if (location.kind === SectionKind.aborted) new AbortedList().decode(from)
  else if (location.kind === SectionKind.lineage) Lineage.decode(from)
  else if (location.kind === SectionKind.producers) decodeProducers(from, UNLIMITED_PRODUCERS)
  else if (location.kind === SectionKind.hashes) decodeHashes(from, footer.dataLength)
  else return null
  if (from.left > 0 && location.kind !== SectionKind.hashes) {
    throw new FormatError('A segment section has bytes left over')
  }
  return null
}

/** Returns the result of `run`, or the FormatError that it throws. */
async function catchFormatError<T>(run: () => T | Promise<T>): Promise<T | FormatError> {
  try {
    return await run()
  } catch (error) {
    if (error instanceof FormatError) return error
    throw error
  }
}
