// Copies the partitions of one link that this broker leads. It finds their leaders in the source
// and assigns them to fetchers. It needs no other broker, so records flow while the steward is
// away.
import { errorName } from '../../../../base/error-codes.ts'
import { roleOf, type Link } from '../../../../cluster/links/state.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import { AT_ONCE, type Loop } from '../../../../flow/loop.ts'
import { SERVICE_RETRY } from '../../../../flow/retry-policies.ts'
import type { Partition } from '../../../../replication/partition.ts'
import type { MetadataResponse } from '../../../../wire/messages/03-metadata.ts'
import { copiesOf, isSelected } from '../../core/plan.ts'
import type { LinkDeps } from '../context.ts'
import { linkLoop } from '../loop.ts'
import { At, SourceCluster } from '../source/cluster.ts'
import { commit, orNull } from '../tasks.ts'
import { Fetcher, type FetcherOwner } from './fetcher.ts'
import { leaderNow, leaderOf } from './log.ts'
import { Mirror, isLasting } from './mirror.ts'
import { Throttle } from './throttle.ts'

/** The fetchers for each broker of the source. */
const FETCHERS = 4
const PREPARING_MAX = 64
/** The intervals between the searches for leaders, and between the attempts of a stopped mirror. */
const REFRESH_MS = 2000
const UNASSIGNED_MS = 200
const STOPPED_MS = 3000

/** One revision of a link on one broker. */
export class Copier implements FetcherOwner {
  readonly deps: LinkDeps
  readonly link: Link
  readonly source: SourceCluster
  readonly throttle: Throttle
  readonly mirrors = new Map<Partition, Mirror>()
  readonly #loop: Loop
  readonly #fetchers = new Map<string, Fetcher>()
  readonly #assigned = new Map<Mirror, Fetcher>()
  #hasUnassigned = false
  #setback: { readonly cause: string; readonly atMs: number } | null = null

