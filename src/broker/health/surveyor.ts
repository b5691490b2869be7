// Gathers a survey from the live brokers, and responds to theirs.
//
// A careful survey decides whether a broker may stop. Every broker first catches up with the
// metadata, and followers get a moment to reach their leader. A quick survey feeds the gauges. It
// needs no controller and ends within a second.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { BrokerReport, QuorumState, Survey } from '../../cluster/health/survey.ts'
import { replicaKey, SOUND_DISK } from '../../cluster/health/survey.ts'
import { imageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { QuorumStatus } from '../../cluster/member/methods.ts'
import type { Settings } from '../../config/settings.ts'
import { sleep } from '../../flow/backoff.ts'
import { failureOf, type CallOptions, type PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'
import type { Clock } from '../../ports/clock.ts'
import {
  diskFields,
  noticeFields,
  overdueFields,
  type DiskReport,
  type Notices,
  type OverdueReport,
} from '../../wire/cluster-admin.ts'
import type { Field } from '../../wire/schema.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { Exception } from './local-report.ts'
import { CLOSED, diskReport, exceptionsOf, marksOf, SOUND, topicReports } from './local-report.ts'

const CAREFUL_MS_MAX = 3000
const QUICK_MS_MAX = 1000
/** A follower is in sync if it reaches a high watermark within this time. */
const LAG_MS_MAX = 1000
const VOTER_LAG_MS_MAX = 2000

interface Report {
  /** The id of the sender's metadata log, or null if it is unknown. */
  readonly diskId: number | null
  readonly disk: DiskReport
  readonly exceptions: readonly Exception[]
  readonly overdue?: OverdueReport | null
  readonly stuck?: OverdueReport | null
  readonly notices?: Notices | null
  /** The brokers that an older broker knows to be out of sync. It sends no exceptions. */
  readonly behind?: readonly number[]
}

const EXCEPTION: readonly Field[] = [
  ['topicId', 'uuid'],
  ['index', 'int32'],
  ['stage', 'string'],
  ['isWhole', 'bool'],
  ['lagging', '[]int32'],
]

const HEALTH_REPORT: PeerMethod<{ readonly isCareful: boolean }, Report> = peerMethod(
  ['HealthReport', 41, 'calls'],
  [['isCareful', 'bool']],
  [
    ['diskId', 'uint32'],
    ['disk', 'struct', { fields: diskFields }],
    ['exceptions', '[]struct', { fields: EXCEPTION }],
    ['overdue', 'struct', { tag: 0, fields: overdueFields, nullFrom: 0, default: null }],
    ['stuck', 'struct', { tag: 1, fields: overdueFields, nullFrom: 0, default: null }],
    ['notices', 'struct', { tag: 2, fields: noticeFields, nullFrom: 0, default: null }],
  ],
)

/** The method that older brokers use in place of HealthReport. */
const SYNC_REPORT: PeerMethod<object, { disk: number; behind: readonly number[] }> = peerMethod(
  ['SyncReport', 40, 'calls'],
  [],
  [
    ['disk', 'uint32'],
    ['behind', '[]int32'],
  ],
)

/** Dependencies of a Surveyor. */
export interface SurveyorDeps {
  readonly member: ClusterMember
  readonly partitions: Partitions
  readonly settings: Settings
  readonly clock: Clock
  readonly overdue: () => OverdueReport | null
  readonly stuck: () => OverdueReport | null
  readonly notices: () => Notices | null
}

/** A survey that a broker has gathered. */
export interface PeerSurvey extends Survey {
  /** The brokers that older brokers have reported as out of sync. */
  readonly suspects: readonly number[]
}

function unreachable(error: unknown): null {
  if (error instanceof OperatingError || error instanceof KafkaError) return null
  throw error
}

/** Converts the controller's view. `diskOf` gives the id of a broker's current log, if known. */
export function quorumStateOf(
  { leaderId, replicas }: QuorumStatus,
  diskOf: (id: number) => number | null,
): QuorumState {
  const voters = replicas.filter(({ isVoter }) => isVoter)
  const caughtUp = voters.filter(
    ({ id, disk, caughtUpAgoMs }) =>
      (diskOf(id) ?? disk) === disk && caughtUpAgoMs >= 0 && caughtUpAgoMs <= VOTER_LAG_MS_MAX,
  )
  return {
    leader: leaderId,
    voters: voters.map(({ id }) => id),
    caughtUp: caughtUp.map(({ id }) => id),
  }
}

/** A report does not vouch for the `changed` partitions, because it may predate their epoch. */
function expand(
  { disk, exceptions, overdue = null, stuck = null, notices = null }: Report,
  changed: ReadonlySet<string>,
): BrokerReport {
  const known = new Map(exceptions.map((one) => [replicaKey(one.topicId, one.index), one]))
  const own = { disk, overdue, stuck, notices }
  if (known.size + changed.size === 0) return { ...own, replica: () => SOUND }
  return { ...own, replica: (key) => (changed.has(key) ? CLOSED : (known.get(key) ?? SOUND)) }
}

/** Surveys the cluster from one broker. */
export class Surveyor {
  readonly #deps: SurveyorDeps

  constructor(deps: SurveyorDeps) {
    this.#deps = deps
  }

  start(): void {
    const { peers } = this.#deps.member
    peers.handle(HEALTH_REPORT, ({ isCareful }) => this.#report(isCareful))
    peers.handle(SYNC_REPORT, async () => {
      const { diskId, disk, exceptions } = await this.#report(true)
      const behind = new Set(exceptions.flatMap(({ lagging }) => lagging))
      const isAiling = exceptions.some(({ stage, isWhole }) => stage !== 'open' || !isWhole)
      if (isAiling || disk.isFull || disk.damaged.length > 0) behind.add(peers.selfId)
      return { disk: diskId ?? 0, behind: [...behind] }
    })
  }

  /** Gathers a careful survey. Returns null if the controller does not respond. */
  careful(): Promise<PeerSurvey | null> {
    return this.#careful().catch(unreachable)
  }

  async #careful(): Promise<PeerSurvey> {
    const { member } = this.#deps
    await this.#catchUp()
    const before = member.image()
    const reports = await this.#gather(true)
    const status = await member.describeQuorum()
    await this.#catchUp()
    return this.#surveyOf(before, reports, status)
  }

  /** Gathers a quick survey. */
  async quick(): Promise<PeerSurvey> {
    const { member, clock } = this.#deps
    const deadlineMs = clock.monotonicMs() + QUICK_MS_MAX
    const [reports, status] = await Promise.all([
      this.#gather(false),
      member.controllerId === -1 ? null : member.describeQuorum(deadlineMs).catch(unreachable),
    ])
    return this.#surveyOf(member.image(), reports, status)
  }

  /** `before` is an image that every report has seen. */
  #surveyOf(
    before: ClusterImage,
    reports: ReadonlyMap<number, Report>,
    status: QuorumStatus | null,
  ): PeerSurvey {
    const image = this.#deps.member.image()
    const partitions = imageDelta(before, image).partitions.filter(
      ({ topicId, index }) =>
        before.partition(topicId, index)?.leaderEpoch !==
        image.partition(topicId, index)?.leaderEpoch,
    )
    const changed = new Set(partitions.map(({ topicId, index }) => replicaKey(topicId, index)))
    const current = [...reports].filter(
      ([id]) => image.isLive(id) && image.broker(id)?.epoch === before.broker(id)?.epoch,
    )
    return {
      image,
      topics: new Map(topicReports(image, this.#deps.settings).map((one) => [one.topicId, one])),
      reports: new Map(current.map(([id, report]) => [id, expand(report, changed)])),
      quorum: status && quorumStateOf(status, (id) => reports.get(id)?.diskId ?? null),
      suspects: current.flatMap(([, { behind = [] }]) => behind),
    }
  }

  async #gather(isCareful: boolean): Promise<Map<number, Report>> {
    const { member, clock } = this.#deps
    const limits = { deadlineMs: clock.monotonicMs() + (isCareful ? CAREFUL_MS_MAX : QUICK_MS_MAX) }
    const reports = new Map<number, Report>()
    const brokers = member.image().liveBrokers()
    await Promise.all(
      brokers.map(async ({ id }) => {
        const report = await this.#ask(id, isCareful, limits).catch(unreachable)
        if (report !== null) reports.set(id, report)
      }),
    )
    return reports
  }

  async #ask(id: number, isCareful: boolean, limits: CallOptions): Promise<Report> {
    const { peers } = this.#deps.member
    try {
      return await peers.call(HEALTH_REPORT, id, { isCareful }, limits)
    } catch (error) {
      if (failureOf(error) !== 'unserved') throw error
    }
    const older = isCareful ? await peers.call(SYNC_REPORT, id, {}, limits) : null
    return {
      diskId: older?.disk ?? null,
      disk: SOUND_DISK,
      exceptions: [],
      behind: older?.behind ?? [],
    }
  }

  #catchUp(): Promise<void> {
    const { member, clock } = this.#deps
    return member.catchUp(clock.monotonicMs() + CAREFUL_MS_MAX)
  }

  async #report(isCareful: boolean): Promise<Report> {
    const { member, partitions, clock } = this.#deps
    const { selfId } = member.peers
    // With an outdated image, a leader could vouch for the previous process of a follower.
    if (isCareful) await this.#catchUp()
    let exceptions = exceptionsOf(partitions, selfId, new Map())
    if (isCareful && exceptions.length > 0) {
      // Under load some follower is always a moment behind, which must not stall a rollout.
      const marks = marksOf(partitions)
      await sleep(clock, LAG_MS_MAX)
      exceptions = exceptionsOf(partitions, selfId, marks)
    }
    return {
      diskId: member.diskId,
      disk: diskReport(partitions.store),
      exceptions,
      overdue: this.#deps.overdue(),
      stuck: this.#deps.stuck(),
      notices: this.#deps.notices(),
    }
  }
}
