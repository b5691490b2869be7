// Writes rejected and exhausted records to a group's dead-letter topic, in the format of KIP-1191.
// A letter is written at least once: a failover between its append and the archiving repeats it.
//
// The broker writes with its own authority. The topic must therefore opt in, and only a user who
// may write to it can name it (admin/dead-letter-rights.ts).
import { OperatingError } from '../../base/errors.ts'
import { MiB, offset } from '../../base/units.ts'
import type { TopicImage } from '../../cluster/image.ts'
import type { Codec } from '../../ports/compression.ts'
import { RECORD_OVERHEAD_BYTES } from '../../record/batch-writer.ts'
import { buildBatch, type NewRecord } from '../../record/builder.ts'
import * as header from '../../record/header.ts'
import { readBatch, type BatchRecord } from '../../record/reader.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Span } from '../../share/spans.ts'
import { groupSettings, type DeliveryDeps } from './context.ts'
import { READ_BYTES, offeredBatches } from './read-ahead.ts'

const ENABLE = 'errors.deadletterqueue.group.enable'
const HEADER_PREFIX = '__dlq.errors.'
const REJECTED = 'Offset rejected by client.'
const EXHAUSTED = 'Offset delivery count exceeded the threshold.'
/** An upper bound on the two lengths of a header. */
const HEADER_OVERHEAD_BYTES = 10
/** The size of one append, unless the topic allows less or one letter is larger. */
const BATCH_BYTES_MAX = MiB
/** The batches passed a smaller limit when they were produced. */
const DECOMPRESSED_MAX = 512 * MiB

const encoder = new TextEncoder()
const decoder = new TextDecoder()

/** The share partition whose records are discarded. */
export interface Source {
  readonly groupId: string
  readonly leader: Partition
  readonly signal: AbortSignal
}

/** Records of the log below `to`. `find` takes ascending offsets. */
interface Originals {
  readonly to: number
  readonly codec: Codec
  find(at: number): BatchRecord | undefined
}

const noOriginals = (to: number): Originals => ({ to, codec: 'none', find: () => undefined })

const sizeOf = ({ key, value, headers = [] }: NewRecord): number =>
  headers.reduce(
    (sum, each) => sum + HEADER_OVERHEAD_BYTES + each.key.length + (each.value?.length ?? 0),
    RECORD_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0),
  )

/**
 * Appends one batch of letters for the first of the `due` offsets, and returns the offset below
 * which all are durable. Throws an error whose message tells the operator what to change.
 */
export async function writeDeadLetters(
  deps: DeliveryDeps,
  source: Source,
  due: readonly Span[],
): Promise<number> {
  const { ports, settings, log } = deps
  const { groupId, leader, signal } = source
  const group = groupSettings(deps, groupId)
  const topic = await usableTopic(deps, group.deadLetterTopic)
  const originals = group.deadLettersCopy
    ? await readOriginals(deps, source, due[0]?.from ?? 0)
    : noOriginals(Infinity)
  const timestampMs = Math.floor(ports.clock.wallMs())
  const letters: NewRecord[] = []
  let room =
    Math.min(settings.topic(topic.configs).messageBytesMax, BATCH_BYTES_MAX) - header.HEADER_BYTES
  let end = 0
  filling: for (const { from, to, mark } of due) {
    for (let at = from; at < Math.min(to, originals.to); at++) {
      const { key = null, value = null, headers: own = [] } = originals.find(at) ?? {}
      const context = Object.entries({
        topic: leader.topic,
        partition: leader.index,
        offset: at,
        group: groupId,
        'delivery.count': mark.deliveries,
        message:
          (mark.isRejected ?? mark.deliveries < group.shareDeliveriesMax) ? REJECTED : EXHAUSTED,
      }).map(([name, text]) => ({
        key: encoder.encode(HEADER_PREFIX + name),
        value: encoder.encode(String(text)),
      }))
      // A producer must not be able to forge the context.
      const kept = own.filter((each) => !decoder.decode(each.key).startsWith(HEADER_PREFIX))
      const letter = { timestampMs, key, value, headers: [...kept, ...context] }
      room -= sizeOf(letter)
      if (room < 0 && letters.length > 0) break filling
      letters.push(letter)
      end = at + 1
    }
  }
  const target = { topicId: topic.id, partition: leader.index % topic.partitions.size }
  await log.append(target, buildBatch(letters, { codec: originals.codec }, ports), { signal })
  return end
}

/** Returns the topic if it accepts dead letters. Creates it first if the cluster allows that. */
async function usableTopic(deps: DeliveryDeps, name: string): Promise<TopicImage> {
  const { member, settings, log } = deps
  const { deadLetterPrefix, createsDeadLetterTopics } = settings.broker
  const refusal = (why: string): Error =>
    new OperatingError('refused', `The dead-letter topic ${name} ${why}`)
  if (!name.startsWith(deadLetterPrefix)) {
    throw refusal(
      `must start with "${deadLetterPrefix}": see errors.deadletterqueue.topic.name.prefix`,
    )
  }
  let remedy = `create it with ${ENABLE}=true`
  if (createsDeadLetterTopics && member.image().topicByName(name) === undefined) {
    const configs = [{ name: ENABLE, value: 'true' }]
    const spec = { name, partitions: -1, replicas: -1, assignments: [], configs }
    const [created] = await member.controller.createTopics([spec], false)
    remedy = created?.message ?? remedy
    await log.fresh.catchUp()
  }
  const topic = member.image().topicByName(name)
  if (topic === undefined) throw refusal(`does not exist: ${remedy}`)
  if (!settings.topic(topic.configs).acceptsDeadLetters) throw refusal(`needs ${ENABLE}=true`)
  return topic
}

/** Reads the log at `from`. A record that retention or compaction has removed is not found. */
async function readOriginals(
  { ports: { compression } }: DeliveryDeps,
  { leader, signal }: Source,
  from: number,
): Promise<Originals> {
  const { logStart } = leader.offsets
  if (from < logStart) return noOriginals(logStart)
  const limits = { maxBytes: READ_BYTES, atLeastOne: true, isolation: 0, signal } as const
  const read = await leader.read(offset(from), limits)
  const batches = offeredBatches(read).map((each) => ({
    ...each,
    bytes: new Uint8Array(each.bytes),
  }))
  read.release()
  if (read.code !== 0 || !leader.isOpen) {
    const why = read.why ?? 'the log of the broker says why'
    throw new OperatingError('retry', `Cannot read offset ${from} for its dead letter: ${why}`)
  }
  if (read.bytes === 0) return noOriginals(from + 1)
  let decodedTo = 0
  let decoded = new Map<number, BatchRecord>()
  const find = (at: number): BatchRecord | undefined => {
    const batch = at < decodedTo ? undefined : batches.find(({ to }) => at < to)
    if (batch !== undefined) {
      const records = readBatch(batch.bytes, 0, { compression, decompressedMax: DECOMPRESSED_MAX })
      decoded = new Map(Array.from(records, (record) => [record.offset, record]))
      decodedTo = batch.to
    }
    return decoded.get(at)
  }
  // A record that was compressed to fit its topic may need that again.
  const codec = (batches[0] && header.codec(batches[0].bytes, 0)) ?? 'none'
  return { to: read.nextOffset, codec, find }
}
