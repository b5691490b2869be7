// The table of topic settings: all those of Kafka 4.4, plus Stratalog's own. Defaults are defined
// only here and in the broker table. An ignored Kafka setting is marked with `noEffect`. A value
// that requests a guarantee the broker cannot give is rejected.
import { ICEBERG_SETTINGS } from '../services/iceberg/settings.ts'
import { QUEUE_SETTINGS } from '../services/queues/settings.ts'
import { SCHEMA_SETTINGS } from '../services/schemas/settings.ts'
import { TABLE_SETTINGS } from '../services/tables/settings.ts'
import { INT_MAX, LONG_MAX, listItems, ROWS, rowsOf, type Setting } from './setting.ts'
import { STORAGE_MODE } from '../services/diskless/settings.ts'
import { classItem, isClassName, STORAGE_CLASSES } from '../ports/storage-classes.ts'

const { boolean, string, int, long, list } = ROWS
const double = rowsOf('double')

const HOUR_MS = 3_600_000
const FIXED_LEVEL =
  'The broker recompresses at a fixed level. ' +
  'Set the level in the producer and use compression.type=producer instead.'

/** The durability that a replica must reach before it counts towards the write quorum. */
export const ACK_AFTER = ['fsync', 'write', 'memory'] as const
/** How write and seal quorums follow from the number of replicas. */
export const REPLICATION_MODES = ['majority', 'strong', 'available'] as const
/** Compression of stored batches; `producer` keeps what the producer chose. */
export const COMPRESSION_TYPES = [
  'uncompressed',
  'zstd',
  'lz4',
  'snappy',
  'gzip',
  'producer',
] as const
/** Whether the producer or the broker assigns record timestamps. */
export const TIMESTAMP_TYPES = ['CreateTime', 'LogAppendTime'] as const

const onlyFalse =
  (reason: string) =>
  (value: string): string | null =>
    value === 'true' ? reason : null

const rejectDeleteOnDisable = onlyFalse(
  'archived data stays readable when tiering is disabled, so it can only be false',
)

const checkThrottledReplicas = (value: string): string | null =>
  value === '*' || listItems(value).every((item) => /^\d+:\d+$/.test(item))
    ? null
    : 'it must be "*" or a comma-separated list of partition:broker pairs'

const CLASS_NAMES = STORAGE_CLASSES.map(({ name }) => name).join(', ')

const checkClasses = (value: string): string | null =>
  listItems(value).every((item) => isClassName(classItem(item).text))
    ? null
    : `a class is infrequent, rare, offline, none or one of ${CLASS_NAMES}`

const retention: readonly Setting[] = [
  list(
    'cleanup.policy',
    'delete',
    'Cleanup mode: delete removes records by age and size, compact keeps the latest per key.',
    {
      oneOf: ['delete', 'compact'],
      repeatable: true,
      synonyms: [{ name: 'log.cleanup.policy' }],
    },
  ),
  long(
    'retention.ms',
    604_800_000,
    'Age in milliseconds at which records may be deleted; -1 is unlimited.',
    {
      min: -1,
      synonyms: [
        { name: 'log.retention.ms' },
        { name: 'log.retention.minutes', scale: 60_000 },
        { name: 'log.retention.hours', scale: HOUR_MS },
      ],
    },
  ),
  long(
    'retention.bytes',
    -1,
    'Partition size in bytes above which the oldest segments are deleted; -1 is unlimited.',
    {
      floor: -1,
      synonyms: [{ name: 'log.retention.bytes' }],
    },
  ),
  long(
    'local.retention.ms',
    -2,
    'Age at which the local copy of archived records may be deleted; -2 uses retention.ms.',
    {
      min: -2,
      synonyms: [{ name: 'log.local.retention.ms' }],
    },
  ),
  long(
    'local.retention.bytes',
    -2,
    'Bytes of a tiered partition to keep on local disk; -2 uses retention.bytes.',
    {
      min: -2,
      synonyms: [{ name: 'log.local.retention.bytes' }],
    },
  ),
  long(
    'delete.retention.ms',
    86_400_000,
    'How long in milliseconds a tombstone stays in a compacted topic.',
    {
      min: 0,
      synonyms: [{ name: 'log.cleaner.delete.retention.ms' }],
    },
  ),
  long('min.compaction.lag.ms', 0, 'Minimum age in milliseconds before a record is compacted.', {
    min: 0,
    synonyms: [{ name: 'log.cleaner.min.compaction.lag.ms' }],
  }),
  long(
    'max.compaction.lag.ms',
    LONG_MAX,
    'Maximum time in milliseconds that a record stays uncompacted.',
    {
      min: 1,
      synonyms: [{ name: 'log.cleaner.max.compaction.lag.ms' }],
    },
  ),
  double(
    'min.cleanable.dirty.ratio',
    0.5,
    'Fraction of a log that must be uncompacted before compaction starts.',
    {
      min: 0,
      max: 1,
      synonyms: [{ name: 'log.cleaner.min.cleanable.ratio' }],
    },
  ),
  long('file.delete.delay.ms', 60_000, 'Delay in milliseconds before a file is deleted.', {
    min: 0,
    synonyms: [{ name: 'log.segment.delete.delay.ms' }],
    noEffect: 'A segment file is deleted when its last reader releases it. Remove the setting.',
  }),
]

