// Deliberate bugs in the code around the protocol cores. The simulation of the whole cluster must
// catch them. Each names the profile whose faults expose it, and the simulator lane searches its
// seeds.
import type { Profile } from '../simulator/plan.ts'
import type { Mutant } from './load.ts'

/** A bug and where to look for it. */
export interface ClusterMutant {
  readonly profile: Profile
  readonly edits: Mutant
}

const bug = (profile: Profile, file: string, find: string, replace = ''): ClusterMutant => ({
  profile,
  edits: [{ file: `src/${file}.ts`, find, replace }],
})

const REPLICATION = {
  'ack-before-commit': bug(
    'failover',
    'replication/leader',
    'completeUpTo(this.#highWatermark)',
    'completeUpTo(this.log.heldEnd)',
  ),
  'ack-when-deposed': bug(
    'failover',
    'replication/leader',
    'this.#commitWaiters.fail(code)',
    'this.#commitWaiters.fail(0)',
  ),
  'append-duplicates': bug(
    'failover',
    'replication/leader',
    'if (!found.duplicate) return false',
    'return false',
  ),
  'read-uncommitted': bug(
    'failover',
    'replication/read/partition-view',
    'offset(this.#state.highWatermark)',
    'this.log.nextOffset',
  ),
  'out-of-range-while-sealing': bug(
    'amnesia',
    'replication/read/partition-view',
    'from > this.log.nextOffset && this.isOpen',
    'from > this.log.nextOffset',
  ),
  'serve-before-open': bug(
    'failover',
    'replication/leader',
    '!this.#resigned && this.view.isOpen',
    '!this.#resigned',
  ),
  'skip-read-quorum': bug('reads', 'replication/leader', 'this.#rules.readQuorum <= 1', 'true'),
  'short-log-is-whole': bug(
    'damage',
    'broker/partitions/open-log',
    'log.nextOffset >= syncedEnd',
    'true',
  ),
  'ignore-journal-loss': bug(
    'damage',
    'log/recovery/recover-logs',
    'replayed.loss !== null',
    'false',
  ),
  'stop-on-damaged-metadata': bug(
    'damage',
    'cluster/member/damaged-log',
    'book.isClustered &&',
    'false &&',
  ),
  'trust-first-copy': bug(
    'damage',
    'flow/twin-file',
    'copies[sequences.indexOf(newest)]',
    'copies[0]',
  ),
  'whole-after-crash': bug('weak', 'broker/partitions/startup', "isLost ? 'lost' : "),
  'loss-without-gap': bug(
    'weak',
    'replication/replica-log',
    'this.#fillTo(end, store.clock.wallMs())',
  ),
  'silent-loss': bug(
    'weak',
    'replication/replica-log',
    "'error', 'acknowledged records may be lost'",
    "'debug', 'gap'",
  ),
  'follower-trims-too-far': bug(
    'topics',
    'replication/replica-log',
    'Math.min(message.logStart, message.to)',
    'Math.min(message.logStart * 2, message.to)',
  ),
  'no-stream-after-reconnect': bug(
    'failover',
    'replication/replica',
    'events.connect(this.core, peer)',
  ),
  'keep-moved-partition': bug(
    'moves',
    'broker/partitions/partitions',
    "this.#deps.supervisor.watch('remove partition', this.store.remove(identity))",
  ),
}

const CONTROLLER = {
  'reuse-leader-epoch': bug(
    'failover',
    'cluster/decide/epochs',
    'partition.leaderEpoch + 1',
    'partition.leaderEpoch',
  ),
  'failover-keeps-epoch': bug(
    'failover',
    'cluster/image-apply',
    'before.leaderEpoch + 1',
    'before.leaderEpoch',
  ),
  'keep-dead-leader': bug(
    'power',
    'cluster/decide/epochs',
    'broker?.fenced === false && broker.epoch === partition.leaderBrokerEpoch',
    'broker !== undefined',
  ),
  'disjoint-quorums': bug(
    'failover',
    'config/topic-values',
    'replicas - write + 1',
    'replicas - write',
  ),
  'reuse-producer-ids': bug(
    'failover',
    'cluster/decide/brokers',
    'first + PRODUCER_ID_BLOCK',
    'first + 1',
  ),
  'unsynced-metadata-log': bug('power', 'cluster/raft/raft-storage', 'await this.#active.sync()'),
  'never-promote-voters': bug(
    'amnesia',
    'cluster/decide/voter-plan',
    'if (missing !== undefined)',
    'if (false)',
  ),
}

const LOG = {
  'ack-before-sync': bug('power', 'log/store/group-commit', "mode === 'fsync'", 'false'),
  'unsynced-journal': bug(
    'power',
    'log/journal/journal',
    'await file.file.sync()',
    'await file.file.size()',
  ),
  'unsynced-segment': bug('power', 'log/cache/segment-bytes', 'await this.#file.sync()'),
  'unsynced-directory': bug(
    'power',
    'log/store/directories',
    '.then(() => this.#disk.syncDirectory(parent))',
  ),
  'recycle-journal-early': bug(
    'power',
    'log/journal/checkpointer',
    'await owner.persist()',
    'return',
  ),
  'replay-truncated-frames': bug('power', 'log/recovery/history', 'age === 0', 'age >= 0'),
  'truncation-keeps-producers': bug(
    'failover',
    'log/truncation/truncation',
    'state.producers = producers',
  ),
  'compact-newest-record': bug(
    'compaction',
    'log/compaction/filter',
    'offset < rules.newest.get(key)',
    'offset <= rules.newest.get(key)',
  ),
}

