// The controller's periodic work. It completes interrupted failovers, runs the unclean elections
// that topics allow, moves replicas off absent and draining brokers, grows internal and restored
// topics, separates replicas that share a host or rack, returns leadership to preferred leaders,
// and finalizes features.
//
// A pass visits every partition. It is skipped while its inputs equal those of the last pass that
// found nothing to do. The state here is only a cache and timers, so a new controller needs none.
import type { ControllerPolicy, Decision } from '../decision.ts'
import { chunked, imageWith } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { valueRecord } from '../json-values.ts'
import { isEligible, Placer } from '../placement/placer.ts'
import type { MetadataRecord } from '../records.ts'
import { sameIds } from '../records.ts'
import { pinInternalTopics } from './configs.ts'
import { assignRecord, chosenPlan, grown, successorOf } from './moves/assignments.ts'
import { canPreferredLead, lacksQuorum, uncleanEpoch } from './elections.ts'
import { hasLiveLeader, leaderPicker, repairEpochs } from './epochs.ts'
import { finalizeFeatures } from './features.ts'
import { FOUNDERS, REGROWTH, regrowthOf } from './history.ts'
import { replicasWanted } from './internal-topics.ts'
import { Spreader } from './moves/spread.ts'

const uncleanElections = (image: ClusterImage, policy: ControllerPolicy): MetadataRecord[] => {
  const records: MetadataRecord[] = []
  const pickLeader = leaderPicker(image)
  image.state.topics.forEach((topic) => {
    if (!policy.replication(topic.configs).allowsUncleanElection) return
    topic.partitions.forEach((partition) => {
      if (!lacksQuorum(image, partition)) return
      const decided = uncleanEpoch(image, policy, { topic, partition }, pickLeader)
      if ('kind' in decided) records.push(decided)
    })
  })
  return records
}

/** Replaces each leaving replica for which a spare broker exists. */
const replaced = (
  placer: Placer,
  replicas: readonly number[],
  isLeaving: (id: number) => boolean,
): readonly number[] => {
  const kept = replicas.filter((id) => !isLeaving(id))
  const next = replicas.map((id) => {
    const spare = isLeaving(id) ? placer.spare(kept) : undefined
    if (spare !== undefined) kept.push(spare)
    return spare ?? id
  })
  placer.move(replicas, next)
  return next
}

const repairAssignments = (
  image: ClusterImage,
  policy: ControllerPolicy,
  absent: ReadonlySet<number>,
): MetadataRecord[] => {
  const cluster = policy.cluster()
  const records: MetadataRecord[] = []
  const isDraining = (id: number): boolean => image.broker(id)?.draining === true
  const isGone = (id: number): boolean => isDraining(id) || (absent.has(id) && !image.isLive(id))
  let placer: Placer | undefined
  image.forEachPartition((partition, topic) => {
    // A partition without a leader cannot be copied, so it waits for its absent replicas.
    const isLed = hasLiveLeader(image, partition)
    const isLeaving = isLed ? isGone : isDraining
    const restored = Number(regrowthOf(image).get(topic.id) ?? 0)
    const wanted = Math.max(restored, replicasWanted(image, topic, cluster))
    const size = Math.min(wanted, image.state.brokers.size)
    const isShort = isLed && partition.replicas.length < size
    const plan = { topic, partition, replicas: partition.replicas }
    if (isShort || plan.replicas.some(isLeaving)) {
      placer ??= new Placer(image, cluster.scatterWidth)
      plan.replicas = replaced(placer, plan.replicas, isLeaving)
      if (isShort) plan.replicas = grown(placer, plan.replicas, size)
    }
    const wantedLeader = successorOf(image, plan)
    if (wantedLeader === partition.wantedLeader && sameIds(plan.replicas, partition.replicas))
      return
    records.push(assignRecord(chosenPlan(image, plan), wantedLeader))
  })
  return records
}

