// Decides the next step for a cluster, from the wanted and the observed state alone. The operator
// may therefore be killed at any time. Each concern proposes a step or a reason to wait. The first
// step wins, so one concern's wait never blocks another's repair.
//
//   grow     apply ─▶ undrain ─▶ rebalance ─▶ record
//   shrink   record ─▶ drain ─▶ apply with one pod less ─▶ delete-volume ─▶ remove
//   upgrade  hold-level ─▶ apply ─▶ restart each ─▶ raise-level, if asked
//   loss     delete-volume ─▶ restart
import { nextStep, type State } from '../../helm/stratalog/scripts/rollout-plan.ts'

/** The wishes of the resource, apart from the pods' template. */
export interface Wanted {
  readonly count: number
  readonly featureLevel?: number | undefined
}

/** One broker as Kubernetes sees it. */
export interface Member {
  readonly id: number
  /** Null if there is no pod. */
  readonly state: State | null
  /** The reason why the pod does not run, if Kubernetes gives one. */
  readonly trouble?: string | undefined
  /** Whether the pod has an old template, or its file system grows only at a restart. */
  readonly isOutdated: boolean
  readonly volume: 'none' | 'fine' | 'small' | 'growing' | 'awaited' | 'lost' | 'deleting'
}

/** One broker as the cluster sees it. */
export interface Registration {
  /** Whether it has registered from another address than that of the pod with its id. */
  readonly isForeign?: boolean
  readonly isFenced: boolean
  readonly isDraining: boolean
  readonly isVoter: boolean
  readonly replicas: number
  /** The maintenance check's objection to a stop, or null. */
  readonly stopRisk: string | null
  /** A partition that has no complete copy on a broker that `outlasts` this one, or null. */
  readonly soleCopy: string | null
}

/** The view of a cluster that has a controller. */
export interface Health {
  readonly brokers: ReadonlyMap<number, Registration>
  /** The most urgent reason why `cluster status` does not call it healthy. */
  readonly problem?: string | undefined
  readonly moves: number
  /** The topic with the most replicas. */
  readonly widest: { readonly name: string; readonly replicas: number }
  readonly level: number
  /** The highest level that all brokers support. */
  readonly levelMax: number
  /** Whether the brokers have been told not to raise the level by themselves. */
  readonly holdsLevel: boolean
}

/** The two values of the chart's objects that the operator decides. */
export interface Shape {
  readonly pods: number
  readonly allowsEvictions: boolean
}

/** All that the decision may know. */
export interface Observed {
  /** Null if there is no StatefulSet. */
  readonly shape: Shape | null
  /** Whether the objects match the resource at that shape. */
  readonly isApplied: boolean
  /** Whether the StatefulSet's controller has seen its latest change. */
  readonly isSeen: boolean
  /** Ascending. It has every id within the shape, and every other with a pod or a volume. */
  readonly members: readonly Member[]
  /** The view, or the reason why there is none. */
  readonly health: Health | string
  /** The count over which the data was last spread. The resource's status keeps it. */
  readonly spread: number | null
}

/** One action. Repeating it does no harm. */
export type Step =
  | { readonly do: 'apply'; readonly shape: Shape }
  | { readonly do: 'record' | 'rebalance'; readonly spread: number }
  | { readonly do: 'hold-level' | 'raise-level'; readonly level: number }
  | { readonly do: 'restart' | 'drain' | 'undrain' | 'remove'; readonly id: number }
  | { readonly do: 'delete-volume' | 'grow-volume'; readonly id: number }

/** A step, the reason to wait, or null if all is as wanted. */
export type Decision = Step | string | null

type Situation = Observed & Wanted & { readonly shape: Shape; readonly spread: number }
type Concern = (situation: Situation) => Decision

/** Whether the copies of `other` can replace those of `id`. A deleted claim goes with its pod. */
export function outlasts(
  members: readonly Pick<Member, 'id' | 'volume'>[],
  { id, other }: { readonly id: number; readonly other: number },
): boolean {
  const isDeleted = (at: number) => members.some((x) => x.id === at && x.volume === 'deleting')
  // Claims that are all deleted can still be replaced one at a time.
  return other !== id && (!isDeleted(other) || isDeleted(id))
}

const isIdle = ({ state }: Member): boolean => state === null || state === 'down'
const isEmptied = (broker: Registration): boolean =>
  broker.isDraining && broker.replicas === 0 && !broker.isVoter
const registrationOf = ({ health }: Observed, id: number): Registration | undefined =>
  typeof health === 'string' ? undefined : health.brokers.get(id)
const areAllReady = ({ members, shape }: Situation): boolean =>
  members.every(({ id, state }) => state === (id > shape.pods ? null : 'ready'))

