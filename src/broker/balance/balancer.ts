// Balances the cluster from this broker. It asks every live broker for the size and traffic of its
// replicas, plans, and has the controller start the moves. It also responds to the other brokers.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { inSlices } from '../../base/slices.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { Move } from '../../cluster/decide/moves/assignments.ts'
import { decidePlan } from '../../cluster/decide/moves/rebalance.ts'
import { imageWith } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { BalanceRules } from '../../cluster/placement/balance.ts'
import { BalancePlanner } from '../../cluster/placement/balance.ts'
import type { LoadReport, ReplicaLoad } from '../../cluster/placement/load.ts'
import { brokerLoads, NO_LOAD, scaleOf } from '../../cluster/placement/load.ts'
import { isEligible } from '../../cluster/placement/placer.ts'
import type { Remainder } from '../../cluster/placement/remainder.ts'
import type { Settings } from '../../config/settings.ts'
import { failureOf, type PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Disk } from '../../ports/disk.ts'
import { statusOf } from '../../replication/status.ts'
import type { BalancePreview, Load } from '../../wire/cluster-admin.ts'
import type { Field } from '../../wire/schema.ts'
import type { Partitions } from '../partitions/partitions.ts'

const REPORT_MS_MAX = 5000

const REPLICA_LOAD: readonly Field[] = [
  ['topicId', 'uuid'],
  ['index', 'int32'],
  ['isLeader', 'bool'],
  ['localBytes', 'int64'],
  ['unarchivedBytes', 'int64'],
  ['produceRate', 'int64'],
  ['fetchRate', 'int64'],
]

const LOAD_REPORT: PeerMethod<object, LoadReport> = peerMethod(
  ['LoadReport', 42, 'calls'],
  [],
  [
    ['freeBytes', 'int64'],
    ['replicas', '[]struct', { fields: REPLICA_LOAD }],
  ],
)

/** Dependencies of a Balancer. */
export interface BalancerDeps {
  readonly member: ClusterMember
  readonly partitions: Partitions
  readonly settings: Settings
  readonly clock: Clock
  readonly disk: Pick<Disk, 'freeBytes'>
}

/** The load of a cluster at one moment. */
export interface Measurement {
  readonly image: ClusterImage
  readonly reports: ReadonlyMap<number, LoadReport>
  /** The brokers of an older release, which report no load. */
  readonly unmeasured: readonly number[]
}

/** The rules that differ between an operator's plan and an automatic one. */
export type PlanLimits = Omit<BalanceRules, 'tolerance' | 'ignoredBytes'>

const UNLIMITED: PlanLimits = {
  countTolerance: 0,
  copiesMax: Infinity,
  handoversMax: Infinity,
  isPinned: () => false,
}

function previewOf(
  { image, reports, unmeasured }: Measurement,
  moves: readonly Move[],
  reasons: readonly string[] = [],
): BalancePreview {
  const scale = scaleOf(reports)
  let copyBytes = 0
  const plan = moves.flatMap(({ topic: name, index, from, to }) => {
    const topic = image.topicByName(name)
    const partition = topic?.partitions.get(index)
    if (topic === undefined || partition === undefined) return []
    copyBytes += scale(partition, topic).copyBytes * to.filter((id) => !from.includes(id)).length
    return { topic, partition, replicas: to }
  })
  const after = brokerLoads(imageWith(image, decidePlan(image, plan).entries.flat()), scale)
  const rounded = (load: Load): Load => ({ ...load, traffic: Math.round(load.traffic) })
  const brokers = Array.from(brokerLoads(image, scale), ([id, before]) => ({
    id,
    before: rounded(before),
    after: rounded(after.get(id) ?? NO_LOAD),
  }))
  return { brokers, copyBytes, unmeasured, reasons }
}

/** Measures load and plans moves. */
export class Balancer {
  readonly #deps: BalancerDeps

  constructor(deps: BalancerDeps) {
    this.#deps = deps
  }

  start(): void {
    this.#deps.member.peers.handle(LOAD_REPORT, () => this.#report())
  }

  /** Serves `cluster rebalance`. It starts the moves unless `validateOnly`. Throws KafkaError. */
  async rebalance(
    validateOnly: boolean,
    controller: ControllerApi = this.#deps.member.controller,
  ): Promise<{ readonly moves: readonly Move[]; readonly preview: BalancePreview }> {
    const { settings } = this.#deps
    const measured = await this.measure()
    if (measured.unmeasured.length > 0) {
      // The controller may be an older broker too, and every release has this call.
      const moves = await controller.rebalance(validateOnly, settings.broker.balanceExcluded)
      return { moves, preview: previewOf({ ...measured, reports: new Map() }, moves) }
    }
    const { planned, reasons } = await this.plan(measured, UNLIMITED)
    const moves = validateOnly ? planned : await controller.startMoves(planned, false)
    return { moves, preview: previewOf(measured, moves, reasons) }
  }

  /** Throws REQUEST_TIMED_OUT if a broker in service is silent, because it would look idle. */
  async measure(): Promise<Measurement> {
    const { member } = this.#deps
    const image = member.image()
    const ids = image.liveBrokers().map(({ id }) => id)
    const limits = { timeoutMs: REPORT_MS_MAX }
    const { responses: reports, errors } = await member.peers.callAll(LOAD_REPORT, ids, {}, limits)
    const unmeasured: number[] = []
    for (const [id, error] of errors) {
      if (error instanceof KafkaError) throw error
      if (failureOf(error) === 'unserved') unmeasured.push(id)
      else if (isEligible(image.broker(id))) {
        const text = `Cannot measure the load of broker ${id}: ${error.message}`
        throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, text)
      }
    }
    return { image, reports, unmeasured: unmeasured.sort((a, b) => a - b) }
  }

  /** Plans in slices, so that clients and heartbeats are served meanwhile. */
  async plan(
    { image, reports }: Measurement,
    limits: PlanLimits,
  ): Promise<Remainder & { readonly planned: readonly Move[] }> {
    const { balanceTolerance, balanceIgnoredBytes, balanceExcluded } = this.#deps.settings.broker
    const planner = new BalancePlanner(image, reports, {
      ...limits,
      tolerance: balanceTolerance,
      ignoredBytes: balanceIgnoredBytes,
      isPinned: (partition, topic) =>
        balanceExcluded.includes(topic.name) || limits.isPinned(partition, topic),
    })
    const placed = await inSlices(this.#deps.clock, planner.plan(), 'plan the balance')
    return { planned: decidePlan(image, placed).result, ...planner.remainder() }
  }

  async #report(): Promise<LoadReport> {
    const { partitions, settings, disk } = this.#deps
    const spareBytes = (await disk.freeBytes()) - settings.broker.diskReserveBytes
    const replicas: ReplicaLoad[] = []
    for (const replica of partitions.replicas()) {
      replica.sampleTraffic()
      const { produceRate, fetchRate } = replica.view.meter.rates
      const { topicId, index, stage, localBytes, unarchivedBytes } = statusOf(replica)
      if (localBytes + produceRate + fetchRate === 0) continue
      const isLeader = stage !== 'following'
      replicas.push({
        topicId,
        index,
        isLeader,
        localBytes,
        unarchivedBytes,
        produceRate,
        fetchRate,
      })
    }
    const freeBytes = Math.min(Math.max(spareBytes, 0), Number.MAX_SAFE_INTEGER)
    return { freeBytes: partitions.store.full ? 0 : freeBytes, replicas }
  }
}
