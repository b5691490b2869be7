// From a request to the log: reads the body by its content type, finds the partition of each record
// as Kafka's clients do, and appends. Everything a client can get wrong is found before the first
// record is appended.
import type { Context } from 'hono'
import { eachAtOnce } from '../../src/flow/each.ts'
import type { NewRecord } from '../../src/record/builder.ts'
import type { RecordHeader } from '../../src/record/cursor.ts'
import { murmur2 } from '../../src/record/partitioner.ts'
import { may } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { BATCH_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import { jsonText } from '../json/json-text.ts'
import { recordsOfJson, recordsOfLines } from '../json/records-in.ts'
import type { IncomingRecord } from '../json/records-in.ts'
import { ProblemError, badRequest } from '../problems.ts'
import { PARTITION_MAX, wholeOf } from '../query.ts'
import type { KnownTopic, Topics } from '../topics.ts'
import type { Relay, Relayed } from '../upstream/relay.ts'
import { isUnknownTopic, partialFailure, placedJson, worstOf } from './answer.ts'
import type { Placed } from './answer.ts'
import { Batcher } from './batcher.ts'
import type { Outcome } from './batcher.ts'
import { appendOnce, checkWhole, onceOf } from './exactly-once.ts'
import type { Once } from './exactly-once.ts'
import { Intake } from './intake.ts'
import { Lines, RecordList } from './records.ts'
import type { Records } from './records.ts'

const utf8 = new TextEncoder()
const decoder = new TextDecoder()
const TYPE_HEADER = utf8.encode('content-type')
const JSON_HEADERS = { 'content-type': JSON_TYPE }

/** What says where records go, and how often they may come. */
const RELAYED: Relayed = {
  parameters: ['partition', 'envelope', 'key'],
  headers: ['content-type', 'idempotency-key', 'stratalog-key'],
  sign: ['content-type', JSON_TYPE],
}

/**
 * Partitions that a Worker appends to at the same time. Only six requests may wait for an answer
 * there, and without the sixth a health check would wait as well: a slow broker would look dead.
 */
const WORKER_APPENDS_MAX = 5

/** Records of a request for one partition. */
interface Part {
  readonly partition: number
  readonly records: Records
}

/** What the URL and headers say for all records. */
interface Common {
  readonly topic: KnownTopic
  readonly partition: number | null
  readonly key: Uint8Array | null
  readonly once: Once | null
}

/** Appends what requests bring. */
export class Produce {
  readonly #deps: GatewayDeps
  readonly #topics: Topics
  readonly #batcher: Batcher
  /** Null where records are refused while no broker answers. */
  readonly #intake: Intake | null

  constructor(deps: GatewayDeps, topics: Topics) {
    this.#deps = deps
    this.#topics = topics
    this.#batcher = new Batcher(deps)
    const { crypto, clock, inbox, compression, limits } = deps
    const decompressedMax = limits.decompressedBytesMax
    this.#intake =
      inbox === undefined
        ? null
        : new Intake({ crypto, clock, inbox, compression, decompressedMax })
  }

  /** Answers when the write quorum has all records of the request, or the bucket in its place. */
  async answer(context: Context): Promise<Response> {
    const name = context.req.param('topic') ?? ''
    const type = context.req.header('content-type') ?? ''
    const isBatch = essenceOf(type) === BATCH_TYPE
    const topic = this.#topics.recent(name) ?? (await this.#find(context, name, isBatch))
    const common = commonOf(context, topic, this.#deps.decodesHeaders === true)
    const { compression, limits, relay } = this.#deps
    const bodyOptions = { bodyBytesMax: limits.bodyBytesMax, compression }
    const body = await readBody(context, bodyOptions)
    const mode = modeOf(context)
    if (isBatch) {
      const place = batchPlace(common)
      await this.#topics.having(place, topic)
      return this.#answer(context, common, mode, {
        append: () => this.#appendBatch(common, place, body),
        take: (intake) => intake.takeBatch(topic, place, body),
      })
    }
    const parts = this.#partsOf(context, common, body, type)
    checkParts(topic, parts)
    const last = parts.reduce((most, { partition }) => Math.max(most, partition), 0)
    if (last >= topic.info.partitions) await this.#topics.having(last, topic)
    return this.#answer(context, common, mode, {
      append: () =>
        relay !== undefined && parts.length > 1 && isPlain(context)
          ? this.#relay(relay, context, body)
          : this.#appendParts(common, parts),
      take: (intake) => intake.take(topic, common.once, parts),
    })
  }

  /**
   * The topic, made if it has to be and may be: Kafka, too, asks who names a new one whether he may
   * create it. A batch makes none, as in Kafka; gateways send them to what may have been deleted.
   */
  #find(context: Context, name: string, isBatch: boolean): Promise<KnownTopic> {
    const call = callOf(context, this.#deps.clock)
    return this.#topics.find(name, !isBatch && may(context, 'admin', name), call)
  }

  /** Appends, or lets the bucket take what brokers cannot, or what is meant for it. */
  async #answer(
    context: Context,
    { once, topic }: Common,
    mode: 'append' | 'intake',
    ways: {
      readonly append: () => Promise<Placed[] | Response>
      readonly take: (intake: Intake) => Promise<string>
    },
  ): Promise<Response> {
    const intake = this.#intake
    if (mode === 'append') {
      const { append } = ways
      try {
        const placed = await (intake?.follow(topic.info.id, append) ?? append())
        return placed instanceof Response
          ? placed
          : context.body(placedJson(placed), 200, JSON_HEADERS)
      } catch (error) {
        if (intake?.mayTake(error, once) !== true) throw error
      }
    }
    if (intake === null) throw badRequest("There is no intake here: leave out '?mode=intake'.")
    const receipt = await ways.take(intake)
    const location = `/v1/receipts/${receipt}`
    return context.json({ receipt, state: 'pending' }, 202, { location })
  }

  #partsOf(context: Context, common: Common, body: Uint8Array, type: string): Part[] {
    const essence = essenceOf(type)
    const timestampMs = this.#deps.clock.wallMs()
    const { key } = common
    const { recordsMax } = this.#deps.limits
    const defaults = { timestampMs, key, recordsMax }
    if (essence === JSON_TYPE) {
      return partsOfRecords(common, recordsOfJson(body, defaults), body.length)
    }
    if (essence === LINES_TYPE) {
      if (context.req.query('envelope') === 'true') {
        return partsOfRecords(common, recordsOfLines(body, defaults), body.length)
      }
      const lines = new Lines(jsonText(body), key, timestampMs)
      if (lines.count > recordsMax) {
        throw badRequest(`A request brings at most ${recordsMax} lines: send the rest in another.`)
      }
      return lines.count === 0
        ? []
        : [{ partition: choose(common, key, lines.bytes), records: lines }]
    }
    const headers = type === '' ? [] : headersOfType(type)
    const records = new RecordList([{ timestampMs, key, value: body, headers }])
    return [{ partition: choose(common, key, records.bytes), records }]
  }

  /** Has a broker append to all partitions: from here each would be a request of its own. */
  async #relay(relay: Relay, context: Context, body: Uint8Array): Promise<Response> {
    const answer = await relay.post(context, RELAYED, body)
    if (answer.status === 404) this.#topics.forget(context.req.param('topic') ?? '')
    return answer
  }

  async #appendParts(common: Common, parts: readonly Part[]): Promise<Placed[]> {
    const { topic, once } = common
    const [only] = parts
    if (once !== null && parts.length > 1) {
      // The last one must not turn out too large when the first is appended.
      for (const { records } of parts) checkWhole(this.#deps, records, topic.batchBytesMax)
    }
    const outcomes =
      only !== undefined && parts.length === 1
        ? [await this.#append(topic, once, only)]
        : await this.#appendEach(topic, once, parts)
    const placed = outcomes.flatMap((outcome) => outcome.placed)
    const failures = outcomes.flatMap(({ failure }) => (failure === null ? [] : [failure]))
    if (failures.length === 0) return placed
    const worst = worstOf(failures)
    if (isUnknownTopic(worst)) this.#topics.forget(topic.info.name)
    throw partialFailure(worst, placed)
  }

  async #appendEach(
    topic: KnownTopic,
    once: Once | null,
    parts: readonly Part[],
  ): Promise<Outcome[]> {
    const outcomes: Outcome[] = []
    const atOnce = this.#deps.isolated === true ? WORKER_APPENDS_MAX : parts.length
    await eachAtOnce(parts.entries(), atOnce, async ([index, part]) => {
      outcomes[index] = await this.#append(topic, once, part)
    })
    return outcomes
  }

  async #append(
    topic: KnownTopic,
    once: Once | null,
    { partition, records }: Part,
  ): Promise<Outcome> {
    const to = { topic: topic.info.name, partition }
    const { batchBytesMax } = topic
    if (once === null) {
      const batcher = this.#deps.isolated === true ? new Batcher(this.#deps) : this.#batcher
      return batcher.append(to, records, batchBytesMax)
    }
    try {
      const target = { to, topicId: topic.info.id, batchBytesMax }
      const deps = { ...this.#deps, decompressedMax: this.#deps.limits.decompressedBytesMax }
      const appended = await appendOnce(deps, target, once, records)
      const placed = appended.map(({ baseOffset, endOffset, isDuplicate }) => {
        return { partition, baseOffset, endOffset, duplicate: isDuplicate }
      })
      return { placed: joined(placed), failure: null }
    } catch (failure) {
      return { placed: [], failure }
    }
  }

  async #appendBatch({ topic }: Common, partition: number, batch: Uint8Array): Promise<Placed[]> {
    try {
      const appended = await this.#deps.upstream.append(
        { topic: topic.info.name, partition },
        batch,
      )
      const { baseOffset, endOffset, isDuplicate: duplicate } = appended
      return [{ partition, baseOffset, endOffset, duplicate }]
    } catch (error) {
      if (isUnknownTopic(error)) this.#topics.forget(topic.info.name)
      throw error
    }
  }
}