/** The StatefulSet's controller is about to delete a pod beyond its count. */
const stateIn = ({ pods }: Shape, { id, state }: Member): State | null =>
  id > pods && state !== null ? 'stopping' : state

function whyNotStop(situation: Situation, id: number): string | null {
  const { health, members, shape } = situation
  if (typeof health === 'string') return health
  const other = members.find((one) => one.id !== id && stateIn(shape, one) === 'stopping')
  if (other !== undefined) return `broker ${other.id} is stopping`
  const risk = health.brokers.get(id)?.stopRisk ?? null
  return risk && `broker ${id} cannot stop: ${risk}`
}

function whyKeepVolume({ health }: Observed, id: number): string | null {
  if (typeof health === 'string') return health
  const partition = health.brokers.get(id)?.soleCopy
  if (partition) return `the volume of broker ${id} may hold the only complete copy of ${partition}`
  return null
}

/** Kubernetes keeps a deleted claim only for as long as its pod exists. */
const whyKeepPod = (observed: Observed, { id, volume, state }: Member): string | null =>
  volume === 'deleting' && state !== null ? whyKeepVolume(observed, id) : null

/** Kubernetes allows an eviction whenever all pods are ready, which the check may not. */
function whyNotEvict(situation: Situation): string | null {
  const risk = situation.members.map((member) => whyKeepPod(situation, member)).find(Boolean)
  if (risk) return risk
  if (typeof situation.health === 'string' || !areAllReady(situation)) return null
  return situation.members.map(({ id }) => whyNotStop(situation, id)).find(Boolean) ?? null
}

/** A new cluster first takes the level of its release. */
const holdLevel: Concern = ({ health }) =>
  typeof health !== 'string' && !health.holdsLevel && health.level > 0
    ? { do: 'hold-level', level: health.levelMax }
    : null

/** Also brings back a broker with data that `kubectl scale` has stopped. */
const applyObjects: Concern = (situation) => {
  const { shape, count, members, isApplied, health } = situation
  const needed = members.filter(({ id, volume }) => {
    if (volume === 'none') return false
    const broker = registrationOf(situation, id)
    if (typeof health === 'string') return shape.pods < count
    return broker !== undefined && !isEmptied(broker)
  })
  const pods = Math.max(count, shape.pods, ...needed.map(({ id }) => id))
  const allowsEvictions = whyNotEvict(situation) === null
  const isSame = isApplied && pods === shape.pods && allowsEvictions === shape.allowsEvictions
  return isSame ? null : { do: 'apply', shape: { pods, allowsEvictions } }
}

function replaceVolume(situation: Situation, member: Member): Decision {
  const { id, volume, state } = member
  if (volume === 'awaited')
    return `restore the volume of broker ${id}, or annotate its claim stratalog.io/replace=true`
  if (volume !== 'lost' && volume !== 'deleting') return null
  if (volume === 'deleting' && (state === null || state === 'stopping'))
    return `the volume of broker ${id} is being deleted`
  const objection =
    whyKeepVolume(situation, id) ?? (isIdle(member) ? null : whyNotStop(situation, id))
  if (objection !== null) return objection
  if (volume === 'deleting') return { do: 'restart', id }
  const other = situation.members.find((one) => one.volume === 'deleting' && !isIdle(one))
  return other && !isIdle(member) ? `broker ${other.id} goes first` : { do: 'delete-volume', id }
}

const replaceVolumes: Concern = (situation) =>
  firstOf(situation.members.map((member) => replaceVolume(situation, member)))

const shrink: Concern = (situation) => {
  const { count, shape, health, members, spread } = situation
  // The record comes first, so that a cancelled shrink knows which brokers to fill again.
  if (spread > count) return { do: 'record', spread: count }
  if (typeof health === 'string') return shape.pods > count ? health : null
  // `kubectl scale` can remove the pod of a broker that is between two volumes.
  const [next] =
    [...health.brokers].find(
      ([id, { isDraining, isFenced, isForeign }]) =>
        id > count && !isDraining && (id <= shape.pods || (isFenced && !isForeign)),
    ) ?? []
  if (shape.pods <= count && next === undefined) return null
  const { name, replicas } = health.widest
  if (replicas > count) return `${count} brokers cannot hold the ${replicas} replicas of ${name}`
  // All leave together, so no replica moves twice.
  if (next !== undefined) return { do: 'drain', id: next }
  const id = shape.pods
  const last = health.brokers.get(id)
  if (last && !isEmptied(last)) return `broker ${id} is handing over its replicas and its vote`
  const isRunning = members.some((one) => one.id === id && !isIdle(one))
  const objection = isRunning ? whyNotStop(situation, id) : null
  return objection ?? { do: 'apply', shape: { ...shape, pods: id - 1 } }
}

