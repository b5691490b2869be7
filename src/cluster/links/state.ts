// The metadata of links between clusters (src/services/links). It is JSON (json-values.ts).
// A topic that a link has touched has a role:
//
//   in the target:  mirror ──failover, promote──▶ frozen ──▶ writable
//   in the source:  none, writable ◀──promote, resume──▶ fenced
//                   none, writable, fenced ──reverse──▶ frozen ──▶ mirror
//
// Only a writable topic takes clients' records. A mirror with a problem is stopped.
import type {
  Cutover,
  LinkOptions,
  LinkState,
  LinkStatus,
  Problem,
} from '../../services/links/ports/links.ts'
import type { Era } from '../../services/schemas/ports/origins.ts'
import type { Proof } from '../../services/links/ports/source.ts'
import type { ClusterImage, ConfigMap } from '../image.ts'
import { valueRecord, valuesOf } from '../json-values.ts'
import type { MetadataRecord } from '../records.ts'
import { REWINDS } from '../rewinds.ts'

/** A link, in its target. */
export interface Link {
  readonly name: string
  /** Rises with each change, also across links of one name. */
  readonly revision: number
  /** The first revision. It tells this link from an earlier one of its name. */
  readonly id: number
  /** A reversal renews it once the writes have stopped. Earlier commits then count no more. */
  readonly createdMs: number
  readonly state: LinkState
  readonly options: LinkOptions
  readonly source: LinkStatus['source']
  /** Whether the link may turn the topics that the source took over into mirrors. */
  readonly isReversed: boolean
  readonly cutover: Cutover | null
  /** The source as the link's author has met it. The steward stores later proofs. */
  readonly proof?: Proof | undefined
  /** How often the user has accepted another source. Each time voids the earlier proofs. */
  readonly acceptances?: number | undefined
  /** Set if a restore has kept only the fact that the link has ended. */
  readonly isRestored?: true
}

/** The point at which a mirror has left its source. */
export interface Parting {
  /** By partition: the end of the shared offsets, and an offset before all that was open there. */
  readonly ends: readonly number[]
  readonly stables: readonly number[]
  /** By partition: the offset of the first record of its own. */
  readonly nexts: readonly number[]
  /** By partition: its log start. The source may have older records. */
  readonly starts?: readonly number[]
  /** Set if the source was not known to have the offsets before `ends`. */
  readonly isUnproven?: true
  /** The first producer id of its own. */
  readonly producerIdFloor?: number
  /** Both clusters may have issued the producer ids below this one before the time `atMs`. */
  readonly producerIds: number
  readonly atMs: number
}

/** The progress of a shared table at one time, by partition. */
export interface Checkpoint {
  /** The other cluster's offsets that are merged, and the own log's ends after that. */
  readonly merged: readonly number[]
  readonly ends: readonly number[]
  /** The merged offsets include all writes from before this time. */
  readonly freshMs: number
}

/** A table's exchange with one other cluster (services/links/core/sharing.ts). */
export interface Share {
  readonly link: string
  readonly state: 'offered' | 'merging' | 'ended'
  /** The table's id in the other cluster. */
  readonly sourceId: string
  /** The further clusters whose rows may come through that one. */
  readonly peers?: readonly string[]
  /** Since when this cluster keeps tombstones for the other, and the other's such time, or 0. */
  readonly offeredMs: number
  readonly acceptedMs: number
  readonly checkpoint: Checkpoint
  readonly storedMs: number
  /** The other cluster's checkpoint that settles next. */
  readonly goal: Checkpoint
  /** Tombstones below these offsets, and from before this time, are needed no more. */
  readonly settled: readonly number[]
  readonly settledMs: number
  /** The last `delete.retention.ms` while shared. A later increase restores no tombstone. */
  readonly keptMs?: number
  /** Set for good once the other cluster has gone back behind `settled`, as by a restore. */
  readonly isOutdated?: boolean
}

