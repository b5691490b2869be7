// Every broker's part in a moment. It holds the commits of its coordinators and reports the
// partitions that it leads. It also keeps compaction below the cut: a record beyond the cut must
// not cancel an older one, because a restore would then lose both.
import { partitionKey } from '../../../../base/partition-key.ts'
import { nextTurn } from '../../../../base/slices.ts'
import type { RemoteStorage } from '../../../../broker/policies/storage.ts'
import { HTTP_TRANSACTIONS_TOPIC, hasUserRecords } from '../../../../cluster/topic-name.ts'
import type { PartitionLog } from '../../../../log/partition/partition-log.ts'
import type { PeerMethod } from '../../../../peer/calls.ts'
import type { Partition } from '../../../../replication/partition.ts'
import type { CommitGate } from '../../../transactions/broker/commit-gate.ts'
import { archiveEnd } from '../../../../tier/manifest/manifest.ts'
import { coordinatorEpochs, recordsMoments, type MomentDeps } from './context.ts'
import { HOLD_COMMITS, READ_POSITIONS, RELEASE_COMMITS, type Report } from './methods.ts'

/** The calls to the participant of any broker. They return null if it does not respond. */
export interface Participants {
  readonly hold: CallerOf<typeof HOLD_COMMITS>
  readonly read: CallerOf<typeof READ_POSITIONS>
  readonly release: CallerOf<typeof RELEASE_COMMITS>
}

type CallerOf<Method> =
  Method extends PeerMethod<infer Q, infer R>
    ? (brokerId: number, request: Q) => Promise<R | null>
    : never

/** Compaction stops waiting for a cut that stands still for this many times its usual age. */
const PATIENCE = 2
const WAIT_MS_MIN = 60_000

/** This broker's side of each call. */
export type Participant = {
  readonly [Name in keyof Participants]: (
    request: Parameters<Participants[Name]>[1],
  ) => Promise<NonNullable<Awaited<ReturnType<Participants[Name]>>>>
}

type ParticipantDeps = Pick<MomentDeps, 'member' | 'partitions' | 'stores' | 'transactions'> & {
  /** Also reports the partitions with the keys of HTTP transactions. */
  readonly readsReceipts?: boolean
}

/** Returns this broker's part in the moments of a store or of a link. */
export function participate(deps: ParticipantDeps): Participant {
  let gate: CommitGate | null = null
  return {
    async hold({ token, epochs }) {
      gate = (await deps.transactions.service()).coordinator.gate
      const isCurrent = coordinatorEpochs(deps.member.image()) === epochs
      return { isHeld: isCurrent && (await gate.hold(token)) }
    },
    read: async () => ({ reports: await readPositions(deps) }),
    release: ({ token }) => Promise.resolve({ isHeld: gate?.release(token) === true }),
  }
}

/** Serves the controller, and limits compaction. */
export function serveMoments(deps: MomentDeps): Participants {
  const own = participate(deps)
  let limits = new Map<string, number>()
  const limitOf = compactionLimiter(deps, (key) => limits.get(key) ?? 0)
  deps.partitions.policies.addHold({ compactionLimit: ({ log }) => limitOf(log) })
  const { peers } = deps.member
  peers.handle(HOLD_COMMITS, own.hold)
  peers.handle(READ_POSITIONS, own.read)
  peers.handle(RELEASE_COMMITS, (request) => {
    limits = new Map(
      request.limits.map((one) => [partitionKey(one.topicId, one.index), one.stable]),
    )
    return own.release(request)
  })
  return {
    hold: (id, request) => peers.tryCall(HOLD_COMMITS, id, request),
    read: (id, request) => peers.tryCall(READ_POSITIONS, id, request),
    release: (id, request) => peers.tryCall(RELEASE_COMMITS, id, request),
  }
}

/** Other work gets a turn after this many partitions. */
const SLICE_PARTITIONS = 1000

async function readPositions(deps: ParticipantDeps): Promise<Report[]> {
  const { member, partitions, stores, readsReceipts = false } = deps
  const reports: Report[] = []
  let count = 0
  const names = stores.map(({ name }) => name)
  for (const topic of [...member.image().allTopics()]) {
    const isRead =
      hasUserRecords(topic.name) || (readsReceipts && topic.name === HTTP_TRANSACTIONS_TOPIC)
    const entry = isRead ? partitions.byId(topic.id) : null
    if (entry === null) continue
    for (const { index, leader: id } of topic.partitions.values()) {
      if (id !== member.peers.selfId) continue
      if (++count % SLICE_PARTITIONS === 0) await nextTurn(partitions.store.clock)
      const isClosed = partitions.isClosed(entry, index)
      const leader = isClosed ? await partitions.lead(entry, index) : entry.leaders[index]
      if (leader?.isOpen !== true) continue
      const report = reportOf(leader, names, partitions.policies.storage.loaded())
      // After a crash, later markers could otherwise take offsets below the reported end.
      const pinning = report.isTransactional ? leader.pinOffsets(report.end) : null
      if (pinning === null || (await pinning)) reports.push(report)
    }
  }
  return reports
}

function reportOf(
  leader: Partition,
  stores: readonly string[],
  remote: RemoteStorage | null,
): Report {
  const { topicId, index, leaderEpoch: epoch, log, tier } = leader
  const { logStart: start, lastStable, highWatermark: end } = leader.offsets
  const ends = new Map(log.settings.stores.map((store) => [store, 0]))
  for (const { store, manifest } of tier?.manifests() ?? [])
    ends.set(store, Math.max(archiveEnd(manifest), remote?.recoverableEnd(leader, store) ?? 0))
  // Until the leader has found its archive, any store may be the one.
  if (ends.size === 0) for (const store of stores) ends.set(store, 0)
  const archives =
    log.settings.archive === null ? [] : Array.from(ends, ([store, end]) => ({ store, end }))
  const isTransactional = log.state.producers.hasMarkers
  const stable = Math.min(lastStable, end)
  return { topicId, index, epoch, start, stable, end, isTransactional, archives }
}

/** Returns the offset up to which a log may be compacted. A stalled cut must not fill the disk. */
function compactionLimiter(
  { member, ports, settings }: MomentDeps,
  limitOf: (key: string) => number,
): (log: PartitionLog) => number {
  const waits = new WeakMap<PartitionLog, { readonly limit: number; readonly sinceMs: number }>()
  return (log) => {
    const { archive } = log.settings
    if (archive === null || !recordsMoments(member.image())) return Infinity
    const limit = limitOf(partitionKey(log.identity.topicId, log.identity.index))
    if (limit >= log.active.base || !log.state.producers.hasMarkers) {
      waits.delete(log)
      return Infinity
    }
    const nowMs = ports.clock.monotonicMs()
    const wait = waits.get(log)
    if (wait?.limit !== limit) waits.set(log, { limit, sinceMs: nowMs })
    const { tierSnapshotMs, tierCheckMs } = settings.broker
    const usualMs = archive.lagMaxMs + tierCheckMs + 3 * tierSnapshotMs
    const waitMs = Math.max(PATIENCE * usualMs, WAIT_MS_MIN)
    return wait?.limit === limit && nowMs - wait.sinceMs >= waitMs ? Infinity : limit
  }
}
