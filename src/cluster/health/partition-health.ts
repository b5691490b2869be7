// Judges the partitions of a survey: their state now, and their state if some brokers stopped. The
// functions are pure. A replica counts as in sync only if its broker responded and has disk space,
// and it is whole, undamaged and keeps up with its leader. That is stricter than Kafka's ISR.
import { copysetSizeMin } from '../decide/epochs.ts'
import type { PartitionImage, TopicImage } from '../image.ts'
import { holdersOf } from '../image.ts'
import type { ReplicaCondition, Survey } from './survey.ts'
import { replicaKey } from './survey.ts'

/** Partition states, best first. The last three reject or delay acks=all writes. */
export const STATES = [
  'healthy',
  'moving',
  'under-replicated',
  'read-only',
  'sealing',
  'offline',
] as const

/** The observed condition of one partition. */
export interface PartitionHealth {
  readonly topic: TopicImage
  readonly partition: PartitionImage
  readonly state: (typeof STATES)[number]
  /** Members of the copyset that are up, whole, undamaged and caught up. */
  readonly copies: readonly number[]
  /** The copies whose disks can take more records. */
  readonly inSync: readonly number[]
  /** Holders that are fenced or did not respond. */
  readonly down: readonly number[]
  /** Holders that are up and may lack records that they acknowledged. */
  readonly notWhole: readonly number[]
  /** Holders that are up and behind their leader. */
  readonly lagging: readonly number[]
  /** Holders with a damaged segment, and those of them whose repair has found no source. */
  readonly damaged: readonly number[]
  readonly unrepairable: readonly number[]
  /** Holders whose disks are full. */
  readonly full: readonly number[]
  /** The members that are at fault, if the partition has several. A move's targets do not count. */
  readonly awaited: readonly number[]
  /** The fewest members with which writes continue. */
  readonly writersMin: number
  /** Undefined if the leader is down or has not opened the partition. */
  readonly report: ReplicaCondition | undefined
}

const NONE: readonly number[] = []

function writersMinOf(survey: Survey, topic: TopicImage, partition: PartitionImage): number {
  const rules = survey.topics.get(topic.id)
  const { quorum, replicas } = partition
  if (rules === undefined || holdersOf(partition).length === 1) return quorum.write
  // A `strong` topic continues with a smaller copyset.
  const shrunk =
    rules.replicationMode === 'strong' ? copysetSizeMin(rules, replicas.length) : Infinity
  return Math.max(rules.minInsyncReplicas, Math.min(quorum.write, shrunk))
}

type Observed = Omit<PartitionHealth, 'state' | 'awaited'>

function stateOf(health: Observed): PartitionHealth['state'] {
  const { partition, down, full, inSync, damaged, report } = health
  const { leader, copyset, replicas, previousReplicas } = partition
  if (leader === -1 || down.includes(leader) || report?.stage === 'broken') return 'offline'
  // A partition with one replica is opened on first use.
  const stage = report?.stage ?? (holdersOf(partition).length === 1 ? 'open' : 'sealing')
  if (stage !== 'open' && stage !== 'starting') return 'sealing'
  const writers = copyset.filter((id) => !down.includes(id) && !full.includes(id)).length
  const writersMin = Math.max(health.writersMin, partition.quorum.write)
  if (stage === 'starting' || writers < writersMin || full.includes(leader)) return 'read-only'
  const wanted = Math.min(replicas.length, (previousReplicas ?? replicas).length)
  if (inSync.length < wanted || damaged.length > 0) return 'under-replicated'
  return previousReplicas === null ? 'healthy' : 'moving'
}

function awaitedOf(health: Observed): readonly number[] {
  const { partition, report, down, notWhole, lagging, damaged, full } = health
  const { leader, copyset, replicas, previousReplicas } = partition
  const learners = replicas.filter(
    (id) => !copyset.includes(id) && (previousReplicas?.includes(id) ?? true),
  )
  if (copyset.length + learners.length === 1) return NONE
  const faults = [down, notWhole, lagging, damaged, full]
  const isAtFault = (id: number): boolean =>
    leader === -1 ||
    (id === leader && report?.stage !== 'open') ||
    faults.some((ids) => ids.includes(id))
  return learners.concat(copyset.filter(isAtFault))
}

/** The damaged replicas by `replicaKey`. */
type DamageIndex = ReadonlyMap<string, readonly { id: number; isUnrepairable: boolean }[]>

/**
 * Judges a partition at rest whose replicas are all sound, or returns null. A broker judges every
 * partition on its event loop, so this common case allocates little.
 */
