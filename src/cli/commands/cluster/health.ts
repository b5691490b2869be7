// Judges the partitions of a survey: their state now, and their state if some brokers stopped. The
// functions are pure. A replica counts as in sync only if its broker responded, it is whole, and it
// keeps up with its leader. That is stricter than the ISR that Kafka clients see.
import { copysetSizeMin } from '../../../cluster/decide/epochs.ts'
import type { PartitionImage, TopicImage } from '../../../cluster/image.ts'
import { holdersOf } from '../../../cluster/image.ts'
import type { ReplicaReport } from '../../../wire/cluster-admin.ts'
import type { Survey } from '../../client/cluster.ts'
import { replicaKey } from '../../client/cluster.ts'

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
  /** Members of the copyset that are up, whole and caught up. */
  readonly inSync: readonly number[]
  /** Holders that are fenced or did not respond. */
  readonly down: readonly number[]
  /** Holders that are up and may lack records that they acknowledged. */
  readonly notWhole: readonly number[]
  /** Holders that are up and behind their leader. */
  readonly lagging: readonly number[]
  /** The fewest members with which writes continue. */
  readonly writersMin: number
  /** Undefined if the leader is down or has not opened the partition. */
  readonly report: ReplicaReport | undefined
}

function writersMinOf(survey: Survey, topic: TopicImage, partition: PartitionImage): number {
  const rules = survey.topics.get(topic.id)
  const { quorum, replicas } = partition
  if (rules === undefined || holdersOf(partition).length === 1) return quorum.write
  // A `strong` topic continues with a smaller copyset.
  const shrunk =
    rules.replicationMode === 'strong' ? copysetSizeMin(rules, replicas.length) : Infinity
  return Math.max(rules.minInsyncReplicas, Math.min(quorum.write, shrunk))
}

function stateOf(health: Omit<PartitionHealth, 'state'>): PartitionHealth['state'] {
  const { partition, down, inSync, report } = health
  const { leader, copyset, replicas, previousReplicas } = partition
  if (leader === -1 || down.includes(leader) || report?.stage === 'broken') return 'offline'
  // A partition with one replica is opened on first use.
  const stage = report?.stage ?? (holdersOf(partition).length === 1 ? 'open' : 'sealing')
  if (stage !== 'open' && stage !== 'starting') return 'sealing'
  const writers = copyset.filter((id) => !down.includes(id)).length
  if (stage === 'starting' || writers < Math.max(health.writersMin, partition.quorum.write))
    return 'read-only'
  if (inSync.length < Math.min(replicas.length, (previousReplicas ?? replicas).length))
    return 'under-replicated'
  return previousReplicas === null ? 'healthy' : 'moving'
}

function healthOf(survey: Survey, topic: TopicImage, partition: PartitionImage): PartitionHealth {
  const key = replicaKey(topic.id, partition.index)
  const { leader, copyset } = partition
  const holders = holdersOf(partition)
  const reportOf = (id: number): ReplicaReport | undefined => survey.reports.get(id)?.get(key)
  const report = reportOf(leader)
  const committed = (survey.earlier.get(leader)?.get(key) ?? report)?.highWatermark ?? 0
  const endOf = (id: number): number => report?.followers.find((one) => one.id === id)?.end ?? -1
  const up = holders.filter((id) => survey.reports.has(id))
  const notWhole = holders.length === 1 ? [] : up.filter((id) => reportOf(id)?.isWhole !== true)
  // Only a leader that streams to its followers knows their lag.
  const isStreaming = report?.stage === 'open' || report?.stage === 'starting'
  const behind = up.filter((id) => id !== leader && endOf(id) < committed)
  const health = {
    topic,
    partition,
    inSync: up.filter(
      (id) => copyset.includes(id) && !notWhole.includes(id) && !behind.includes(id),
    ),
    down: holders.filter((id) => !up.includes(id)),
    notWhole,
    lagging: isStreaming ? behind : [],
    writersMin: writersMinOf(survey, topic, partition),
    report,
  }
  return { ...health, state: stateOf(health) }
}

/** Judges every partition. The result is sorted by topic name and index. */
export function partitionHealth(survey: Survey): PartitionHealth[] {
  return survey.image.topicNames().flatMap((name) => {
    const topic = survey.image.topicByName(name)
    if (topic === undefined) return []
    return [...topic.partitions.values()]
      .sort((a, b) => a.index - b.index)
      .map((partition) => healthOf(survey, topic, partition))
  })
}

/** Describes the harm of stopping these brokers to one partition. Returns null if there is none. */
export function partitionRisk(health: PartitionHealth, stopping: readonly number[]): string | null {
  const { partition, down, notWhole, writersMin } = health
  const settled = partition.unsettled ?? partition
  const stays = (id: number): boolean => !stopping.includes(id)
  if (partition.copyset.every(stays) && settled.copyset.every(stays)) return null
  const writers = health.inSync.filter(stays).length
  if (writers === 0) return 'no complete copy remains'
  if (writers < writersMin)
    return `writes need ${writersMin} replicas in sync; ${writers} would remain`
  if (stays(partition.leader) && health.report?.stage === 'open') return null
  const sealers = settled.copyset.filter(
    (id) => stays(id) && !down.includes(id) && !notWhole.includes(id),
  ).length
  const { seal } = settled.quorum
  return sealers < seal ? `failover needs ${seal} whole replicas; ${sealers} would remain` : null
}

/** Describes the harm of stopping these brokers to the metadata quorum, or returns null. */
export function quorumRisk(
  { quorum, reports }: Survey,
  stopping: readonly number[],
): string | null {
  if (quorum === null) return 'the metadata quorum has no leader; start the stopped brokers'
  const needed = Math.floor(quorum.voters.length / 2) + 1
  const left = quorum.caughtUp.filter((id) => reports.has(id) && !stopping.includes(id)).length
  if (left >= needed) return null
  const voters = quorum.voters.join(', ')
  return `the metadata quorum needs ${needed} of the voters ${voters}; ${left} would remain`
}

/**
 * Estimates the probability that `failures` random brokers include a whole copyset (Cidon et al.,
 * 2013). `sizes` has one item per distinct copyset. The result is exact unless a copyset is smaller
 * than `failures`.
 */
export function lossProbability(
  sizes: readonly number[],
  { brokers, failures }: { readonly brokers: number; readonly failures: number },
): number {
  let smallerSurvive = 1
  let equalFail = 0
  for (const size of sizes.filter((one) => one <= failures)) {
    let chance = 1
    for (let i = 0; i < size; i++) chance *= (failures - i) / (brokers - i)
    if (size === failures) equalFail += chance
    else smallerSurvive *= 1 - chance
  }
  return Math.min(1, 1 - smallerSurvive * (1 - equalFail))
}