/** The part that a topic plays in a link. */
export interface Role {
  readonly state: 'mirror' | 'frozen' | 'writable' | 'fenced'
  readonly link: string
  /** The number of times that the topic's writers have moved to another cluster. */
  readonly generation: number
  /** The topic's id in the source. */
  readonly sourceId: string
  /** Its id in the cluster that created it. The records of a stream depend on that id. */
  readonly originalId?: string
  /** The retry id that it has inherited, and the one that a mirror's source has (retries.ts). */
  readonly retryId?: string | undefined
  readonly sourceRetryId?: string | undefined
  /** The ids of the clusters through which a mirror's records have come. */
  readonly origins: readonly string[]
  /** The clusters that wrote its records. Read them with `erasOf`, which checks `generation`. */
  readonly writers?: { readonly generation: number; readonly eras: readonly Era[] }
  /** The source's settings, as the link has last copied them. */
  readonly followed: Readonly<Record<string, string>>
  /** The settings that a user has given the topic while it was a mirror. They do not follow. */
  readonly own?: readonly string[] | undefined
  /** The settings that the source has made its own. They do not follow to a former source. */
  readonly held?: readonly string[] | undefined
  /** The settings that no user has given the topic, but that come from a cluster's defaults. */
  readonly implied?: readonly string[] | undefined
  /** Set until the source is known to continue this log. It may be the last copy until then. */
  readonly isStranded?: true | undefined
  /** When the mirror last had no value whose deletion it could miss, in Unix milliseconds. */
  readonly sinceMs: number
  /** By partition: the offset at which the mirror began. */
  readonly starts?: readonly number[]
  /** By partition: the mirror has no record that the source has cancelled below this offset. */
  readonly cleaned?: Readonly<Record<number, number>>
  /** How long Kafka keeps tombstones since `changedMs`, and the shortest such time before. */
  readonly kept?: { readonly ms: number; readonly leastMs: number; readonly changedMs: number }
  /** Until this time, the mirror may skip records that the source has deleted. */
  readonly skipsUntilMs?: number
  readonly problem?: Problem | undefined
  readonly parting?: Parting | undefined
  /** By the id of the other cluster. */
  readonly shares?: Readonly<Record<string, Share>>
  /** Set while a fenced topic still takes the records that its intake has acknowledged. */
  readonly isDraining?: boolean
  /** The cluster that has last fenced or released the topic, and the revision of its link. */
  readonly fence?: { readonly clusterId: string; readonly revision: number }
}

/** The owner of all links, and the prefixes of the owners for a topic or a group. */
export const Owner = {
  links: 'links/all',
  role: 'links/role/',
  rewinds: REWINDS,
  group: 'links/group/',
} as const

/** The property below whose value brokers issue no more producer ids. */
export const PRODUCER_ID_FLOOR = 'producer-id-floor'

/** The name of the secret with a link's credentials. Secrets never reach a bucket. */
export const secretOf = (link: string): string => `link/${link}`

/** All links by name. */
export const linksOf = (image: ClusterImage): ReadonlyMap<string, Link> =>
  valuesOf(image, Owner.links)

/** The role of a topic, if it has ever had one. */
export const roleOf = (image: ClusterImage, topicId: string): Role | undefined =>
  valuesOf<Role>(image, Owner.role + topicId).get('role')

/** The settings of a group that a user has chosen in a link's target. No link changes them. */
export const ownGroupSettings = (image: ClusterImage, group: string): ConfigMap =>
  image.brokerConfigs(Owner.group + group)

/** The offset from which other clusters need a table's tombstones. Infinity unless it is shared. */
export const unsettledFrom = (image: ClusterImage, topicId: string, index: number): number =>
  Object.values(roleOf(image, topicId)?.shares ?? {})
    .filter(({ state }) => state !== 'ended')
    .reduce((least, { settled }) => Math.min(least, settled[index] ?? 0), Infinity)

/** The other clusters that may have written rows of a table, also if its shares have ended. */
export const sharersOf = (role: Role | undefined): string[] =>
  Object.entries(role?.shares ?? {}).flatMap(([id, { peers = [] }]) => [id, ...peers])

/** Takes the gap of a topic's last failover out of a lag that counts from `offset` on. */
export function withoutGap(
  role: Role | undefined,
  { partition, offset }: { readonly partition: number; readonly offset: number },
  lag: number,
): number {
  const { ends = [], nexts = [] } = role?.parting ?? {}
  const gap = (nexts[partition] ?? 0) - Math.max(ends[partition] ?? 0, offset)
  return gap > 0 && gap <= lag ? lag - gap : lag
}

/** Whether only a link appends to the topic. */
export const isCopy = (role: Role | undefined): boolean =>
  role?.state === 'mirror' || role?.state === 'frozen'

/** Returns why a topic refuses writes, or null. */
export function writeRefusal(image: ClusterImage, topicId: string): string | null {
  const role = roleOf(image, topicId)
  if (role === undefined || role.state === 'writable') return null
  return role.state === 'fenced'
    ? `The link ${role.link} has moved this topic to another cluster: write there`
    : `The topic is a read-only mirror of the link ${role.link}: write to its source`
}

/** Removes the role and the rewinds of a deleted topic. */
export const linkRemovalRecords = (image: ClusterImage, topicId: string): MetadataRecord[] =>
  [Owner.role + topicId, Owner.rewinds + topicId].flatMap((owner) =>
    Array.from(image.brokerConfigs(owner).keys(), (name) => valueRecord(owner, name, null)),
  )