const segments: readonly Setting[] = [
  int('segment.bytes', 1_073_741_824, 'Size in bytes at which the active segment is sealed.', {
    min: 1_048_576,
    synonyms: [{ name: 'log.segment.bytes' }],
  }),
  long(
    'segment.ms',
    604_800_000,
    'Age in milliseconds at which a segment is sealed even if it is not full.',
    {
      min: 1,
      synonyms: [{ name: 'log.roll.ms' }, { name: 'log.roll.hours', scale: HOUR_MS }],
    },
  ),
  long('segment.jitter.ms', 0, 'Maximum random jitter subtracted from segment.ms.', {
    min: 0,
    synonyms: [{ name: 'log.roll.jitter.ms' }, { name: 'log.roll.jitter.hours', scale: HOUR_MS }],
    noEffect: 'Sealing a segment is cheap and needs no jitter. Remove the setting.',
  }),
  int('segment.index.bytes', 10_485_760, 'Size in bytes of the index of a segment.', {
    min: 4,
    synonyms: [{ name: 'log.index.size.max.bytes' }],
    noEffect:
      'The index grows with the segment, to at most 0.2 % of it. Use segment.bytes instead.',
  }),
  int('index.interval.bytes', 4096, 'Bytes of records between two entries of the index.', {
    min: 0,
    synonyms: [{ name: 'log.index.interval.bytes' }],
    noEffect: 'The index interval is fixed at 64 KiB. Remove the setting.',
  }),
  boolean('preallocate', 'false', 'Whether segment files are preallocated.', {
    synonyms: [{ name: 'log.preallocate' }],
    noEffect: 'The broker chooses an allocation strategy for the file system. Remove the setting.',
  }),
]

const records: readonly Setting[] = [
  int('max.message.bytes', 1_048_588, 'Maximum record batch size in bytes, after compression.', {
    min: 0,
    synonyms: [{ name: 'message.max.bytes' }],
  }),
  int(
    'max.decompressed.message.bytes',
    2_147_483_639,
    'Maximum record size in a compressed batch.',
    {
      min: 1,
      max: 2_147_483_639,
      synonyms: [{ name: 'max.decompressed.message.bytes' }],
    },
  ),
  string(
    'message.timestamp.type',
    'CreateTime',
    'Source of record timestamps: the producer (CreateTime) or the broker (LogAppendTime).',
    {
      oneOf: TIMESTAMP_TYPES,
      synonyms: [{ name: 'log.message.timestamp.type' }],
    },
  ),
  long(
    'message.timestamp.before.max.ms',
    LONG_MAX,
    'How far in milliseconds a record timestamp may be behind the broker clock.',
    {
      min: 0,
      synonyms: [{ name: 'log.message.timestamp.before.max.ms' }],
    },
  ),
  long(
    'message.timestamp.after.max.ms',
    3_600_000,
    'How far in milliseconds a record timestamp may be ahead of the broker clock.',
    {
      min: 0,
      synonyms: [{ name: 'log.message.timestamp.after.max.ms' }],
    },
  ),
  string(
    'compression.type',
    'producer',
    'Codec of stored batches; producer keeps the original codec.',
    {
      oneOf: COMPRESSION_TYPES,
      synonyms: [{ name: 'compression.type' }],
    },
  ),
  int('compression.gzip.level', -1, 'Compression level for gzip: 1 to 9, or -1 for the default.', {
    check: (value) =>
      Number(value) === -1 || (Number(value) >= 1 && Number(value) <= 9)
        ? null
        : 'it must be -1 or 1 to 9',
    synonyms: [{ name: 'compression.gzip.level' }],
    noEffect: FIXED_LEVEL,
  }),
  int('compression.lz4.level', 9, 'Compression level for lz4: 1 to 17.', {
    min: 1,
    max: 17,
    synonyms: [{ name: 'compression.lz4.level' }],
    noEffect: FIXED_LEVEL,
  }),
  int('compression.zstd.level', 3, 'Compression level for zstd: -131072 to 22.', {
    min: -131_072,
    max: 22,
    synonyms: [{ name: 'compression.zstd.level' }],
    noEffect: FIXED_LEVEL,
  }),
]