/** Removes the entries of a restore that are fulfilled, or whose topic is gone. */
const endRegrowth = (image: ClusterImage): MetadataRecord[] =>
  [...regrowthOf(image)].flatMap(([name, value]) => {
    const { size } = image.state.brokers
    const partitions = [...(image.topicById(name)?.partitions.values() ?? [])]
    const counts = name === FOUNDERS ? [size] : partitions.map(({ copyset }) => copyset.length)
    // A broker may have been removed since all founders were there.
    const wanted = Math.min(Number(value), regrowthOf(image).has(FOUNDERS) ? Infinity : size)
    return counts.every((count) => count >= wanted) ? valueRecord(REGROWTH, name, null) : []
  })

const preferredElections = (image: ClusterImage, due: ReadonlySet<number>): MetadataRecord[] => {
  const records: MetadataRecord[] = []
  image.forEachPartition((partition, topic) => {
    const { replicas, leader, wantedLeader } = partition
    const preferred = replicas[0] ?? -1
    if (preferred === leader || wantedLeader !== -1 || !due.has(preferred)) return
    if (canPreferredLead(image, partition))
      records.push(assignRecord({ topic, partition, replicas }, preferred))
  })
  return records
}

/** The schedule on which an eligible broker process gets its leaderships back. */
interface LeaderCheck {
  readonly epoch: number
  sinceMs: number
  /** The topics at the last check. */
  topics: unknown
}

/** Decides the periodic changes of one controller term. */
export class Reconciler {
  readonly #policy: ControllerPolicy
  /** The inputs of the last pass that changed nothing. */
  #idleInputs: readonly unknown[] = []
  readonly #spreader = new Spreader()
  #checks = new Map<number, LeaderCheck>()

  constructor(policy: ControllerPolicy) {
    this.#policy = policy
  }

  /** `absent` lists the brokers that are due for replacement. `nowMs` is monotonic. */
  decide(image: ClusterImage, absent: ReadonlySet<number>, nowMs: number): Decision<null> {
    const repairs = this.#repair(image, absent)
    const due = this.#dueLeaders(image, nowMs)
    const elections = due.size === 0 ? [] : preferredElections(imageWith(image, repairs), due)
    const urgent = [...repairs, ...elections]
    const moves = this.#spreader.decide(imageWith(image, urgent), this.#policy.cluster(), nowMs)
    return { entries: chunked([...urgent, ...moves]), result: null }
  }

  #repair(image: ClusterImage, absent: ReadonlySet<number>): MetadataRecord[] {
    const policy = this.#policy
    const { topics, brokers, brokerConfigs } = image.state
    const inputs = [topics, brokers, brokerConfigs, [...absent].join()]
    if (inputs.every((input, at) => input === this.#idleInputs[at])) return []
    let records = policy.cluster().finalizesFeatures ? finalizeFeatures(image) : []
    let next = image
    for (const step of [pinInternalTopics, repairEpochs, uncleanElections, repairAssignments]) {
      const added = step(next, policy, absent)
      next = imageWith(next, added)
      records = records.concat(added)
    }
    records = records.concat(endRegrowth(image))
    if (records.length === 0) this.#idleInputs = inputs
    return records
  }

  /** The brokers that have just completed another check interval without being fenced. */
  #dueLeaders(image: ClusterImage, nowMs: number): ReadonlySet<number> {
    const { balancesLeaders, leaderCheckIntervalMs } = this.#policy.cluster()
    const due = new Set<number>()
    const before = this.#checks
    this.#checks = new Map()
    for (const { id, epoch } of balancesLeaders ? image.brokers().filter(isEligible) : []) {
      const known = before.get(id)
      const check = known?.epoch === epoch ? known : { epoch, sinceMs: nowMs, topics: null }
      this.#checks.set(id, check)
      if (nowMs - check.sinceMs < leaderCheckIntervalMs) continue
      if (check.topics !== image.state.topics) due.add(id)
      check.sinceMs = nowMs
      check.topics = image.state.topics
    }
    return due
  }
}
