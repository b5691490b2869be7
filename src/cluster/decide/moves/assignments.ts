// Controller decisions that change the replicas of partitions (KIP-455). They only record the
// wanted replicas. The partition's leader copies its log to the new ones and then asks for an epoch
// with the new copyset. The old replicas keep their data until that epoch is settled.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { ControllerPolicy, Decision, Outcome } from '../../decision.ts'
import { OK, chunked, errorOutcome } from '../../decision.ts'
import type { ClusterImage } from '../../image.ts'
import { sameMembers } from '../../image.ts'
import { leastBy } from '../../placement/copysets.ts'
import { isEligible, Placer } from '../../placement/placer.ts'
import type { MetadataRecord } from '../../records.ts'
import { sameIds } from '../../records.ts'
import { TRANSACTIONS_TOPIC } from '../../topic-name.ts'
import { replicasWanted } from '../internal-topics.ts'
import type { Located } from '../epochs.ts'
import { movableOf } from './movable.ts'
import { validateAssignment } from '../topics.ts'

/** A partition by topic name and index. */
export interface PartitionName {
  readonly topic: string
  readonly index: number
}

/** The new replicas of a partition. Null cancels the reassignment in progress. */
export interface Reassignment extends PartitionName {
  readonly replicas: readonly number[] | null
}

/** A change of one partition's wanted replicas. */
export interface Move extends PartitionName {
  readonly from: readonly number[]
  readonly to: readonly number[]
}

/** A partition with the replicas that a decision has chosen for it. */
export interface Planned extends Located {
  replicas: readonly number[]
  /** Defaults to the movable replicas of the partition that remain. */
  readonly movable?: readonly number[] | undefined
}

/** A plan whose new replicas the controller has chosen, and not an operator. */
export const chosenPlan = (image: ClusterImage, plan: Planned): Planned => ({
  ...plan,
  movable: movableOf(image, plan.replicas, plan.partition),
})

/**
 * Decides each named partition on its own. `decide` returns the record to commit, or an outcome if
 * nothing changes. A repeated partition gets its first outcome again.
 */
export const decideEach = <Item extends PartitionName>(
  image: ClusterImage,
  items: readonly Item[],
  decide: (located: Located, item: Item) => MetadataRecord | Outcome,
): Decision<readonly Outcome[]> => {
  const records: MetadataRecord[] = []
  const outcomes = new Map<Located['partition'], Outcome>()
  const result = items.map((item) => {
    const topic = image.topicByName(item.topic)
    const partition = topic?.partitions.get(item.index)
    if (topic === undefined || partition === undefined) {
      const text = `There is no partition ${item.topic}-${item.index}.`
      return errorOutcome(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, text)
    }
    const decided = outcomes.get(partition) ?? decide({ topic, partition }, item)
    if ('kind' in decided) records.push(decided)
    const outcome = 'kind' in decided ? OK : decided
    outcomes.set(partition, outcome)
    return outcome
  })
  return { entries: chunked(records), result }
}

/**
 * The broker that should take over, or -1. A pending handover stands while its target is eligible.
 * Otherwise only a leader that is draining or loses its replica hands over.
 */
export const successorOf = (image: ClusterImage, { partition, replicas }: Planned): number => {
  const stays = (id: number): boolean => replicas.includes(id) && isEligible(image.broker(id))
  const { leader, wantedLeader, copyset } = partition
  if (stays(wantedLeader)) return wantedLeader
  if (leader === -1 || stays(leader)) return -1
  // Members can take over at once. The index spreads a topic's partitions over them.
  const members = copyset.filter(stays)
  if (members.length > 0) return members[partition.index % members.length] ?? -1
  if (replicas.includes(leader)) return replicas.find(stays) ?? -1
  return replicas.find(stays) ?? replicas.find((id) => image.isLive(id)) ?? -1
}

/** Builds the record that assigns the planned replicas. */
export const assignRecord = (
  { topic, partition, replicas, movable = partition.movable }: Planned,
  wantedLeader: number,
): MetadataRecord => {
  const previous = partition.previousReplicas ?? partition.replicas
  const previousReplicas = sameMembers(previous, replicas) ? null : previous
  const kept = movable?.filter((id) => replicas.includes(id)) ?? []
  return {
    kind: 'assign',
    topicId: topic.id,
    index: partition.index,
    replicas,
    previousReplicas,
    wantedLeader,
    ...(kept.length > 0 && { movable: kept }),
  }
}

/** Commits the plans that change something and returns them as moves. */
export const decideMoves = (
  plans: readonly Planned[],
  wantedLeaderOf: (plan: Planned) => number,
): Decision<readonly Move[]> => {
  const changed = plans.filter(({ partition, replicas }) => !sameIds(partition.replicas, replicas))
  return {
    entries: chunked(changed.map((plan) => assignRecord(plan, wantedLeaderOf(plan)))),
    result: changed.map(({ topic, partition, replicas }) => ({
      topic: topic.name,
      index: partition.index,
      from: partition.replicas,
      to: replicas,
    })),
  }
}

