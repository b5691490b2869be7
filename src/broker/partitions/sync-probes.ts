// The probes that pace a rolling restart. A broker serves clients before its replicas have caught
// up and before a new disk has a vote, so readiness does not show that another broker may stop.
//
// Only a leader knows the lag of its followers, and only a replica knows whether it is whole. A
// survey therefore asks every live broker. It ignores partitions with one replica and replicas
// that a reassignment is adding, because no wait would make a restart safer for them.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { ClusterImage, PartitionImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { QuorumStatus } from '../../cluster/member/methods.ts'
import { VOTERS } from '../../cluster/member/voter-plan.ts'
import { sleep } from '../../flow/backoff.ts'
import { methodBuilder, type PeerMethod } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import { heldBy } from '../../replication/core/quorum.ts'
import { promiseOf } from '../../replication/core/receiver.ts'
import type { EpochMonitor } from '../../replication/epoch-monitor.ts'
import type { Replica } from '../../replication/replica.ts'
import type { Partitions } from './partitions.ts'

const SURVEY_MS_MAX = 3000
/** A follower is in sync if it reaches a high watermark within this time. */
const LAG_MS_MAX = 1000
/** The probes are public, so requests share a survey until this long after its end. */
const REUSE_MS = 250
const VOTER_LAG_MS_MAX = 2000
const NO_CONTROLLER = 'the controller does not respond'

interface Report {
  /** The id of the sender's metadata log. */
  readonly disk: number
  /** The brokers that the sender knows to be out of sync. */
  readonly behind: readonly number[]
}

const SYNC_REPORT: PeerMethod<object, Report> = methodBuilder('calls')(
  40,
  'SyncReport',
  [],
  [
    ['disk', 'uint32'],
    ['behind', '[]int32'],
  ],
)

/** The earlier high watermark of each epoch that this broker leads. */
type Marks = ReadonlyMap<EpochMonitor, number>

const lags = ({ monitor, core }: Replica, id: number, marks: Marks): boolean =>
  monitor?.hasCaughtUp(id) === false && heldBy(core, id) < (marks.get(monitor) ?? Infinity)

/** The members of a partition that are out of sync, as far as broker `self` can tell. */
function replicasBehind(
  image: ClusterImage,
  partition: PartitionImage,
  self: number,
  replica: Replica | undefined,
  marks: Marks,
): number[] {
  const { copyset, replicas, previousReplicas, leader } = partition
  const kept = replicas.filter((id) => previousReplicas?.includes(id) ?? true)
  const members = [...new Set([...copyset, ...kept])]
  if (members.length === 1) return []
  return members.filter((id) => {
    if (!image.isLive(id) || !copyset.includes(id)) return true
    if (id !== self) return replica !== undefined && lags(replica, id, marks)
    if (replica === undefined || !promiseOf(replica.core).isWhole) return true
    return leader === self ? replica.monitor?.lead.stage !== 'open' : leader === -1
  })
}

/** The voters whose vote does not count, and the candidates for a vacant seat. */
export function votersBehind(
  image: ClusterImage,
  { replicas }: QuorumStatus,
  reports: ReadonlyMap<number, Report | null>,
): number[] {
  const staying = image.brokers().filter(({ draining }) => !draining)
  const hasVacancy =
    staying.length >= VOTERS && replicas.filter(({ isVoter }) => isVoter).length < VOTERS
  return replicas
    .filter(({ id, isVoter, disk, caughtUpAgoMs }) => {
      if (!isVoter) return hasVacancy
      return reports.get(id)?.disk !== disk || caughtUpAgoMs < 0 || caughtUpAgoMs > VOTER_LAG_MS_MAX
    })
    .map(({ id }) => id)
}

function unreachable(error: unknown): null {
  if (error instanceof OperatingError || error instanceof KafkaError) return null
  throw error
}

const reasonOf = (ids: readonly number[]): string | null =>
  ids.length === 0 ? null : `waiting for broker ${ids.join(', ')} to catch up`

/** Serves /syncz and /stopz. Each probe returns the reason to wait, or null. */
export class SyncProbes {
  readonly #member: ClusterMember
  readonly #partitions: Partitions
  readonly #clock: Clock
  #latest: Promise<number[] | null> | null = null
  #expiresMs = 0
  #hasSeenAllInSync = false

  constructor(member: ClusterMember, partitions: Partitions, clock: Clock) {
    this.#member = member
    this.#partitions = partitions
    this.#clock = clock
  }

  start(): void {
    this.#member.peers.handle(SYNC_REPORT, () => this.#report())
  }

  /**
   * Passes first when all brokers are in sync, so any of them may stop next. Afterwards only this
   * broker counts. Otherwise one failure would fail the probe on every broker.
   */
  async whyNotSynced(): Promise<string | null> {
    const behind = await this.#behind()
    if (behind === null) return NO_CONTROLLER
    this.#hasSeenAllInSync ||= behind.length === 0
    const { selfId } = this.#member.peers
    return reasonOf(this.#hasSeenAllInSync ? behind.filter((id) => id === selfId) : behind)
  }

  /** Passes while all other brokers are in sync. */
  async whyNotStop(): Promise<string | null> {
    const behind = await this.#behind()
    if (behind === null) return NO_CONTROLLER
    return reasonOf(behind.filter((id) => id !== this.#member.peers.selfId))
  }

  #behind(): Promise<number[] | null> {
    if (this.#latest === null || this.#clock.monotonicMs() >= this.#expiresMs) {
      this.#expiresMs = Infinity
      this.#latest = this.#survey()
        .catch(unreachable)
        .finally(() => (this.#expiresMs = this.#clock.monotonicMs() + REUSE_MS))
    }
    return this.#latest
  }

  async #survey(): Promise<number[]> {
    const member = this.#member
    if (!member.isClustered) return []
    const { peers } = member
    const limits = { deadlineMs: this.#clock.monotonicMs() + SURVEY_MS_MAX }
    const reports = new Map<number, Report | null>()
    await Promise.all(
      member
        .image()
        .liveBrokers()
        .map(async ({ id }) => {
          const report =
            id === peers.selfId
              ? this.#report()
              : peers.call(SYNC_REPORT, id, {}, limits).catch(unreachable)
          reports.set(id, await report)
        }),
    )
    const image = member.image()
    const behind = new Set([
      ...image.liveBrokers().flatMap(({ id }) => reports.get(id)?.behind ?? [id]),
      ...votersBehind(image, await member.describeQuorum(), reports),
    ])
    return [...behind].sort((a, b) => a - b)
  }

  async #report(): Promise<Report> {
    const member = this.#member
    // With an outdated image, a leader could vouch for the previous process of a follower.
    await member.catchUp(this.#clock.monotonicMs() + SURVEY_MS_MAX)
    const marks = new Map<EpochMonitor, number>()
    if (this.#observe(marks).length === 0) return { disk: member.diskId, behind: [] }
    // Under load some follower is always a moment behind, which must not stall a rollout.
    for (const { monitor, core } of this.#partitions.replicas()) {
      if (monitor?.lead.stage === 'open') marks.set(monitor, core.state.highWatermark)
    }
    await sleep(this.#clock, LAG_MS_MAX)
    return { disk: member.diskId, behind: this.#observe(marks) }
  }

  #observe(marks: Marks): number[] {
    const image = this.#member.image()
    const { selfId } = this.#member.peers
    const behind = new Set<number>()
    image.forEachPartition((partition, topic) => {
      const replica = this.#partitions.byId(topic.id)?.replicas[partition.index]
      for (const id of replicasBehind(image, partition, selfId, replica, marks)) behind.add(id)
    })
    return [...behind]
  }
}
