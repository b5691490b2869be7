// Derives the settings of a partition's log and of its leader from the settings of its topic.
import { ErrorCode } from '../../base/error-codes.ts'
import { MiB } from '../../base/units.ts'
import { HEALING_LEVEL, hasLevel } from '../../cluster/decide/features.ts'
import { AHEAD_ADVICE, storesAhead } from '../../cluster/decide/history.ts'
import { mayHavePlaceholders, storageOf } from '../../cluster/decide/storage-mode.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { isInternalTopic } from '../../cluster/topic-name.ts'
import { MAIN_STORE } from '../../config/broker-values.ts'
import type { Settings } from '../../config/settings.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import type { TopicRules } from '../../replication/partition.ts'
import type { WriteRules } from '../policies/appends.ts'

/** Lower bound of the limit on a produced batch's decompressed size. */
const DECOMPRESSED_MIN = 64 * MiB

/** The `max.compaction.lag.ms` of an archived topic that has no limit: seven days. */
const ARCHIVED_LAG_MS = 7 * 86_400_000
/** The longest upload lag of the registry's topic. All other uploads wait for it. */
const REGISTRY_LAG_MS = 1_000

const UPLOAD_LAG = 'tier.upload.max.lag.ms'

/** Whether every broker knows the archives of compacted topics. */
export const archivesCompacted = (image: ClusterImage): boolean =>
  image.isAlone || hasLevel(image, HEALING_LEVEL)

/** The settings of a topic. A coordinator's state reaches the bucket in snapshots instead. */
export function topicSettingsOf(
  image: ClusterImage,
  settings: Settings,
  topic: TopicImage,
): TopicSettings {
  const { name, configs } = topic
  const values = settings.topic(configs)
  if (mayHavePlaceholders(image, topic)) {
    const hasOwnLag = configs.has(UPLOAD_LAG) || UPLOAD_LAG in settings.inheritedByTopics()
    const isPacked = storageOf(image, topic) === 'bucket'
    // A new default may ask for compaction. Archived placeholders are of no use on a disk.
    const packing = { mayLag: isPacked && !hasOwnLag }
    return { ...values, isCompacting: false, packing, ...(isPacked && { localRetentionBytes: 0 }) }
  }
  if (!values.isArchiving || !values.isCompacting) return values
  const isArchiving = archivesCompacted(image) && !isInternalTopic(name)
  return isArchiving ? values : { ...values, isArchiving }
}

/** The settings of a partition log. */
export function logSettings(values: TopicSettings, settings: Settings): LogSettings {
  const { isCompacting, isArchiving, minCompactionLagMs } = values
  // Deleted values must leave the bucket in a bounded time.
  const isUnbounded = isArchiving && values.maxCompactionLagMs >= Number.MAX_SAFE_INTEGER
  const maxCompactionLagMs = isUnbounded
    ? Math.max(ARCHIVED_LAG_MS, minCompactionLagMs)
    : values.maxCompactionLagMs
  // A topic's own lag or retention is a deadline for its values. A restore never truncates the
  // registry.
  const keepsPast = isCompacting && isUnbounded && !values.isDeleting && !values.isRegistry
  return {
    ackAfter: values.ackAfter,
    segmentBytes: values.segmentBytes,
    // The active segment is never compacted, so it must roll within the maximum compaction lag.
    segmentMs: isCompacting ? Math.min(values.segmentMs, maxCompactionLagMs) : values.segmentMs,
    retentionBytes: values.retentionBytes,
    retentionMs: values.retentionMs,
    deletes: values.isDeleting,
    compaction: isCompacting
      ? {
          deleteRetentionMs: values.deleteRetentionMs,
          lagMinMs: minCompactionLagMs,
          lagMaxMs: maxCompactionLagMs,
          dirtyRatioMin: values.minCleanableDirtyRatio,
        }
      : null,
    archive: isArchiving
      ? {
          // Compaction reads only the local log.
          localRetentionMs: isCompacting ? -1 : values.localRetentionMs,
          localRetentionBytes: isCompacting ? -1 : values.localRetentionBytes,
          lagMaxMs: Math.min(values.uploadLagMaxMs, values.isRegistry ? REGISTRY_LAG_MS : Infinity),
          ...values.packing,
          ...(keepsPast && { pastMs: settings.broker.tierRestoreWindowMs }),
        }
      : null,
    stores: values.stores,
    ackStores: values.ackStores,
    ...(values.cold && { cold: values.cold }),
    ...(values.lockMode && { lockMode: values.lockMode }),
    flushMs: values.flushMs,
    flushBytes: values.flushBytes,
    producerExpirationMs: settings.broker.producerIdExpirationMs,
    ...(values.packing && { mayHavePlaceholders: true }),
  }
}

/** The rules that a leader applies to requests. */
export function topicRules(values: TopicSettings): TopicRules {
  const { compressionType } = values
  return {
    maxBytes: values.messageBytesMax,
    decompressedMax: Math.max(DECOMPRESSED_MIN, values.messageBytesMax * 4),
    recordBytesMax: values.recordBytesMax,
    compacted: values.isCompacting,
    timestampType: values.timestampType === 'LogAppendTime' ? 'append' : 'create',
    beforeMaxMs: values.timestampBeforeMaxMs,
    afterMaxMs: values.timestampAfterMaxMs,
    readQuorum: values.readQuorum,
    nowMs: 0,
    produceVersion: 0,
    compression: compressionType === 'uncompressed' ? 'none' : compressionType,
  }
}

/** The rules of a topic's leaders. New records must not get the offsets of archived ones. */
export function rulesIn(
  image: ClusterImage,
  values: TopicSettings,
  writes: WriteRules,
): TopicRules {
  const rules = { ...topicRules(values), readOnly: writes.readOnly, copied: writes.copied }
  const [store = MAIN_STORE] = values.stores
  if (rules.readOnly || !values.isArchiving || !storesAhead(image).includes(store)) return rules
  const message = `The store ${store} is ahead of this cluster's disks. ${AHEAD_ADVICE}`
  const code = ErrorCode.KAFKA_STORAGE_ERROR
  return { ...rules, readOnly: { code, message, isCopy: false, isDraining: false } }
}

/**
 * The settings with which a log opens. Recovery treats a hole in an `fsync` log as corruption, but
 * records from before a change of `ack.after` may be torn. The replica applies the real level.
 */
export const openingSettings = (settings: LogSettings, mayBeTorn: boolean): LogSettings =>
  mayBeTorn && settings.ackAfter === 'fsync' ? { ...settings, ackAfter: 'write' } : settings
