// Applies a broker's rules to a batch before the intake acknowledges it. A gateway knows the
// topic's settings, but not its log. Only the drain can therefore find a gap in a producer's
// sequence, an old epoch or a reused key.
import { equalBytes } from '../../src/base/bytes.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import { REGISTRY_SETTING, SCHEMAS_TOPIC } from '../../src/cluster/topic-name.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { RecordCursor } from '../../src/record/cursor.ts'
import { HEADER_BYTES } from '../../src/record/header.ts'
import { recordsSection, type RecordTools, type SectionSource } from '../../src/record/section.ts'
import { BatchVerdict, validateBatch, type BatchRules } from '../../src/record/validate.ts'
import { WRITE } from '../../src/services/tables/core/conflicts/stored-write.ts'
import { headersFault, keyFault, partitionOf } from '../../src/services/tables/core/record.ts'
import { wordOf } from '../../src/services/tables/routes/parameters.ts'
import type { IntakeBatch } from '../../src/tier/intake/intake-object.ts'
import type { CachedTopic } from '../topic-cache.ts'

/** Kafka's default for `message.timestamp.after.max.ms`. */
const AFTER_MS_MAX = 3_600_000
/** Brokers validate HTTP requests as the newest Produce version. */
const PRODUCE_VERSION = 13

type Tools = RecordTools & SectionSource & { readonly clock: Pick<Clock, 'wallMs'> }

/** Throws the KafkaError with which a broker would reject the batch. */
export function checkBatch(tools: Tools, topic: CachedTopic, batch: IntakeBatch): void {
  const { name, settings } = topic.info
  topic.checkWritable()
  if (name === SCHEMAS_TOPIC && wordOf(settings, REGISTRY_SETTING) === 'true') {
    throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, `${name} holds the schema registry.`)
  }
  const verdict = new BatchVerdict()
  if (!validateBatch(batch.bytes, rulesOf(tools, topic), tools, verdict)) {
    throw new KafkaError(verdict.code, verdict.message ?? 'The batch is invalid')
  }
  if (verdict.transactional) {
    throw new KafkaError(ErrorCode.INVALID_TXN_STATE, 'A transactional batch needs a transaction')
  }
  if (verdict.codec !== 'none' && wordOf(settings, 'compression.type') === 'uncompressed') {
    const { from, end } = recordsSection(batch.bytes, 0, tools)
    if (HEADER_BYTES + end - from > topic.batchBytesMax) {
      throw new KafkaError(ErrorCode.MESSAGE_TOO_LARGE, 'Recompressed batch exceeds the limit')
    }
  }
  if (wordOf(settings, 'table.enable') !== 'true') return
  const cursor = new RecordCursor(recordsSection(batch.bytes, 0, tools))
  while (cursor.next()) {
    const fault = tableFault(topic, batch.partition, cursor)
    if (fault !== null) throw new KafkaError(ErrorCode.INVALID_RECORD, fault)
  }
}

function rulesOf({ clock, decompressedMax }: Tools, topic: CachedTopic): BatchRules {
  const { settings } = topic.info
  const isAppendTime = wordOf(settings, 'message.timestamp.type') === 'logappendtime'
  const isLocked = !['', 'none'].includes(wordOf(settings, 'tier.lock.mode'))
  return {
    maxBytes: topic.batchBytesMax,
    decompressedMax,
    recordBytesMax: Number(settings['max.decompressed.message.bytes'] ?? Infinity),
    compacted: topic.isCompacted,
    timestampType: isAppendTime ? 'append' : 'create',
    beforeMaxMs: Math.min(
      Number(settings['message.timestamp.before.max.ms'] ?? Infinity),
      isLocked ? Number(settings['retention.ms']) : Infinity,
    ),
    afterMaxMs: Number(settings['message.timestamp.after.max.ms'] ?? AFTER_MS_MAX),
    nowMs: clock.wallMs(),
    produceVersion: PRODUCE_VERSION,
  }
}

function tableFault({ info }: CachedTopic, partition: number, cursor: RecordCursor): string | null {
  const [key, headers] = [cursor.key(), cursor.headers()]
  const fault = keyFault(key) ?? headersFault(headers)
  if (fault !== null || key === null) return fault
  // The drain would merge the record like a put.
  if (headers.some((header) => equalBytes(header.key, WRITE))) {
    return 'Only a gateway may write the header stratalog-write to the intake'
  }
  const wanted = partitionOf(key, info.partitions)
  if (wanted === partition) return null
  return `The key of record ${cursor.index} belongs in partition ${wanted}, not in ${partition}`
}
