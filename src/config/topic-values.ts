// Converts a topic's settings from text to typed values and derives its quorum sizes. The text must
// already be validated. Defaults and limits are in topic-settings.ts.
import type { LockMode } from '../ports/keeping.ts'
import { indexesOf } from '../services/tables/core/indexes.ts'
import type { TableSpec } from '../services/tables/ports/tables.ts'
import { schemaContextOf, schemaRulesOf, type SchemaRules } from './resources/schema-rules.ts'
import { booleanOf, listItems, numberOf } from './setting.ts'
import type {
  ACK_AFTER,
  COMPRESSION_TYPES,
  REPLICATION_MODES,
  TIMESTAMP_TYPES,
} from './topic-settings.ts'

/** Typed topic settings in milliseconds and bytes. Both -1 and 2^53 − 1 mean unlimited. */
export interface TopicSettings {
  readonly isDeleting: boolean
  readonly isCompacting: boolean
  readonly retentionMs: number
  readonly retentionBytes: number
  /** Effective local retention. The value -2 is already resolved to the total retention. */
  readonly localRetentionMs: number
  readonly localRetentionBytes: number
  /** Whether sealed segments are uploaded. */
  readonly isArchiving: boolean
  readonly uploadLagMaxMs: number
  /** The stores that should hold the archive. An empty list keeps the current primary. */
  readonly stores: readonly string[]
  readonly ackStores: number
  /** Absent unless segments go cold. `classes` has the items of `tier.cold.class`. */
  readonly cold?: { readonly afterMs: number; readonly classes: readonly string[] }
  /** Absent unless segments are locked. */
  readonly lockMode?: LockMode
  readonly deleteRetentionMs: number
  readonly minCompactionLagMs: number
  readonly maxCompactionLagMs: number
  readonly minCleanableDirtyRatio: number
  readonly segmentBytes: number
  readonly segmentMs: number
  readonly messageBytesMax: number
  readonly recordBytesMax: number
  readonly timestampType: (typeof TIMESTAMP_TYPES)[number]
  readonly timestampBeforeMaxMs: number
  readonly timestampAfterMaxMs: number
  readonly compressionType: (typeof COMPRESSION_TYPES)[number]
  readonly ackAfter: (typeof ACK_AFTER)[number]
  readonly flushMs: number
  readonly flushBytes: number
  /** Replicas that confirm the leader before a read. 1 is the leader alone. */
  readonly readQuorum: number
  /** The write quorum, or -1 if it follows from the mode. */
  readonly writeQuorum: number
  readonly acceptsDeadLetters: boolean
  /** In a topic of dead jobs: the queue's topic, and the end of the jobs that were sent back. */
  readonly queueTopic: string
  readonly retryOffset: number
  /** Absent if they are the defaults. */
  readonly schemaRules?: SchemaRules
  /** The registry's context for the topic. Absent if the settings name none. */
  readonly schemaContext?: string
  readonly allowsUncleanElection: boolean
  readonly minInsyncReplicas: number
  readonly replicationMode: (typeof REPLICATION_MODES)[number]
  /** Whether the topic holds the built-in schema registry. */
  readonly isRegistry: boolean
  /** Null unless the topic is a table. */
  readonly table: TableSpec | null
  /** Absent unless the topic has an Iceberg table. */
  readonly iceberg?: IcebergSettings
  /** A broker adds it if the topic is or was diskless. See `ArchiveSettings`. */
  readonly packing?: { readonly mayLag: boolean }
}

/** The settings of a topic's Iceberg table. */
export interface IcebergSettings {
  readonly commitMs: number
  readonly snapshotRetentionMs: number
  readonly rebuildId: number
  readonly lossyRebuildId: number
}

/**
 * Builds the typed settings. `text` returns the effective value of a setting. `isSet` reports
 * whether the topic overrides it. `write.caching` applies only if `ack.after` is not overridden.
 */