/** The volume goes before the registration, which is the proof that it holds nothing. */
const forget: Concern = ({ health, members, shape }) => {
  for (const [id, broker] of typeof health === 'string' ? [] : health.brokers) {
    if (id <= shape.pods || broker.isForeign || !isEmptied(broker)) continue
    const { state = null, volume = 'none' } = members.find((one) => one.id === id) ?? {}
    if (state !== null || !broker.isFenced || volume === 'deleting')
      return `broker ${id} is leaving`
    return volume === 'none' ? { do: 'remove', id } : { do: 'delete-volume', id }
  }
  return null
}

/** The order is that of the chart's rollout. */
const roll: Concern = (situation) => {
  const { members, shape, isSeen } = situation
  if (!isSeen) return 'Kubernetes has not seen the new StatefulSet yet'
  const brokers = members
    .filter(({ id, state }) => id <= shape.pods || state !== null)
    // The pod stays, and must not hold up the repair of the brokers that have the other copies.
    .filter((member) => whyKeepPod(situation, member) === null)
    .map((member) => ({
      id: member.id,
      name: `broker ${member.id}${member.trouble ? ` (${member.trouble})` : ''}`,
      state: stateIn(shape, member) ?? 'down',
      isOutdated: member.isOutdated && stateIn(shape, member) !== 'stopping',
      mayStop: whyNotStop(situation, member.id) === null,
      objection: whyNotStop(situation, member.id),
    }))
  const step = nextStep(brokers)
  if (step === null) return null
  if ('wait' in step) return step.wait
  const { id, state } = step.replace as (typeof brokers)[number]
  return (state === 'ready' ? whyNotEvict(situation) : null) ?? { do: 'restart', id }
}

const grow: Concern = (situation) => {
  const { health, count, spread, members, shape } = situation
  if (typeof health === 'string') return health
  const moving = health.moves > 0 ? 'partitions are moving' : null
  if (spread >= count) return moving
  for (const [id, { isDraining }] of health.brokers)
    if (id > spread && id <= count && isDraining) return { do: 'undrain', id }
  const hasJoined = ({ id }: Member): boolean =>
    id > count || health.brokers.get(id)?.isFenced === false
  if (shape.pods > count || !areAllReady(situation) || !members.every(hasJoined))
    return 'the new brokers are joining'
  return moving ?? { do: 'rebalance', spread: count }
}

const raiseLevel: Concern = (situation) => {
  const { health, featureLevel: level = 0, members, isSeen } = situation
  if (typeof health === 'string' || level <= health.level) return null
  if (!isSeen || !areAllReady(situation) || members.some(({ isOutdated }) => isOutdated))
    return 'the feature level waits for the last restart'
  if (level > health.levelMax) return `the brokers support only feature level ${health.levelMax}`
  return { do: 'raise-level', level }
}

const growVolumes: Concern = ({ members, count }) =>
  firstOf(
    members.map(({ id, volume }) => {
      if (id <= count && volume === 'small') return { do: 'grow-volume', id }
      return id <= count && volume === 'growing' ? `the volume of broker ${id} is growing` : null
    }),
  )

const firstOf = (decisions: readonly Decision[]): Decision =>
  decisions.find((one) => one !== null && typeof one !== 'string') ??
  decisions.find(Boolean) ??
  null

/** A storage class may refuse to grow for ever, so that comes last. */
const CONCERNS = [
  holdLevel,
  applyObjects,
  replaceVolumes,
  shrink,
  forget,
  roll,
  grow,
  raiseLevel,
  growVolumes,
]

/** The highest broker that has been given data. The count of pods may include empty ones. */
function lastInUse({ brokers }: Health): number | null {
  const used = [...brokers].filter(([, x]) => !x.isForeign && (x.replicas > 0 || x.isDraining))
  return used.length === 0 ? null : Math.max(...used.map(([id]) => id))
}

/** Returns what to do now. */
export function decide(wanted: Wanted, observed: Observed): Decision {
  const { shape, members, spread, health } = observed
  if (shape === null) {
    // Volumes outlive their resource, and each may hold records.
    const pods = Math.max(wanted.count, ...members.map(({ id }) => id))
    // Running pods stay protected until the next pass has judged them.
    const allowsEvictions = members.length === 0
    return { do: 'apply', shape: { pods, allowsEvictions } }
  }
  if (spread === null && typeof health !== 'string')
    return { do: 'record', spread: lastInUse(health) ?? shape.pods }
  // Only the brokers can tell an unknown spread, and no concern acts on it until they answer.
  const situation = { ...wanted, ...observed, shape, spread: spread ?? 0 }
  return firstOf(CONCERNS.map((concern) => concern(situation)))
}
