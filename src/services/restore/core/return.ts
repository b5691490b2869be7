// Returns a compacted partition to a cut that compaction has passed. One of its past archives
// (compacted/past.ts) may still have the values of that time, and then takes the place of the
// current archive. A wrong choice would restore a state that never existed, so doubt rejects it.
import { offset } from '../../../base/units.ts'
import { auditObject } from '../../../tier/audit/audit-object.ts'
import type { ArchivePorts } from '../../../tier/compacted/download.ts'
import {
  isLost,
  listPast,
  openPast,
  type Past,
  type PastName,
} from '../../../tier/compacted/past.ts'
import { trimmed } from '../../../tier/manifest/change.ts'
import { archiveEnd, type Manifest } from '../../../tier/manifest/manifest.ts'
import { searchStart } from '../../../tier/rewind/end-rule.ts'
import { Shortener, type Truncation, type Shortened } from '../../../tier/rewind/shorten.ts'

/** A partition's current archive, and how to end it. */
export interface Return {
  readonly manifest: Manifest
  readonly truncation: Truncation
  /** The first offset of an archive that a rewind has taken back, or Infinity. */
  voidFrom(manifest: Manifest): number
}

/** Returns the newest intact past archive that has the cut, or null. Reads all of its bytes. */
export async function findPast(ports: ArchivePorts, wanted: Return): Promise<PastName | null> {
  const { manifest, truncation } = wanted
  const cleanedToMax = Math.min(truncation.stable, truncation.time?.after.end ?? Infinity)
  for (const { generation, cleanedTo } of await listPast(ports.store, manifest)) {
    if (cleanedTo > cleanedToMax) continue
    try {
      const past = await openPast(ports, manifest, { generation, cleanedTo })
      // Older archives end even earlier.
      if (archiveEnd(past.manifest) < searchStart(truncation)) return null
      if (await fits(ports, wanted, past)) return { generation, cleanedTo }
    } catch (error) {
      if (!isLost(error)) throw error
    }
  }
  return null
}

/** Ends a past archive at the cut. Records that retention has deleted since do not return. */
export function shortenPast(
  ports: ArchivePorts,
  { manifest, truncation }: Pick<Return, 'manifest' | 'truncation'>,
  past: Past,
): Promise<Shortened> {
  const logStart = offset(Math.min(manifest.logStart, archiveEnd(past.manifest)))
  // An archive from before the first replacement must still count as that of a compacted log.
  const { compacted = { end: 0, purgedTo: 0, marks: [] } } = past.manifest
  const kept = { ...trimmed(past.manifest, logStart).manifest, compacted }
  return new Shortener({ ...ports, store: past.store }, kept).shorten(truncation)
}

async function fits(ports: ArchivePorts, wanted: Return, past: Past): Promise<boolean> {
  const { manifest } = wanted
  const { end, isPastCut, untimedEnd } = await shortenPast(ports, wanted, past)
  // Only a batch from beyond the cut proves that the archive has all earlier ones.
  if (isPastCut || untimedEnd >= archiveEnd(past.manifest)) return false
  // A restore or a rewind starts a later epoch where it has taken records back.
  const lastEpoch = past.manifest.lineage.at(-1)?.epoch ?? -1
  const parting = manifest.lineage.find(({ epoch }) => epoch > lastEpoch)?.start ?? Infinity
  if (end > Math.min(parting, wanted.voidFrom(manifest), wanted.voidFrom(past.manifest)))
    return false
  for (const entry of past.manifest.entries.filter(({ base }) => base < end)) {
    const place = { store: past.store, identity: manifest, entry }
    if ((await auditObject(ports.crypto, place)) !== null) return false
  }
  return true
}
