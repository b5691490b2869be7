// Compares the indexes of a partition's replicas for the scrubber. The leader makes each member
// inspect its index, asks all for their hash trees at one offset, and has the outvoted ones
// rebuilt. A member that finds damage rebuilds by itself. The leader has one vote like any member.
// Without another member, it compares its index with its log.
import { KafkaError, OperatingError, isDamage } from '../../../../base/errors.ts'
import { KiB } from '../../../../base/units.ts'
import { TARGET } from '../../../../broker/cluster-log/methods.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { IndexesCompared, ScrubPlan } from '../../../../broker/scrub/scrub.ts'
import type { PeerMethod } from '../../../../peer/calls.ts'
import { peerMethod } from '../../../../peer/methods.ts'
import type { Cancel } from '../../../../ports/clock.ts'
import type { Replica } from '../../../../replication/replica.ts'
import { outvotedLeaves } from '../../core/query/inspection.ts'
import type { Inspected, InspectionStep } from '../../ports/table-index.ts'
import type { TablesDeps } from '../context.ts'
import type { TableReplica } from '../replica.ts'
import type { TableReplicas } from '../replicas.ts'
import { isOutdated } from './outdated.ts'

/** One call walks about this much, in at most this many steps. */
const WALK = { bytes: 256 * KiB, stepsMax: 32 }
const CALL_MS = 15_000
/** How long a member may take to apply the compared offset. */
const REACH_MS = 5000
/** A member ends an inspection after this time without a call. */
const LEASE_MS = 600_000
/** A difference must show at this many offsets. A compaction during one can feign it. */
const ROUNDS = 2
const OUTVOTED = 'The index of the table differs from the other replicas'
const OUTDATED = 'The index of the table has rows that are older than its log'

interface Request extends Target, Omit<InspectionStep, 'action'> {
  readonly action: InspectionStep['action'] | 'rebuild'
}

interface Response extends Required<Inspected> {
  /** Why the member rebuilds its index, or empty. */
  readonly damage: string
}

const NOTHING: Response = { bytes: 0, isDone: false, offset: 0, leaves: [], damage: '' }

const INSPECT: PeerMethod<Request, Response> = peerMethod(
  ['InspectTableIndex', 132, 'forward'],
  [...TARGET, ['id', 'uint32'], ['action', 'string'], ['offset', 'int64']],
  [
    ['bytes', 'int32'],
    ['isDone', 'bool'],
    ['offset', 'int64'],
    ['leaves', '[]int32'],
    ['damage', 'string'],
  ],
)

/** Asks the members that still take part. One that fails or rebuilds drops out. */
type Ask = (
  action: Request['action'],
  to?: { readonly ids?: readonly number[]; readonly offset?: number },
) => Promise<(Response & { readonly broker: number })[]>

/** Both sides of the comparisons of one broker. */
export class Comparisons {
  readonly #deps: TablesDeps
  readonly #replicas: TableReplicas
  readonly #leases = new Map<number, Cancel>()