const durability: readonly Setting[] = [
  string(
    'ack.after',
    'fsync',
    'When a batch is acknowledged: synced to disk (fsync), passed to ' +
      'the OS (write), or cached (memory).',
    {
      oneOf: ACK_AFTER,
      synonyms: [{ name: 'default.ack.after' }],
    },
  ),
  boolean('write.caching', 'false', 'If true, equivalent to ack.after=memory.'),
  long(
    'flush.ms',
    100,
    'With ack.after=memory, the maximum delay in milliseconds before records are flushed.',
    {
      min: 0,
      synonyms: [{ name: 'log.flush.interval.ms' }],
    },
  ),
  long(
    'flush.bytes',
    262_144,
    'With ack.after=memory, the unflushed bytes per partition that trigger a flush.',
    {
      min: 1,
    },
  ),
  long('flush.messages', LONG_MAX, 'Records between two forced flushes.', {
    min: 1,
    synonyms: [{ name: 'log.flush.interval.messages' }],
    noEffect: 'By default records are synced before they are acknowledged. Use ack.after instead.',
  }),
  int(
    'min.insync.replicas',
    1,
    'Minimum replicas that must acknowledge an acks=all write. Can only raise the write quorum.',
    {
      min: 1,
      max: INT_MAX,
      synonyms: [{ name: 'min.insync.replicas' }],
    },
  ),
  string(
    'replication.mode',
    'majority',
    'Write quorum: most replicas (majority), all (strong), or one (available, can lose records).',
    {
      oneOf: REPLICATION_MODES,
      synonyms: [{ name: 'default.replication.mode' }],
    },
  ),
  int(
    'write.quorum',
    -1,
    'Replicas that must hold a record before it is acknowledged. -1 follows replication.mode.',
    { min: -1, max: 32_767 },
  ),
  int(
    'read.quorum',
    1,
    'Replicas that confirm the leader before a read: 1, or at least the write quorum.',
    { min: 1, max: 32_767 },
  ),
  boolean(
    'errors.deadletterqueue.group.enable',
    'false',
    'Whether share groups may write dead letters to the topic.',
  ),
  boolean(
    'unclean.leader.election.enable',
    'false',
    'Whether a partition continues when too few replicas survive. Can lose acknowledged records.',
    { synonyms: [{ name: 'unclean.leader.election.enable' }] },
  ),
  list(
    'leader.replication.throttled.replicas',
    '',
    'Partitions whose leaders send to replicas at a throttled rate.',
    {
      repeatable: true,
      blankable: true,
      check: checkThrottledReplicas,
      noEffect:
        'All replicas that are being added are throttled. Use leader.replication.throttled.rate.',
    },
  ),
  list(
    'follower.replication.throttled.replicas',
    '',
    'Partitions whose replicas fetch at a throttled rate.',
    {
      repeatable: true,
      blankable: true,
      check: checkThrottledReplicas,
      noEffect:
        'All replicas that are being added are throttled. Use leader.replication.throttled.rate.',
    },
  ),
]

const tier: readonly Setting[] = [
  boolean('remote.storage.enable', 'false', 'Whether sealed segments are archived.', {
    synonyms: [{ name: 'remote.storage.enable' }],
  }),
  ...Object.entries({ 'remote.copy.lag.ms': 0, 'remote.copy.lag.bytes': -1 }).map(([name, value]) =>
    long(name, value, 'How far the archive may stay behind the sealed segments.', {
      min: -1,
      synonyms: [{ name: `log.${name}` }],
      noEffect: 'Sealed segments are uploaded at once. Remove the setting.',
    }),
  ),
  boolean('remote.log.copy.disable', 'false', 'Whether a tiered topic stops uploading segments.'),
  boolean(
    'remote.log.delete.on.disable',
    'false',
    'Whether disabling tiering deletes the archive. Only false is supported.',
    { check: rejectDeleteOnDisable },
  ),
  long(
    'tier.upload.max.lag.ms',
    600_000,
    'Maximum time a record of a tiered topic waits before its segment is sealed and archived.',
    { min: 1_000, synonyms: [{ name: 'tier.upload.max.lag.ms' }] },
  ),
  list(
    'tier.stores',
    '',
    'Stores that hold the archive, primary first. Empty keeps the primary, and updates no other.',
    { synonyms: [{ name: 'tier.stores' }] },
  ),
  int(
    'tier.ack.stores',
    1,
    'Number of listed stores that must hold a segment before it may leave the disk.',
    { min: 1, max: 16, synonyms: [{ name: 'tier.ack.stores' }] },
  ),
  long(
    'tier.cold.after.ms',
    -1,
    'Age of its newest record at which an archived segment moves to a cold class. -1 is never.',
    { min: -1 },
  ),
  list(
    'tier.cold.class',
    'rare',
    "The cold class: infrequent, rare, offline, none or a cloud's own name, or STORE:CLASS items.",
    { check: checkClasses },
  ),
  string(
    'tier.lock.mode',
    'none',
    'Locks each archived segment in the bucket until its retention ends. It cannot be undone.',
    { oneOf: ['none', 'governance', 'compliance'] },
  ),
]

/** All topic settings, sorted by name. */
export const TOPIC_SETTINGS: readonly Setting[] = [
  ...retention,
  ...segments,
  ...records,
  ...durability,
  ...tier,
  ...SCHEMA_SETTINGS,
  ...TABLE_SETTINGS,
  ...QUEUE_SETTINGS,
  ...ICEBERG_SETTINGS,
  STORAGE_MODE,
].sort((a, b) => (a.name < b.name ? -1 : 1))

const byName = new Map(TOPIC_SETTINGS.map((setting) => [setting.name, setting]))

/** Looks up a topic setting by name. */
export const topicSetting = (name: string): Setting | undefined => byName.get(name)
