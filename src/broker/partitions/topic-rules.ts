// Derives the settings of a partition's log and of its leader from the settings of its topic.
import { MiB } from '../../base/units.ts'
import type { Settings } from '../../config/settings.ts'
import type { TopicSettings } from '../../config/topic-values.ts'
import type { LogSettings } from '../../log/store/log-host.ts'
import type { TopicRules } from '../../replication/partition.ts'

/** Lower bound of the limit on a produced batch's decompressed size. */
const DECOMPRESSED_MIN = 64 * MiB

/** The settings of a partition log. */
export function logSettings(values: TopicSettings, settings: Settings): LogSettings {
  const { isCompacting, maxCompactionLagMs } = values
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
          lagMinMs: values.minCompactionLagMs,
          lagMaxMs: maxCompactionLagMs,
          dirtyRatioMin: values.minCleanableDirtyRatio,
        }
      : null,
    archive: values.isArchiving
      ? {
          localRetentionMs: values.localRetentionMs,
          localRetentionBytes: values.localRetentionBytes,
          lagMaxMs: values.uploadLagMaxMs,
        }
      : null,
    stores: values.stores,
    ackStores: values.ackStores,
    flushMs: values.flushMs,
    flushBytes: values.flushBytes,
    producerExpirationMs: settings.broker.producerIdExpirationMs,
  }
}

/** The rules that a leader applies to requests. */
export function topicRules(values: TopicSettings): TopicRules {
  const { compressionType } = values
  return {
    maxBytes: values.messageBytesMax,
    decompressedMax: Math.max(DECOMPRESSED_MIN, values.messageBytesMax * 4),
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

/**
 * The settings with which a log opens. Recovery treats a hole in an `fsync` log as corruption, but
 * records from before a change of `ack.after` may be torn. The replica applies the real level.
 */
export const openingSettings = (settings: LogSettings, mayBeTorn: boolean): LogSettings =>
  mayBeTorn && settings.ackAfter === 'fsync' ? { ...settings, ackAfter: 'write' } : settings
