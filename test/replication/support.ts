// Builds the leader of a partition with one replica, for tests that have a log but no broker.
import { must } from '../../src/base/assert.ts'
import type { PartitionLog } from '../../src/log/partition/partition-log.ts'
import type { LogStore } from '../../src/log/store/log-store.ts'
import { createTelemetry } from '../../src/platform/telemetry.ts'
import type { Placement, ReplicaHost } from '../../src/replication/host.ts'
import { IncompleteReplicas } from '../../src/replication/incomplete.ts'
import type { Leader } from '../../src/replication/leader.ts'
import type { TopicRules } from '../../src/replication/partition.ts'
import { replicationMetrics } from '../../src/replication/metrics.ts'
import { Replica } from '../../src/replication/replica.ts'
import { Channels } from '../../src/replication/transport/channels.ts'
import { Pacing } from '../../src/replication/transport/pacing.ts'
import { tools } from '../record/support.ts'

const noPlaceholders = (): Promise<never> =>
  Promise.reject(new Error('The log has no placeholders'))

const telemetry = createTelemetry({ level: 'silent', processMetrics: false })

/** A settled majority placement that the first member leads. */
export function settledPlacement(
  copyset: readonly number[],
  changes: Partial<Placement> = {},
): Placement {
  const write = Math.floor(copyset.length / 2) + 1
  const replicas = changes.replicas ?? copyset
  const learners = replicas.filter((id) => !copyset.includes(id))
  return {
    epoch: 0,
    leader: copyset[0] ?? -1,
    copyset,
    write,
    learners,
    live: [...copyset, ...learners],
    sealing: { copyset, quorum: copyset.length - write + 1 },
    isSettled: true,
    isAvailable: false,
    acceptsLoss: 'never',
    replicas,
    wantedLeader: -1,
    ...changes,
  }
}

/** Opens `epoch` on `log` as its only replica. */
export function soleLeader(
  store: LogStore,
  log: PartitionLog,
  rules: Omit<TopicRules, 'readQuorum'>,
  epoch = 0,
): Leader {
  const unexpected = (): never => {
    throw new Error('A sole replica has no peers and no requests for the controller')
  }
  const host: ReplicaHost = {
    remote: { read: noPlaceholders, expand: noPlaceholders },
    selfId: 1,
    store,
    tools,
    telemetry,
    metrics: replicationMetrics(telemetry),
    channels: new Channels({ store, isUnfit: () => false }),
    pacing: new Pacing(store.clock, () => Infinity),
    incomplete: new IncompleteReplicas(store.disk),
    fresh: { has: () => false },
    requests: { settle: unexpected, change: unexpected, recordGap: unexpected },
    ticking: new Set(),
    hasLease: () => true,
    isUnfit: () => false,
    hasArchive: () => false,
    stalled: unexpected,
    openTier: () => null,
    archivedProducers: () => Promise.resolve(null),
    openCopy: () => Promise.resolve(null),
  }
  const replica = new Replica(host, {
    topicName: 'test',
    log,
    rules: { ...rules, readQuorum: 1 },
    placement: settledPlacement([1], { epoch }),
    onLeader: () => undefined,
    onNewerEpoch: unexpected,
  })
  return must(replica.leader, 'A sole replica leads at once')
}