function modeOf(context: Context): 'append' | 'intake' {
  const mode = context.req.query('mode') ?? 'append'
  if (mode === 'append' || mode === 'intake') return mode
  throw badRequest("'mode' is append or intake.")
}

function batchPlace({ partition, once }: Common): number {
  if (partition === null) throw badRequest("A batch needs '?partition=': it is stored as it is.")
  if (once !== null) throw badRequest('A batch names its producer itself: send no such header.')
  return partition
}

/** Everything that a client can get wrong about sizes. */
function checkParts(topic: KnownTopic, parts: readonly Part[]): void {
  if (parts.length === 0) throw badRequest('There are no records in the body.')
  for (const { records } of parts) {
    if (records.bytesMax > topic.batchBytesMax) throw tooLarge(topic)
  }
}

function commonOf(context: Context, topic: KnownTopic, isDecoded: boolean): Common {
  const partition = wholeOf(context, 'partition', { min: 0, max: PARTITION_MAX })
  const once = onceOf((name) => context.req.header(name))
  const text = context.req.query('key')
  if (text !== undefined) return { topic, partition, key: utf8.encode(text), once }
  const header = context.req.header('stratalog-key')
  return { topic, partition, key: header === undefined ? null : keyIn(header, isDecoded), once }
}

/** The key in a header. Workers have lost bytes that are no UTF-8, so nobody takes such a key. */
function keyIn(header: string, isDecoded: boolean): Uint8Array {
  const key = isDecoded ? utf8.encode(header) : Uint8Array.from(header, (c) => c.charCodeAt(0))
  if (!decoder.decode(key).includes('\ufffd')) return key
  throw badRequest('Stratalog-Key is no UTF-8: send such a key as {"base64": "…"} in JSON.')
}