export const topicValues = (
  text: (name: string) => string,
  isSet: (name: string) => boolean,
): TopicSettings => {
  const number = (name: string): number => numberOf(text(name))
  const policies = listItems(text('cleanup.policy'))
  const isCached = isSet('write.caching') && booleanOf(text('write.caching'))
  const isArchiving =
    booleanOf(text('remote.storage.enable')) && !booleanOf(text('remote.log.copy.disable'))
  // Cap local retention at total retention. Earlier versions accepted larger values.
  const localRetention = (name: string, totalName: string): number => {
    const [local, total] = [number(name), number(totalName)]
    return local === -2 || (total >= 0 && (local < 0 || local > total)) ? total : local
  }
  const table: TableSpec | null = booleanOf(text('table.enable'))
    ? {
        conflicts: text('table.conflicts') as TableSpec['conflicts'],
        ttlMs: number('table.ttl.ms'),
        historyMs: number('table.history.ms'),
        indexes: indexesOf(listItems(text('table.indexes'))),
      }
    : null
  const mode = text('replication.mode') as TopicSettings['replicationMode']
  const minCompactionLagMs = Math.max(number('min.compaction.lag.ms'), table?.historyMs ?? 0)
  const coldAfterMs = number('tier.cold.after.ms')
  const lockMode = text('tier.lock.mode') as LockMode | 'none'
  const ackAfter = isCached && !isSet('ack.after') ? 'memory' : text('ack.after')
  return {
    isDeleting: policies.includes('delete'),
    isCompacting: policies.includes('compact'),
    retentionMs: number('retention.ms'),
    retentionBytes: number('retention.bytes'),
    localRetentionMs: localRetention('local.retention.ms', 'retention.ms'),
    localRetentionBytes: localRetention('local.retention.bytes', 'retention.bytes'),
    isArchiving,
    uploadLagMaxMs: number('tier.upload.max.lag.ms'),
    stores: listItems(text('tier.stores')),
    ackStores: number('tier.ack.stores'),
    ...(coldAfterMs >= 0 && {
      cold: { afterMs: coldAfterMs, classes: listItems(text('tier.cold.class')) },
    }),
    ...(lockMode !== 'none' && { lockMode }),
    ...schemaRulesOf(text),
    ...schemaContextOf(text),
    deleteRetentionMs: number('delete.retention.ms'),
    minCompactionLagMs,
    maxCompactionLagMs: Math.max(minCompactionLagMs, number('max.compaction.lag.ms')),
    minCleanableDirtyRatio: number('min.cleanable.dirty.ratio'),
    segmentBytes: number('segment.bytes'),
    segmentMs: number('segment.ms'),
    messageBytesMax: number('max.message.bytes'),
    recordBytesMax: number('max.decompressed.message.bytes'),
    timestampType: text('message.timestamp.type') as TopicSettings['timestampType'],
    // Retention would delete an older record before it gets a lock.
    timestampBeforeMaxMs: Math.min(
      number('message.timestamp.before.max.ms'),
      lockMode === 'none' ? Infinity : number('retention.ms'),
    ),
    timestampAfterMaxMs: number('message.timestamp.after.max.ms'),
    compressionType: text('compression.type') as TopicSettings['compressionType'],
    ackAfter: ackAfter as TopicSettings['ackAfter'],
    flushMs: number('flush.ms'),
    flushBytes: number('flush.bytes'),
    readQuorum: number('read.quorum'),
    writeQuorum: number('write.quorum'),
    acceptsDeadLetters: booleanOf(text('errors.deadletterqueue.group.enable')),
    queueTopic: text('queue.topic'),
    retryOffset: number('queue.retry.offset'),
    allowsUncleanElection: booleanOf(text('unclean.leader.election.enable')),
    minInsyncReplicas: number('min.insync.replicas'),
    // A table cannot set this mode, but the default may have changed since.
    replicationMode: table !== null && mode === 'available' ? 'majority' : mode,
    isRegistry: booleanOf(text('schema.registry.enable')),
    table,
    ...(booleanOf(text('iceberg.enable')) && {
      iceberg: {
        commitMs: number('iceberg.commit.interval.ms'),
        lossyRebuildId: number('iceberg.rebuild.lossy.id'),
        rebuildId: number('iceberg.rebuild.id'),
        snapshotRetentionMs: number('iceberg.snapshot.retention.ms'),
      },
    }),
  }
}

/**
 * Returns the write quorum W and the seal quorum R for N `replicas`. W + R > N holds except in
 * `available` mode, which may lose acknowledged records. min.insync.replicas raises W, up to N.
 */
export const quorumOf = (
  settings: Pick<TopicSettings, 'replicationMode' | 'minInsyncReplicas' | 'writeQuorum'>,
  replicas: number,
): { readonly write: number; readonly seal: number } => {
  const { replicationMode, minInsyncReplicas, writeQuorum } = settings
  const base = { majority: Math.floor(replicas / 2) + 1, strong: replicas, available: 1 }
  // A partition with one replica has two members while it moves, and then needs both.
  const explicit = Math.max(writeQuorum, replicationMode === 'available' ? 1 : 2)
  const wanted = writeQuorum > 0 && replicationMode !== 'strong' ? explicit : base[replicationMode]
  const write = Math.min(replicas, Math.max(wanted, minInsyncReplicas))
  return { write, seal: replicationMode === 'available' ? 1 : replicas - write + 1 }
}

/**
 * Returns the reason why the quorum settings do not fit N `replicas`, or null. As in Kafka,
 * min.insync.replicas may exceed N.
 */
export const quorumFault = (settings: TopicSettings, replicas: number): string | null => {
  const { writeQuorum, readQuorum, replicationMode } = settings
  if (writeQuorum === 0 || writeQuorum > replicas) {
    return (
      `write.quorum=${writeQuorum} does not fit ${replicas} replica(s): ` +
      `use 1 to ${replicas}, or -1`
    )
  }
  if (writeQuorum > 0 && writeQuorum < replicas && replicationMode === 'strong') {
    return `write.quorum=${writeQuorum} contradicts replication.mode=strong: set one of them`
  }
  if (writeQuorum === 1 && replicas > 1 && replicationMode !== 'available') {
    return (
      `write.quorum=1 with ${replicas} replicas can lose acknowledged records: ` +
      'raise it, or accept that with replication.mode=available'
    )
  }
  const { write } = quorumOf(settings, replicas)
  if (readQuorum === 1 || (readQuorum >= write && readQuorum <= replicas)) return null
  return (
    `read.quorum=${readQuorum} does not fit ${replicas} replica(s) with a write quorum of ` +
    `${write}: use 1, or ${write} to ${replicas}`
  )
}