function soundHealthOf(
  survey: Survey,
  key: string,
  topic: TopicImage,
  partition: PartitionImage,
): PartitionHealth | null {
  const { replicas, copyset, leader, previousReplicas, quorum } = partition
  if (previousReplicas !== null || holdersOf(partition) !== replicas) return null
  let report: ReplicaCondition | undefined
  for (const id of copyset) {
    const broker = survey.reports.get(id)
    const replica = broker?.replica(key)
    if (broker?.disk.isFull !== false || replica?.isWhole !== true) return null
    if (id === leader) report = replica
  }
  const writersMin = writersMinOf(survey, topic, partition)
  if (report?.stage !== 'open' || report.lagging.length > 0) return null
  if (copyset.length < Math.max(writersMin, quorum.write)) return null
  return {
    topic,
    partition,
    copies: replicas,
    inSync: replicas,
    down: NONE,
    notWhole: NONE,
    lagging: NONE,
    damaged: NONE,
    unrepairable: NONE,
    full: NONE,
    writersMin,
    report,
    state: 'healthy',
    awaited: NONE,
  }
}

function healthOf(
  survey: Survey,
  damageIndex: DamageIndex,
  topic: TopicImage,
  partition: PartitionImage,
): PartitionHealth {
  const key = replicaKey(topic.id, partition.index)
  const isDamaged = damageIndex.size > 0 && damageIndex.has(key)
  const sound = isDamaged ? null : soundHealthOf(survey, key, topic, partition)
  if (sound !== null) return sound
  const { leader, copyset } = partition
  const holders = holdersOf(partition)
  const reportOf = (id: number): ReplicaCondition | undefined =>
    survey.reports.get(id)?.replica(key)
  const report = reportOf(leader)
  const up = holders.filter((id) => survey.reports.has(id))
  const notWhole = holders.length === 1 ? NONE : up.filter((id) => reportOf(id)?.isWhole !== true)
  // Only a leader that streams to its followers knows their lag.
  const isStreaming = report?.stage === 'open' || report?.stage === 'starting'
  const behind = up.filter((id) => id !== leader && (!isStreaming || report.lagging.includes(id)))
  const damage = damageIndex.get(key)?.filter(({ id }) => up.includes(id))
  const damaged = damage?.map(({ id }) => id) ?? NONE
  const full = up.filter((id) => survey.reports.get(id)?.disk.isFull)
  const copies = up.filter(
    (id) =>
      copyset.includes(id) &&
      !notWhole.includes(id) &&
      !behind.includes(id) &&
      !damaged.includes(id),
  )
  const health = {
    topic,
    partition,
    copies,
    inSync: full.length === 0 ? copies : copies.filter((id) => !full.includes(id)),
    down: up.length === holders.length ? NONE : holders.filter((id) => !up.includes(id)),
    notWhole,
    lagging: isStreaming ? behind : NONE,
    damaged,
    unrepairable: damage?.filter((one) => one.isUnrepairable).map(({ id }) => id) ?? NONE,
    full,
    writersMin: writersMinOf(survey, topic, partition),
    report,
  }
  return Object.assign(health, { state: stateOf(health), awaited: awaitedOf(health) })
}

/** Judges every partition. The result is sorted by topic name and index. */
export function partitionHealth(survey: Survey): PartitionHealth[] {
  const damage = Map.groupBy(
    [...survey.reports].flatMap(([id, { disk }]) => disk.damaged.map((one) => ({ ...one, id }))),
    ({ topicId, index }) => replicaKey(topicId, index),
  )
  return survey.image.topicNames().flatMap((name) => {
    const topic = survey.image.topicByName(name)
    if (topic === undefined) return []
    return [...topic.partitions.values()]
      .sort((a, b) => a.index - b.index)
      .map((partition) => healthOf(survey, damage, topic, partition))
  })
}

/** Describes the harm of stopping these brokers to one partition. Returns null if there is none. */
export function partitionRisk(health: PartitionHealth, stopping: readonly number[]): string | null {
  const { partition, down, notWhole, damaged, writersMin } = health
  const settled = partition.unsettled ?? partition
  const stays = (id: number): boolean => !stopping.includes(id)
  if (partition.copyset.every(stays) && settled.copyset.every(stays)) return null
  if (!health.copies.some(stays)) return 'no complete copy remains'
  const writers = health.inSync.filter(stays).length
  if (writers < writersMin)
    return `writes need ${writersMin} replicas in sync; ${writers} would remain`
  if (stays(partition.leader) && health.report?.stage === 'open') return null
  const sealers = settled.copyset.filter(
    (id) => stays(id) && !down.includes(id) && !notWhole.includes(id) && !damaged.includes(id),
  ).length
  const { seal } = settled.quorum
  return sealers < seal ? `failover needs ${seal} whole replicas; ${sealers} would remain` : null
}