/** The partition for `bytes` of records that do not name theirs: all with the same key. */
function choose(common: Common, key: Uint8Array | null, bytes: number): number {
  const { topic, partition, once } = common
  if (partition !== null) return partition
  const count = topic.info.partitions
  if (once?.kind === 'producer' && key !== null && count > 1) throw onePartition()
  if (key === null && once === null) return topic.sticky(bytes)
  // A repeat has to come to the partition of the original.
  return (murmur2(key ?? utf8.encode(once?.name)) & 0x7fffffff) % count
}

/** Whether all that the headers say can be said again: runtimes write others than ASCII anyhow. */
const isPlain = ({ req }: Context): boolean =>
  RELAYED.headers.every((name) => /^[ -~]*$/.test(req.header(name) ?? ''))

const onePartition = (): ProblemError =>
  badRequest("Producer-Seq counts the requests to one partition: name it with '?partition='.")

function partsOfRecords(common: Common, records: readonly IncomingRecord[], bytes: number): Part[] {
  const byPartition = new Map<number, NewRecord[]>()
  let keyless: number | null = null
  for (const record of records) {
    let { partition } = record
    if (partition === null && record.key !== null) partition = choose(common, record.key, 0)
    partition ??= keyless ??= choose(common, null, bytes)
    const list = byPartition.get(partition)
    if (list === undefined) byPartition.set(partition, [record])
    else list.push(record)
  }
  if (common.once?.kind === 'producer' && byPartition.size > 1) throw onePartition()
  return Array.from(byPartition, ([partition, list]) => {
    return { partition, records: new RecordList(list) }
  })
}

const tooLarge = ({ batchBytesMax }: KnownTopic): ProblemError =>
  new ProblemError({
    status: 413,
    type: 'too-large',
    title: 'Too large',
    detail: `A record of this topic has less than ${batchBytesMax} bytes (max.message.bytes).`,
    more: { bytesMax: batchBytesMax },
  })

/** One range where a batch follows the one before. */
function joined(placed: readonly Placed[]): Placed[] {
  const [one, two] = placed
  if (one === undefined || two === undefined || one.endOffset !== two.baseOffset) return [...placed]
  return [{ ...one, endOffset: two.endOffset, duplicate: one.duplicate && two.duplicate }]
}

/** A content type without its parameters. */
function essenceOf(type: string): string {
  const end = type.indexOf(';')
  return (end < 0 ? type : type.slice(0, end)).trim().toLowerCase()
}

const headersOfType = (type: string): RecordHeader[] => [
  { key: TYPE_HEADER, value: utf8.encode(type) },
]