  constructor(deps: TablesDeps, replicas: TableReplicas) {
    this.#deps = deps
    this.#replicas = replicas
    deps.member.peers.handle(INSPECT, (request) => this.#serve(request))
  }

  close(): void {
    for (const cancel of this.#leases.values()) cancel()
    this.#leases.clear()
  }

  /** Compares a partition that this broker leads. Returns null if it belongs to no table. */
  async compare(
    { identity, placement }: Replica,
    { pace, signal }: Pick<ScrubPlan, 'pace' | 'signal'>,
  ): Promise<IndexesCompared | null> {
    if (this.#replicas.table(identity.topicId) === undefined) return null
    const random = this.#deps.ports.crypto.randomBytes(4)
    const id = random.reduce((value, byte) => value * 256 + byte, 0)
    const target = { id, topicId: identity.topicId, partition: identity.index }
    const members = new Set(placement.copyset)
    const { selfId } = this.#deps.member.peers
    const rebuilt: { broker: number; reason: string }[] = []
    const absent: number[] = []
    const ask: Ask = async (action, { ids = [...members], offset = 0 } = {}) => {
      const asking = ids.map(async (broker) => {
        const response = await this.#call(broker, { ...target, action, offset }, signal)
        if (response?.damage === '') return [{ ...response, broker }]
        members.delete(broker)
        if (response === null) absent.push(broker)
        else rebuilt.push({ broker, reason: response.damage })
        return []
      })
      return (await Promise.all(asking)).flat()
    }
    try {
      for (let walking = await ask('begin'); walking.length > 0;) {
        const steps = await ask('walk', { ids: walking.map(({ broker }) => broker) })
        await pace.spend(Math.max(0, ...steps.map(({ bytes }) => bytes)))
        walking = steps.filter(({ isDone }) => !isDone)
      }
      if (members.size > 1) await ask('rebuild', { ids: await outvoted(ask) })
      else if (members.has(selfId)) {
        const own = await this.#replicas.open(target)
        if (await isOutdated(this.#deps, own, target, pace))
          rebuilt.push({ broker: selfId, reason: this.#rebuild(own, OUTDATED).damage })
      }
      return { rebuilt, absent }
    } finally {
      const end = { ...target, action: 'end', offset: 0 } as const
      await Promise.all(Array.from(members, (broker) => this.#call(broker, end, signal)))
    }
  }

  /** Returns null if the member cannot take part. */
  async #call(broker: number, request: Request, signal: AbortSignal): Promise<Response | null> {
    const { peers } = this.#deps.member
    try {
      return await peers.call(INSPECT, broker, request, { timeoutMs: CALL_MS, signal })
    } catch (error) {
      if (error instanceof OperatingError || error instanceof KafkaError) return null
      throw error
    }
  }

  /** Runs on each member. */
  async #serve(request: Request): Promise<Response> {
    const { id, action, offset } = request
    const replica = await this.#replicas.open(request)
    const { applier } = replica
    const { log, view } = replica.replica
    this.#renew(replica, id, action !== 'end' && action !== 'rebuild')
    if (action === 'rebuild') return this.#rebuild(replica, OUTVOTED)
    const end = action === 'begin' ? view.offsets.highWatermark : offset
    const isReached = await applier.reach(end, this.#deps.ports.clock.monotonicMs() + REACH_MS)
    // Compaction may have removed a record before the offset in favour of one after it.
    if (!isReached || (action === 'leaves' && log.purgeOffset.cleanedTo > offset)) {
      throw new OperatingError('retry', 'The index of the table is behind its log')
    }
    const response = await applier.read(async (index): Promise<Response> => {
      let step: Inspected
      let [bytes, steps] = [0, 0]
      try {
        do {
          step = await index.inspect({ id, action, offset })
          bytes += step.bytes ?? 0
        } while (step.isDone === false && bytes < WALK.bytes && ++steps < WALK.stepsMax)
      } catch (error) {
        if (!isDamage(error)) throw error
        return { ...NOTHING, damage: error.message }
      }
      const marked = Math.max(step.offset ?? 0, view.offsets.highWatermark)
      return { ...NOTHING, ...step, bytes, offset: marked }
    })
    return response.damage === '' ? response : this.#rebuild(replica, response.damage)
  }

  #rebuild({ applier, table, partition }: TableReplica, reason: string): Response {
    const path = `the index of ${table.name}-${partition}`
    applier.rebuild(reason)
    this.#deps.partitions.store.damage.reportFile({ path, reason, isRepaired: true })
    return { ...NOTHING, damage: reason }
  }

  /** An inspection slows updates, so it must not outlive a leader that has died. */
  #renew({ applier }: TableReplica, id: number, continues: boolean): void {
    this.#leases.get(id)?.()
    this.#leases.delete(id)
    if (!continues) return
    const expire = (): void => {
      this.#leases.delete(id)
      applier
        .read((index) => index.inspect({ id, action: 'end', offset: 0 }))
        .catch(() => undefined)
    }
    this.#leases.set(id, this.#deps.ports.clock.after(LEASE_MS, expire))
  }
}

/** Returns the members that lack a majority for the same leaf in every round. */
async function outvoted(ask: Ask): Promise<number[]> {
  let suspects: Map<number, number[]> | null = null
  for (let round = 0; round < ROUNDS && suspects?.size !== 0; round++) {
    const marks = await ask('mark')
    const trees = await ask('leaves', { offset: Math.max(0, ...marks.map(({ offset }) => offset)) })
    const verdicts = outvotedLeaves(trees.map(({ leaves }) => leaves))
    const earlier: Map<number, number[]> | null = suspects
    suspects = new Map()
    for (const [at, { broker }] of trees.entries()) {
      const isLasting = (leaf: number): boolean =>
        earlier === null || earlier.get(broker)?.includes(leaf) === true
      const leaves = verdicts[at]?.filter(isLasting) ?? []
      if (leaves.length > 0) suspects.set(broker, leaves)
    }
  }
  return [...(suspects?.keys() ?? [])]
}
