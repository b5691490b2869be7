// Evens out replicas and preferred leaders, typically after brokers were added. A replica moves
// only if that separates failure domains or narrows a load difference of two or more. Load is the
// number of replicas, not their size. A partition that is moving, or has a replica on a fenced or
// draining broker, stays as it is.
import type { ControllerPolicy, Decision } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import { isEligible, Placer } from '../placement/placer.ts'
import type { Move, Planned } from './assignments.ts'
import { chosenPlan, decideMoves, withLightestLeader } from './assignments.ts'

/** Maximum passes over all partitions. Each pass moves at most one replica of a partition. */
const PASSES_MAX = 8

/** Returns better replicas for a partition, or null. */
type Step = (placer: Placer, replicas: readonly number[]) => readonly number[] | null

const moveReplica: Step = (placer, replicas) => {
  for (const from of replicas.toSorted((a, b) => placer.replicasOn(b) - placer.replicasOn(a))) {
    const kept = replicas.filter((id) => id !== from)
    const to = placer.lightest(kept)
    if (to === undefined || to === from) continue
    const narrows = placer.replicasOn(from) - placer.replicasOn(to) >= 2
    if (narrows || placer.overlapOf(to, kept) < placer.overlapOf(from, kept)) {
      return replicas.map((id) => (id === from ? to : id))
    }
  }
  return null
}

const moveLeader: Step = (placer, replicas) => {
  const next = withLightestLeader(placer, replicas)
  return placer.leadersOn(replicas[0] ?? -1) - placer.leadersOn(next[0] ?? -1) >= 2 ? next : null
}

/** Applies `step` to the plans until it finds no more moves. */
const improve = (placer: Placer, plans: readonly Planned[], step: Step): void => {
  // Many partitions have equal replicas. They get the same answer until a move changes the load.
  const unmovable = new Set<string>()
  const keys = plans.map(({ replicas }) => replicas.join())
  for (let pass = 0, hasMoved = true; hasMoved && pass < PASSES_MAX; pass++) {
    hasMoved = false
    for (const [at, plan] of plans.entries()) {
      const key = keys[at] ?? ''
      if (unmovable.has(key)) continue
      const next = step(placer, plan.replicas)
      if (next === null) {
        unmovable.add(key)
        continue
      }
      placer.move(plan.replicas, next)
      plan.replicas = next
      keys[at] = next.join()
      unmovable.clear()
      hasMoved = true
    }
  }
}

/** Plans the moves that balance the cluster, and starts them unless `validateOnly`. */
export const rebalance = (
  image: ClusterImage,
  policy: ControllerPolicy,
  validateOnly: boolean,
): Decision<readonly Move[]> => {
  const placer = new Placer(image, policy.cluster().scatterWidth)
  const plans: Planned[] = []
  image.forEachPartition((partition, topic) => {
    const { replicas, previousReplicas } = partition
    const isMovable =
      previousReplicas === null && replicas.every((id) => isEligible(image.broker(id)))
    if (isMovable) plans.push({ topic, partition, replicas })
  })
  // Interleave the topics, so that a new broker gets a share of each.
  const position = ({ topic, partition }: Planned): number =>
    partition.index / topic.partitions.size
  plans.sort((a, b) => position(a) - position(b))
  improve(placer, plans, moveReplica)
  improve(placer, plans, moveLeader)
  const { entries, result } = decideMoves(
    plans.map((plan) => chosenPlan(image, plan)),
    ({ replicas }) => replicas[0] ?? -1,
  )
  return { entries: validateOnly ? [] : entries, result }
}