const TIER = {
  'archive-uncommitted': bug('uploads', 'tier/upload/plan', ' || segment.end > limit'),
  'evict-before-upload': bug(
    'uploads',
    'log/retention/sweeper',
    'archivedEnd < newest.base ? archivedEnd : newest.base',
    'newest.base',
  ),
  'follower-evicts-unarchived': bug(
    'uploads',
    'replication/replica-log',
    'Math.min(message.localStart, message.to)',
    'message.to',
  ),
  'learner-skips-unarchived': bug(
    'tier',
    'replication/replica-log',
    'Math.min(tier?.archivedEnd ?? 0, offsets.highWatermark)',
    '(tier === null ? 0 : offsets.highWatermark)',
  ),
  'successor-cannot-archive': bug(
    'tier',
    'tier/upload/partition-archive',
    'this.#fenced === null && writerEpoch > epoch',
    'writerEpoch > 0 && writerEpoch !== epoch',
  ),
}

const TOPIC_SETTINGS = {
  'records-expire-early': bug(
    'retention',
    'log/retention/plan',
    'nowMs - timestampMs > retentionMs',
    'nowMs - timestampMs > retentionMs / 4',
  ),
  'follower-keeps-expired': bug(
    'retention',
    'replication/replica-log',
    'Math.min(message.logStart, message.to)',
    '0',
  ),
  'min-insync-ignored': bug(
    'min-insync',
    'config/topic-values',
    'Math.max(wanted, minInsyncReplicas)',
    'wanted',
  ),
}

const GROUPS = {
  'commit-before-replication': bug(
    'groups',
    'broker/cluster-log/coordinator-log',
    'leader.acknowledged(endOffset,',
    'leader.acknowledged(0,',
  ),
  'load-without-last-segment': bug(
    'groups',
    'broker/cluster-log/coordinator-log',
    'if (read.bytes === 0) return',
    'if (read.nextOffset >= end) return',
  ),
  'keep-groups-when-deposed': bug('groups', 'coordinator/runtime', 'else this.resign(index)'),
  'forget-generation': bug(
    'groups',
    'services/groups/core/classic/rebalance',
    'this.#generation = stored.generation',
  ),
  'commit-of-old-generation': bug(
    'groups',
    'services/groups/core/classic/group',
    '      if (generation !== core.generation)',
    'if (generation > core.generation)',
  ),
}

const TRANSACTIONS = {
  'end-with-any-epoch': bug(
    'transactions',
    'services/transactions/core/state',
    'if (!isSame(holderOf(state), request)) {',
    "if (status !== 'Ongoing' && !isSame(holderOf(state), request)) {",
  ),
  'forget-transactions-on-load': bug(
    'transactions',
    'services/transactions/core/shard',
    'for (const [id, entry] of this.#entries) this.#drive(id, entry)',
  ),
  'send-markers-once': bug(
    'transactions',
    'services/transactions/broker/marker-sender',
    'code === ErrorCode.NONE || code === ErrorCode.INVALID_PRODUCER_EPOCH',
    'true',
  ),
  'ignore-require-stable': bug(
    'transactions',
    'services/groups/core/offset-service',
    'requireStable && shard',
    'false && shard',
  ),
  'compact-aborted-records': bug(
    'transactions',
    'log/compaction/filter',
    'rules.aborted.has(batch, 0)',
    'false',
  ),
}

const DISKLESS = {
  'packs-in-order-of-arrival': bug(
    'diskless-uploads',
    'services/diskless/broker/packer',
    'const waiting = ',
    'this.#sent.get(pipeline)?.sort((a, b) => +b.isStored - +a.isStored); const waiting = ',
  ),
  'placeholder-before-upload': bug(
    'diskless-uploads',
    'services/diskless/broker/packer',
    'await sending',
    'sending.catch(() => null)',
  ),
  'routes-unordered': bug(
    'diskless-failover',
    'services/diskless/broker/service',
    'isIdempotent(write.batchView)',
    'true',
  ),
  'old-era-unfenced': bug('diskless-uploads', 'services/diskless/broker/service', 'isKept && '),
  'floor-one-era-high': bug(
    'diskless-failover',
    'services/diskless/core/eras',
    '{ era: oldest, holder }',
    '{ era: oldest + 1, holder }',
  ),
  'floor-ignores-segments': bug(
    'diskless-failover',
    'services/diskless/core/eras',
    'end > doneEnd',
    'false',
  ),
  'floor-ignores-missing-report': bug(
    'diskless-failover',
    'services/diskless/core/eras',
    'need.oldestEra : 0',
    'need.oldestEra : Infinity',
  ),
  'floor-ignores-archive': bug(
    'diskless-failover',
    'services/diskless/core/eras',
    'end > doneEnd',
    'true',
  ),
}

/** The mutants by name. */
export const CLUSTER_MUTANTS: Readonly<Record<string, ClusterMutant>> = {
  ...REPLICATION,
  ...CONTROLLER,
  ...LOG,
  ...TIER,
  ...TOPIC_SETTINGS,
  ...GROUPS,
  ...TRANSACTIONS,
  ...DISKLESS,
}
