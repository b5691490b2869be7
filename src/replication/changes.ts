// Decides which new epoch a leader asks for once it has the partition's log. Only the leader knows
// which replicas have caught up. The controller checks the request and computes the write quorum.
import type { Change, Placement } from './host.ts'

/** The leader's observations. */
export interface Observation {
  /** The live replicas that have caught up, including the leader. */
  readonly caughtUp: readonly number[]
  /** Members that have held back the high watermark for a long time. */
  readonly stalling: readonly number[]
  /** The replicas with a damaged segment. They lead only if no other can. */
  readonly damaged?: readonly number[]
  /** Whether a replica should not lead, because its disk is full or it is stopping. */
  isUnfit(id: number): boolean
}

/** Returns the change that brings the partition closer to its wanted state, or null. */
export function planChange(placement: Placement, seen: Observation): Change | null {
  const copyset = nextCopyset(placement, seen)
  const leader = nextLeader(placement, copyset, seen)
  if (leader === undefined) return null
  return isCopyset(placement, copyset) && leader === placement.leader ? null : { copyset, leader }
}

function nextCopyset(placement: Placement, seen: Observation): readonly number[] {
  const { copyset, replicas, write } = placement
  // A replacement comes first, because the topic's settings may forbid a smaller copyset.
  const wanted = withLearners(placement, seen)
  if (!isCopyset(placement, wanted)) return wanted
  // With W = N, one slow member blocks all writes. It rejoins as a learner.
  const rest = copyset.filter((id) => !seen.stalling.includes(id))
  const shrinks = write === copyset.length && rest.length < write
  return shrinks && rest.length * 2 > replicas.length ? rest : wanted
}

/** Whether `members` are the current copyset, in any order. */
export const isCopyset = ({ copyset }: Placement, members: readonly number[]): boolean =>
  members.length === copyset.length && members.every((id) => copyset.includes(id))

/** The copyset with the learners that are ready, and without the members that they replace. */
function withLearners(placement: Placement, { caughtUp, isUnfit }: Observation): readonly number[] {
  const { copyset, replicas, learners, live } = placement
  const ready = learners.filter((id) => caughtUp.includes(id) && !isUnfit(id))
  const wanted = replicas.filter((id) => copyset.includes(id) || ready.includes(id))
  const hasMajority = wanted.filter((id) => caughtUp.includes(id)).length * 2 > wanted.length
  if (!hasMajority) return copyset
  // A member leaves only after its replacement has the log.
  if (copyset.some((id) => !replicas.includes(id)))
    return wanted.length === replicas.length ? wanted : copyset
  // Learners join together. An even copyset on the way would tolerate no additional failure.
  const isAwaited = (id: number): boolean =>
    live.includes(id) && !isUnfit(id) && !ready.includes(id)
  return learners.some(isAwaited) ? copyset : wanted
}

/** The candidate after `id`, or `id` if there is no other. Repeated steps reach each candidate. */
export const successorOf = (id: number, candidates: readonly number[]): number =>
  candidates[(candidates.indexOf(id) + 1) % candidates.length] ?? id

function nextLeader(
  { leader, wantedLeader, bucketless = [] }: Placement,
  copyset: readonly number[],
  seen: Observation,
): number | undefined {
  const able = copyset.filter((id) => seen.caughtUp.includes(id) && !seen.isUnfit(id))
  const reaching = able.filter((id) => !bucketless.includes(id))
  const fit = reaching.length > 0 ? reaching : able
  const intact = fit.filter((id) => seen.damaged?.includes(id) !== true)
  if (intact.includes(wantedLeader)) return wantedLeader
  if (intact.length > 0) return intact.includes(leader) ? leader : intact[0]
  if (fit.includes(leader)) return leader
  return fit[0] ?? (copyset.includes(leader) ? leader : undefined)
}
