// Determines which store holds a partition's primary archive. Normally it is the first store
// checked. A move interrupted between its two writes leaves only copies. The most complete one
// is then promoted, and the move resumes from there. In a target of `tier mirror`,
// promote-copy.ts decides on that.
import { OperatingError } from '../../base/errors.ts'
import { COPIED_ALL_KEY } from '../keys.ts'
import { archiveEnd, type Manifest } from '../manifest/manifest.ts'
import type { ArchiveReplica } from '../archive-replica.ts'

/** A replica and its manifest. */
interface Candidate {
  readonly replica: ArchiveReplica
  readonly manifest: Manifest
}

/**
 * Returns the primary among `replicas`, which are in order of preference. Returns the first if no
 * archive exists yet. `hasFullLog` means that the local log starts at offset 0, so an empty first
 * store can be used without checking the others. Throws `corrupt` if two replicas claim to be the
 * primary. Store errors propagate.
 */
export async function findPrimary(
  replicas: readonly [ArchiveReplica, ...ArchiveReplica[]],
  { generation, hasFullLog }: { readonly generation: number; readonly hasFullLog: boolean },
): Promise<ArchiveReplica> {
  const [first, ...others] = replicas
  if (others.length === 0) return first
  const manifest = await first.peek()
  const isCurrent = (candidate: Candidate): boolean => candidate.manifest.generation >= generation
  if (manifest !== null && !manifest.isCopy && isCurrent({ replica: first, manifest })) return first
  if (manifest === null && hasFullLog) return first
  const found: Candidate[] = manifest === null ? [] : [{ replica: first, manifest }]
  for (const replica of others) {
    const other = await replica.peek()
    if (other !== null) found.push({ replica, manifest: other })
  }
  // Manifests of an earlier life count only if the current one has none.
  const candidates = found.some(isCurrent) ? found.filter(isCurrent) : found
  const primaries = candidates.filter((candidate) => !candidate.manifest.isCopy)
  const [primary, rival] = primaries
  if (rival !== undefined) {
    const urls = primaries.map(({ replica }) => replica.store.traits.url).join(' and ')
    throw new OperatingError(
      'corrupt',
      `Cannot archive ${first.owner.topicName}-${first.owner.partition}: its manifests in ` +
        `${urls} both claim to be the primary; move the unwanted one out of its bucket`,
    )
  }
  if (primary !== undefined) return primary.replica
  // A leader refuses a head that is older than its own, even if that has the same records.
  const [fullest] = candidates.toSorted(
    ({ manifest: a }, { manifest: b }) => archiveEnd(b) - archiveEnd(a) || b.sequence - a.sequence,
  )
  if (fullest === undefined) return first
  if ((await fullest.replica.store.head(COPIED_ALL_KEY)) !== null) return fullest.replica
  await fullest.replica.archive.change((copy) => (copy.isCopy ? { ...copy, isCopy: false } : null))
  return fullest.replica
}