  constructor(deps: LinkDeps, link: Link) {
    const { clock, telemetry } = deps.ports
    this.deps = deps
    this.link = link
    this.source = new SourceCluster(deps, link)
    this.throttle = new Throttle(
      clock,
      telemetry.counter(
        'stratalog_link_bytes_total',
        'Bytes of batches that this broker has fetched from the source, by link.',
        { link: link.name },
      ),
      deps.settings.broker.linkFetchMemoryBytes,
    )
    this.share(1 / deps.member.image().state.brokers.size)
    this.#loop = linkLoop(deps, {
      name: 'assign the partitions of a link',
      round: () => this.#assignAll(),
      pauseMs: () => (this.#hasUnassigned ? UNASSIGNED_MS : REFRESH_MS),
      backoff: SERVICE_RETRY,
    })
  }

  /** Why a partition has just been interrupted, or null. */
  get trouble(): string | null {
    const { cause = null, atMs = -Infinity } = this.#setback ?? {}
    const isRecent = this.deps.ports.clock.monotonicMs() - atMs < 3 * STOPPED_MS
    return this.#loop.failure?.message ?? (isRecent ? cause : null)
  }

  start(): void {
    this.#loop.start(AT_ONCE)
  }

  /** Sets this broker's part of the link's bandwidth. */
  share(fraction: number): void {
    this.throttle.bytesPerSecond = (this.link.options.bytesPerSecond ?? Infinity) * fraction
  }

  /** Follows a change of the metadata. A topic that has stopped gets no further append. */
  follow(): void {
    this.#dropStale()
    this.#loop.wake()
  }

  close(): void {
    this.#loop.stop()
    for (const fetcher of this.#fetchers.values()) fetcher.close()
    this.source.close()
  }

  setBack(mirror: Mirror, cause: string | null): void {
    const nowMs = this.deps.ports.clock.monotonicMs()
    this.#unassign(mirror)
    mirror.retryMs = nowMs + (mirror.problem === null ? UNASSIGNED_MS / 2 : STOPPED_MS)
    if (cause !== null) this.#setback = { cause, atMs: nowMs }
    if (!this.#hasUnassigned) this.#loop.wake()
    this.#hasUnassigned = true
  }

  #unassign(mirror: Mirror): void {
    this.#assigned.get(mirror)?.remove(mirror)
    this.#assigned.delete(mirror)
    mirror.doubt()
  }

  #dropStale(): void {
    const { member, partitions } = this.deps
    for (const [leader, mirror] of this.mirrors) {
      const role = roleOf(member.image(), leader.topicId)
      const isLed = partitions.get(leader.topicId, leader.index) === leader
      if (isLed && role?.state === 'mirror' && role.problem === undefined) mirror.role = role
      else {
        this.#unassign(mirror)
        this.mirrors.delete(leader)
      }
    }
  }

  /** Adds the partitions that this broker has come to lead. */
  #addLed(): void {
    const { deps, link } = this
    for (const { topic, role } of copiesOf(deps.member.image(), link.name)) {
      if (role.state !== 'mirror' || role.problem !== undefined) continue
      if (role.origins[0] !== link.source.clusterId) continue
      if (!isSelected(link.options, topic.name, role.followed)) continue
      for (const { index: partition, leader: id } of topic.partitions.values()) {
        if (id !== deps.member.peers.selfId) continue
        const target = { topicId: topic.id, partition }
        const leader = leaderNow(deps, target)
        if (leader === null) {
          this.#hasUnassigned = true
          deps.supervisor.watch('open a mirror', orNull(leaderOf(deps, target)))
        } else if (!this.mirrors.has(leader))
          this.mirrors.set(leader, new Mirror(deps, leader, role))
      }
    }
  }

  async #assignAll(): Promise<void> {
    if (this.#hasUnassigned) this.source.distrust()
    this.#hasUnassigned = false
    this.#dropStale()
    await orNull(this.#storeProblems())
    this.#addLed()
    const byTopic = Map.groupBy(this.mirrors.values(), ({ leader }) => leader.topic)
    const topics =
      byTopic.size === 0 ? [] : (await this.source.metadata([...byTopic.keys()])).topics
    const moves: (readonly [Mirror, brokerId: number])[] = []
    for (const topic of topics) {
      // The steward reports a topic that is deleted or made anew.
      const own = (byTopic.get(topic.name ?? '') ?? []).filter(
        ({ role }) => role.sourceId === topic.topicId,
      )
      await orNull(
        this.#locate(
          topic,
          own.filter(({ isOutOfRange }) => isOutOfRange),
        ),
      )
      const partitions = new Map(topic.partitions.map((one) => [one.partitionIndex, one]))
      for (const mirror of own) {
        const {
          leaderId = -1,
          leaderEpoch = -1,
          errorCode = 0,
        } = partitions.get(mirror.leader.index) ?? {}
        if (this.#assigned.has(mirror) && leaderEpoch <= mirror.sourceEpoch) continue
        if (leaderId < 0)
          this.setBack(
            mirror,
            `${topic.name}-${mirror.leader.index} has no leader at the source: ` +
              `${errorName(errorCode)}`,
          )
        this.#unassign(mirror)
        mirror.sourceEpoch = leaderEpoch
        const isDue = mirror.retryMs <= this.deps.ports.clock.monotonicMs()
        if (isDue && leaderId >= 0 && !isLasting(mirror.problem)) moves.push([mirror, leaderId])
        else if (mirror.problem === null || isLasting(mirror.problem)) this.#hasUnassigned = true
      }
    }
    await forEachConcurrent(
      moves,
      PREPARING_MAX,
      async ([mirror]) => void (await orNull(mirror.prepare())),
    )
    if (this.#loop.isClosed) return
    for (const [mirror, brokerId] of moves) this.#assign(mirror, brokerId)
    for (const [key, fetcher] of this.#fetchers) {
      if (fetcher.mirrors.size > 0 || this.#hasUnassigned) continue
      fetcher.close()
      this.#fetchers.delete(key)
    }
    this.throttle.fetchers = this.#fetchers.size
  }

  #assign(mirror: Mirror, brokerId: number): void {
    if (this.mirrors.get(mirror.leader) !== mirror) return
    if (!mirror.isPrepared) return this.setBack(mirror, null)
    const sizeOf = (key: string): number => this.#fetchers.get(key)?.mirrors.size ?? 0
    const keys = Array.from({ length: FETCHERS }, (_, at) => `${brokerId}/${at}`)
    const key = keys.reduce((least, other) => (sizeOf(other) < sizeOf(least) ? other : least))
    const fetcher = this.#fetchers.get(key) ?? new Fetcher(this, brokerId)
    fetcher.add(mirror)
    this.#assigned.set(mirror, fetcher)
    if (!this.#fetchers.has(key)) fetcher.start()
    this.#fetchers.set(key, fetcher)
  }

  async #locate(
    topic: MetadataResponse['topics'][number],
    mirrors: readonly Mirror[],
  ): Promise<void> {
    if (mirrors.length === 0) return
    const asking = [At.start, At.end].map((time) => this.source.offsets([topic], time))
    const bounds = await Promise.all(asking)
    for (const mirror of mirrors) {
      const [start = -1, end = -1] = bounds.map(
        (all) => all.get(mirror.leader.topic)?.[mirror.leader.index],
      )
      if (start >= 0 && end >= 0) mirror.locate({ start, end })
    }
  }

  /** Stops the topics that have a lasting problem, on all brokers. */
  async #storeProblems(): Promise<void> {
    const { name, revision } = this.link
    for (const { leader, role, problem } of this.mirrors.values()) {
      // A deposed leader may have records that its successor lacks, or lack those that it has.
      if (problem === null || !isLasting(problem) || !(await leader.confirmEpoch())) continue
      const topic = {
        name: leader.topic,
        id: leader.topicId,
        before: role,
        role: { ...role, problem },
      }
      await commit(this.deps, { name, revision, topics: [topic] })
    }
  }
}