/** Starts, redirects or cancels reassignments. Returns one outcome per item, in order. */
export const reassign = (
  image: ClusterImage,
  policy: ControllerPolicy,
  items: readonly Reassignment[],
  allowsFactorChange: boolean,
): Decision<readonly Outcome[]> =>
  decideEach(image, items, ({ topic, partition }, item) => {
    const replicas = item.replicas ?? partition.previousReplicas
    if (replicas === null) {
      return errorOutcome(
        ErrorCode.NO_REASSIGNMENT_IN_PROGRESS,
        'The partition is not being moved.',
      )
    }
    const fault = validateAssignment(image, replicas)
    if (fault !== null) return errorOutcome(ErrorCode.INVALID_REPLICA_ASSIGNMENT, fault)
    // The controller never improves on an operator's list, even if it repeats the current one.
    if (sameIds(replicas, partition.replicas)) {
      if (partition.movable === undefined) return OK
      return assignRecord({ topic, partition, replicas, movable: [] }, partition.wantedLeader)
    }
    if (replicas.length !== partition.replicas.length) {
      const conflict =
        allowsFactorChange || item.replicas === null
          ? policy.validateTopicConfig(topic.configs, replicas.length, topic.configs)
          : `The replication factor changes from ${partition.replicas.length} to ${replicas.length}`
      if (conflict !== null) return errorOutcome(ErrorCode.INVALID_REPLICATION_FACTOR, conflict)
    }
    // A handover that the previous assignment asked for no longer applies.
    const plan = { topic, partition: { ...partition, wantedLeader: -1 }, replicas, movable: [] }
    return assignRecord(plan, successorOf(image, plan))
  })

/** Adds spare brokers to `replicas` until there are `size`, or until no spare is left. */
export const grown = (
  placer: Placer,
  replicas: readonly number[],
  size: number,
): readonly number[] => {
  const next = [...replicas]
  while (next.length < size) {
    const spare = placer.spare(next)
    if (spare === undefined) break
    next.push(spare)
  }
  // Without this, a topic that grows from one broker would keep all its leaders there.
  placer.move(replicas, [])
  const balanced = next.length === replicas.length ? next : withLightestLeader(placer, next)
  placer.move([], balanced)
  return balanced
}

/** Moves the eligible replica with the fewest preferred leaderships to the front. */
const withLightestLeader = (placer: Placer, replicas: readonly number[]): readonly number[] => {
  const eligible = replicas.filter((id) => isEligible(placer.image.broker(id)))
  const first = leastBy(eligible, (id) => placer.leadersOn(id))
  return first === undefined ? replicas : [first, ...replicas.filter((id) => id !== first)]
}

/** Drops unavailable replicas first, then learners, then crowded and heavily loaded followers. */
const shrunk = (placer: Placer, { partition }: Located, size: number): readonly number[] => {
  let next = partition.replicas
  const worth = (id: number): number =>
    (isEligible(placer.image.broker(id)) ? 2 : 0) + Number(partition.copyset.includes(id))
  while (next.length > size) {
    const [dropped] = next.toSorted(
      (a, b) =>
        worth(a) - worth(b) ||
        placer.overlapOf(b, next) - placer.overlapOf(a, next) ||
        Number(a === next[0]) - Number(b === next[0]) ||
        placer.replicasOn(b) - placer.replicasOn(a),
    )
    next = next.filter((id) => id !== dropped)
  }
  placer.move(partition.replicas, next)
  return next
}

/** Gives every partition of a topic `factor` replicas. Throws KafkaError if that is impossible. */
export const setReplicationFactor = (
  image: ClusterImage,
  policy: ControllerPolicy,
  name: string,
  factor: number,
): Decision<readonly Move[]> => {
  const topic = image.topicByName(name)
  if (topic === undefined)
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `There is no topic ${name}`)
  const invalid = (reason: string): KafkaError =>
    new KafkaError(
      ErrorCode.INVALID_REPLICATION_FACTOR,
      `Cannot give ${name} ${factor} replica(s): ${reason}`,
    )
  if (factor < 1) throw invalid('use 1 or more')
  const conflict = policy.validateTopicConfig(topic.configs, factor, topic.configs)
  if (conflict !== null) throw invalid(conflict)
  const { scatterWidth } = policy.cluster()
  const eligible = image.brokers().filter(isEligible).length
  if (factor < Math.min(replicasWanted(image, topic, policy.cluster()), eligible)) {
    const prefix = name === TRANSACTIONS_TOPIC ? 'transaction.state.log' : 'offsets.topic'
    throw invalid(`the controller would add them again; lower ${prefix}.replication.factor`)
  }
  const placer = new Placer(image, scatterWidth)
  const plans = [...topic.partitions.values()].map((partition) => {
    const replicas = grown(placer, shrunk(placer, { topic, partition }, factor), factor)
    if (replicas.length < factor)
      throw invalid(`only ${eligible} broker(s) are live and not draining; add brokers first`)
    return chosenPlan(image, { topic, partition, replicas })
  })
  return decideMoves(plans, (plan) => successorOf(image, plan))
}
