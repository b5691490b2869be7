// Handles produce requests. It parses the body by content type, partitions the records as Kafka
// clients do, and appends them. The gateway validates the whole request before it appends the first
// record.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import { forEachInSteps, type Steps } from '../../src/base/slices.ts'
import { forEachConcurrent } from '../../src/flow/for-each.ts'
import type { NewRecord } from '../../src/record/builder.ts'
import type { RecordHeader } from '../../src/record/cursor.ts'
import { HEADER_BYTES, isIdempotent } from '../../src/record/header.ts'
import { murmur2 } from '../../src/record/partitioner.ts'
import { AUDIT_TOPIC } from '../../src/security/audit/audit-event.ts'
import { parseReceipt, type IntakeName } from '../../src/tier/intake/intake-keys.ts'
import { callerOf, may } from '../auth/guard.ts'
import { readBody } from '../body.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { BATCH_TYPE, JSON_TYPE, LINES_TYPE } from '../media-types.ts'
import { jsonLines } from '../json/json-lines.ts'
import { recordsOfJson, recordsOfLines } from '../json/records-in.ts'
import type { IncomingRecord } from '../json/records-in.ts'
import { ProblemError, badRequest, forbidden } from '../problems.ts'
import { PARTITION_MAX, enumParameter, integerParameter } from '../query.ts'
import type { CachedTopic, TopicCache } from '../topic-cache.ts'
import type { Relay, RelayRule } from '../upstream/relay.ts'
import { isUnknownTopic, partialFailure, resultJson, worstOf } from './result.ts'
import type { AppendedRange } from './result.ts'
import { Batcher } from './batcher.ts'
import type { Outcome } from './batcher.ts'
import { encodingOf, forwardForSchemas } from './encoding.ts'
import { appendOnce, checkFitsOneBatch, parseIdempotency } from './exactly-once.ts'
import type { Idempotency } from './exactly-once.ts'
import { Intake, appendInTurn } from './intake.ts'
import { Parser } from './parser.ts'
import { Lines, RecordList } from './records.ts'
import type { Records } from './records.ts'

const utf8 = new TextEncoder()
const decoder = new TextDecoder()
const TYPE_HEADER = utf8.encode('content-type')
const JSON_HEADERS = { 'content-type': JSON_TYPE }

/** The parameters and headers that control parsing, partitioning and deduplication. */
const RELAY_RULE: RelayRule = {
  parameters: ['partition', 'envelope', 'key'],
  headers: ['content-type', 'idempotency-key', 'stratalog-key'],
  expectedHeader: ['content-type', JSON_TYPE],
}

/**
 * Maximum concurrent appends in a Worker. One of its six connections must stay free for health
 * checks, or a slow broker would look dead.
 */
const WORKER_APPENDS_MAX = 5

/** Where records may go: to a broker or else the intake, to the intake, or only to a broker. */
type Mode = 'append' | 'intake' | 'direct'

/** Records of a request for one partition. */
interface Part {
  readonly partition: number
  readonly records: Records
}

/** Options from the URL and headers that apply to all records. */
interface ProduceOptions {
  readonly topic: CachedTopic
  readonly partition: number | null
  readonly key: Uint8Array | null
  readonly idempotency: Idempotency | null
}

/** Appends the records of produce requests. */
export class ProduceHandler {
  readonly #deps: GatewayDeps
  readonly #topics: TopicCache
  readonly #batcher: Batcher
  readonly #parser: Parser
  /** Null without a store. Requests then fail while no broker is available. */
  readonly #intake: Intake | null

  constructor(deps: GatewayDeps, topics: TopicCache) {
    this.#deps = deps
    this.#parser = new Parser(deps)
    this.#topics = topics
    this.#batcher = new Batcher(deps)
    const { crypto, clock, inbox, compression, limits } = deps
    const decompressedMax = limits.decompressedBytesMax
    this.#intake =
      inbox === undefined
        ? null
        : new Intake({ crypto, clock, inbox, compression, decompressedMax })
  }

  /** Responds once the write quorum or the intake has all records of the request. */
  async handle(context: Context): Promise<Response> {
    const name = context.req.param('topic') ?? ''
    // The intake would otherwise acknowledge records that brokers later reject.
    if (name === AUDIT_TOPIC)
      throw forbidden('write this topic', 'only brokers write the audit log')
    const type = context.req.header('content-type') ?? ''
    const isBatch = essenceOf(type) === BATCH_TYPE
    const topic = this.#topics.cached(name) ?? (await this.findTopic(context, name, isBatch))
    const options = parseOptions(context, topic, this.#deps.decodesHeaders === true)
    const { compression, limits, clock } = this.#deps
    const body = await readBody(context, { bodyBytesMax: limits.bodyBytesMax, compression })
    try {
      return await this.#produce(context, options, body, type)
    } catch (error) {
      if (!isUnknownTopic(error)) throw error
      // Partitions and producer ids depend on the topic, so a new one needs new batches.
      const current = await this.#topics.reload(name, callOf(context, clock))
      if (current.info.id === topic.info.id) throw error
      return this.#produce(context, { ...options, topic: current }, body, type)
    }
  }

  async #produce(
    context: Context,
    options: ProduceOptions,
    body: Uint8Array,
    type: string,
  ): Promise<Response> {
    const { topic } = options
    const { name } = topic.info
    const { relay, payloads } = this.#deps
    const encoding = encodingOf(context)
    const encodes = (encoding.key ?? encoding.value) !== null
    const usesSchemas = encodes || (payloads?.validates(name) ?? topic.isValidated)
    // The intake would acknowledge records that no broker has validated.
    if (usesSchemas && modeOf(context) === 'intake') {
      throw badRequest("Records with schemas cannot wait in the intake: omit '?mode=intake'.")
    }
    const mode = usesSchemas && this.#intake !== null ? 'direct' : modeOf(context)
    const after = afterOf(context)
    if (after !== undefined && mode !== 'intake') throw badRequest("'after' requires mode=intake.")
    if (essenceOf(type) === BATCH_TYPE) {
      if (encodes) throw badRequest("A record batch is stored as it is: omit '?schema='.")
      const target = batchPartition(options)
      await this.#parser.idle(name)
      await this.#topics.requirePartition(target, topic)
      return this.#appendOrStore(context, options, mode, {
        append: () => this.#appendBatch(context, options, target, body),
        take: (intake, isInDoubt) => intake.acceptBatch(topic, target, body, { after, isInDoubt }),
        isIdempotent: body.length >= HEADER_BYTES && isIdempotent(body),
      })
    }
    const run = <T>(steps: Steps<T>): T | Promise<T> => this.#parser.run(name, body.length, steps)
    let parts: Part[]
    if (!usesSchemas) parts = await run(this.#partsOf(context, options, body, type))
    else if (payloads === undefined) return forwardForSchemas(this.#deps, context, RELAY_RULE, body)
    else {
      // The partition follows from the encoded key, as it does in a Kafka client.
      const records = await run(this.#recordsOf(context, options, body, type))
      const encoded = await payloads.encode(name, records, encoding)
      const steps = partsOfRecords(options, encoded, body.length)
      parts = await this.#parser.next.run(name, body.length, steps)
    }
    checkParts(topic, parts)
    const last = parts.reduce((max, { partition }) => Math.max(max, partition), 0)
    if (last >= topic.info.partitions) await this.#topics.requirePartition(last, topic)
    return this.#appendOrStore(context, options, mode, {
      append: () =>
        relay !== undefined && parts.length > 1 && hasAsciiHeaders(context)
          ? this.#relay(relay, context, body)
          : this.#appendParts(options, parts),
      take: (intake, isInDoubt) =>
        intake.accept(topic, options.idempotency, parts, { after, isInDoubt }),
      isIdempotent: options.idempotency !== null,
    })
  }

  /**
   * Looks up the topic. As in Kafka, it is auto-created only if the caller may create topics. A raw
   * batch never creates one, because another gateway may forward it to a deleted topic.
   */
  findTopic(context: Context, name: string, isBatch = false): Promise<CachedTopic> {
    const call = callOf(context, this.#deps.clock)
    const created = async (): Promise<void> =>
      callerOf(context)?.changed(`Topic:${name}`, 'created automatically')
    return this.#topics.find(name, !isBatch && may(context, 'create', name) && { created }, call)
  }

  /**
   * Stores keyless records that fit the topic, for a sender that accepts duplicates. The intake
   * therefore takes them after an unknown outcome too. Resolves once they are durable.
   */
  async store(context: Context, topic: CachedTopic, list: readonly NewRecord[]): Promise<void> {
    const options = { topic, partition: null, key: null, idempotency: null }
    const records = new RecordList(list)
    const parts = [{ partition: topic.stickyPartition(records.bytes), records }]
    await this.#appendOrStore(context, options, topic.isValidated ? 'direct' : 'append', {
      append: () => this.#appendParts(options, parts),
      take: (intake) => intake.accept(topic, null, parts),
      isIdempotent: true,
    })
  }

  /** Appends through the brokers, or uses the intake if they are unavailable or `mode` says so. */
  async #appendOrStore(
    context: Context,
    { topic }: ProduceOptions,
    mode: Mode,
    actions: {
      readonly append: () => Promise<AppendedRange[] | Response>
      readonly take: (intake: Intake, isInDoubt: boolean) => Promise<string>
      readonly isIdempotent: boolean
    },
  ): Promise<Response> {
    const intake = mode === 'direct' ? null : this.#intake
    let unknownOutcome: OperatingError | null = null
    if (mode !== 'intake') {
      const append =
        mode === 'direct' ? () => appendInTurn(this.#deps.clock, actions.append) : actions.append
      try {
        const ranges = await (intake?.appendAfterDrain(topic.info.id, append) ?? append())
        return ranges instanceof Response
          ? ranges
          : context.body(resultJson(ranges), 200, JSON_HEADERS)
      } catch (error) {
        if (intake?.canAccept(error, actions.isIdempotent) !== true) throw error
        if (error instanceof OperatingError && error.kind === 'fenced') unknownOutcome = error
      }
    }
    if (intake === null) throw badRequest("This gateway has no intake: omit '?mode=intake'.")
    // A failed append has already shown the topic's id to any broker that answers.
    if (mode === 'intake') await this.#topics.confirm(topic, callOf(context, this.#deps.clock))
    const receipt = await actions.take(intake, unknownOutcome !== null).catch((error: unknown) => {
      throw unknownOutcome ?? error
    })
    const location = `/v1/receipts/${receipt}`
    return context.json({ receipt, state: 'pending' }, 202, { location })
  }

  *#partsOf(
    context: Context,
    options: ProduceOptions,
    body: Uint8Array,
    type: string,
  ): Steps<Part[]> {
    const essence = essenceOf(type)
    const timestampMs = this.#deps.clock.wallMs()
    const { key } = options
    const { recordsMax } = this.#deps.limits
    const defaults = { timestampMs, key, recordsMax }
    if (essence === JSON_TYPE) {
      return yield* partsOfRecords(options, yield* recordsOfJson(body, defaults), body.length)
    }
    if (essence === LINES_TYPE) {
      if (context.req.query('envelope') === 'true') {
        return yield* partsOfRecords(options, yield* recordsOfLines(body, defaults), body.length)
      }
      const lines = new Lines(yield* jsonLines(body), key, timestampMs)
      if (lines.count > recordsMax) {
        throw badRequest(`A request can hold at most ${recordsMax} lines: split it into several.`)
      }
      return lines.count === 0
        ? []
        : [{ partition: choosePartition(options, key, lines.bytes), records: lines }]
    }
    const headers = type === '' ? [] : headersOfType(type)
    const records = new RecordList([{ timestampMs, key, value: body, headers }])
    return [{ partition: choosePartition(options, key, records.bytes), records }]
  }

  /** Like `#partsOf`, but in the order of the body. A single value loses its content type. */
  *#recordsOf(
    context: Context,
    { key }: ProduceOptions,
    body: Uint8Array,
    type: string,
  ): Steps<IncomingRecord[]> {
    const { clock, limits } = this.#deps
    const defaults = { timestampMs: clock.wallMs(), key, recordsMax: limits.recordsMax }
    if (essenceOf(type) === JSON_TYPE) return yield* recordsOfJson(body, defaults)
    if (essenceOf(type) !== LINES_TYPE) return [{ ...defaults, value: body, partition: null }]
    return yield* recordsOfLines(body, defaults, context.req.query('envelope') === 'true')
  }

  /** Forwards the whole request to a broker, which avoids one subrequest per partition. */
  async #relay(relay: Relay, context: Context, body: Uint8Array): Promise<Response> {
    const response = await relay.post(context, RELAY_RULE, body)
    if (response.status === 404) this.#topics.invalidate(context.req.param('topic') ?? '')
    return response
  }

  async #appendParts(options: ProduceOptions, parts: readonly Part[]): Promise<AppendedRange[]> {
    const { topic, idempotency } = options
    const [only] = parts
    if (idempotency !== null && parts.length > 1) {
      // Check all sizes first, so that an oversized part cannot cause a partial append.
      for (const { records } of parts) checkFitsOneBatch(this.#deps, records, topic.batchBytesMax)
    }
    const outcomes =
      only !== undefined && parts.length === 1
        ? [await this.#append(topic, idempotency, only)]
        : await this.#appendEach(topic, idempotency, parts)
    const ranges = outcomes.flatMap((outcome) => outcome.ranges)
    const failures = outcomes.flatMap(({ failure }) => (failure === null ? [] : [failure]))
    if (failures.length === 0) return ranges
    const worst = worstOf(failures)
    if (isUnknownTopic(worst)) this.#topics.invalidate(topic.info.name)
    throw partialFailure(worst, ranges)
  }

  async #appendEach(
    topic: CachedTopic,
    idempotency: Idempotency | null,
    parts: readonly Part[],
  ): Promise<Outcome[]> {
    const outcomes: Outcome[] = []
    const concurrency = this.#deps.isolated === true ? WORKER_APPENDS_MAX : parts.length
    await forEachConcurrent(parts.entries(), concurrency, async ([index, part]) => {
      outcomes[index] = await this.#append(topic, idempotency, part)
    })
    return outcomes
  }

  async #append(
    topic: CachedTopic,
    idempotency: Idempotency | null,
    { partition, records }: Part,
  ): Promise<Outcome> {
    const to = { topic: topic.info.name, partition, expectedId: topic.info.id }
    const { batchBytesMax } = topic
    if (idempotency === null) {
      const batcher = this.#deps.isolated === true ? new Batcher(this.#deps) : this.#batcher
      return batcher.append(to, records, batchBytesMax, topic.awaitsUploads)
    }
    try {
      const target = { to, topic: topic.info, batchBytesMax }
      const deps = { ...this.#deps, decompressedMax: this.#deps.limits.decompressedBytesMax }
      const appended = await appendOnce(deps, target, idempotency, records)
      const ranges = appended.map(({ baseOffset, endOffset, isDuplicate }) => {
        return { partition, baseOffset, endOffset, duplicate: isDuplicate }
      })
      return { ranges: mergeAdjacent(ranges), failure: null }
    } catch (failure) {
      return { ranges: [], failure }
    }
  }

  /** Another gateway sends the id of the topic for which it has built the batch. */
  async #appendBatch(
    { req }: Context,
    { topic }: ProduceOptions,
    partition: number,
    batch: Uint8Array,
  ): Promise<AppendedRange[]> {
    const to = { topic: topic.info.name, partition, expectedId: req.query('id') }
    const { baseOffset, endOffset, isDuplicate } = await this.#deps.upstream.append(to, batch)
    return [{ partition, baseOffset, endOffset, duplicate: isDuplicate }]
  }
}

/** Parses `mode` and `intake` of the query. */
export function modeOf(context: Context): Mode {
  const mode = context.req.query('mode') ?? 'append'
  if (mode !== 'append' && mode !== 'intake') throw badRequest("'mode' must be append or intake.")
  if (enumParameter(context, 'intake', ['true', 'false'], 'true') === 'true') return mode
  if (mode === 'append') return 'direct'
  throw badRequest('Send mode=intake or intake=false, not both.')
}

/** Parses `after` of the query. */
export function afterOf(context: Context): IntakeName | undefined {
  const receipt = context.req.query('after')
  if (receipt === undefined) return undefined
  const name = parseReceipt(receipt)?.name
  if (name !== undefined) return name
  throw badRequest("'after' must be a receipt.")
}

function batchPartition({ partition, idempotency }: ProduceOptions): number {
  if (partition === null) throw badRequest("A record batch requires '?partition='.")
  if (idempotency !== null)
    throw badRequest('A record batch has its own producer id: omit the idempotency headers.')
  return partition
}

/** Rejects an empty request and oversized records. */
function checkParts(topic: CachedTopic, parts: readonly Part[]): void {
  if (parts.length === 0) throw badRequest('There are no records in the body.')
  for (const { records } of parts) {
    if (records.bytesMax > topic.batchBytesMax) throw tooLarge(topic)
  }
}

function parseOptions(context: Context, topic: CachedTopic, isDecoded: boolean): ProduceOptions {
  const partition = integerParameter(context, 'partition', { min: 0, max: PARTITION_MAX })
  const idempotency = parseIdempotency((name) => context.req.header(name))
  const text = context.req.query('key')
  if (text !== undefined) return { topic, partition, key: utf8.encode(text), idempotency }
  const header = context.req.header('stratalog-key')
  return {
    topic,
    partition,
    key: header === undefined ? null : parseKeyHeader(header, isDecoded),
    idempotency,
  }
}

/** Decodes Stratalog-Key. Workers lose non-UTF-8 header bytes, so all runtimes reject them. */
function parseKeyHeader(header: string, isDecoded: boolean): Uint8Array {
  const key = isDecoded ? utf8.encode(header) : Uint8Array.from(header, (c) => c.charCodeAt(0))
  if (!decoder.decode(key).includes('\ufffd')) return key
  throw badRequest('Stratalog-Key is not UTF-8: send a binary key as {"base64": "…"} in JSON.')
}

/** Picks the partition for `bytes` of records that share `key` and have no explicit partition. */
function choosePartition(options: ProduceOptions, key: Uint8Array | null, bytes: number): number {
  const { topic, partition, idempotency } = options
  if (partition !== null) return partition
  const count = topic.info.partitions
  if (idempotency?.kind === 'producer' && key !== null && count > 1) throw partitionRequired()
  if (key === null && idempotency === null) return topic.stickyPartition(bytes)
  // A retry must reach the same partition as the original.
  return (murmur2(key ?? utf8.encode(idempotency?.name)) & 0x7fffffff) % count
}

/** Whether the relayed headers are ASCII. Runtimes encode other characters inconsistently. */
const hasAsciiHeaders = ({ req }: Context): boolean =>
  RELAY_RULE.headers.every((name) => /^[ -~]*$/.test(req.header(name) ?? ''))

const partitionRequired = (): ProblemError =>
  badRequest("Producer-Seq applies to a single partition: specify it with '?partition='.")

function* partsOfRecords(
  options: ProduceOptions,
  records: readonly IncomingRecord[],
  bytes: number,
): Steps<Part[]> {
  const byPartition = new Map<number, NewRecord[]>()
  let keyless: number | null = null
  yield* forEachInSteps(records, (record) => {
    let { partition } = record
    if (partition === null && record.key !== null)
      partition = choosePartition(options, record.key, 0)
    partition ??= keyless ??= choosePartition(options, null, bytes)
    const list = byPartition.get(partition)
    if (list === undefined) byPartition.set(partition, [record])
    else list.push(record)
  })
  if (options.idempotency?.kind === 'producer' && byPartition.size > 1) throw partitionRequired()
  return Array.from(byPartition, ([partition, list]) => {
    return { partition, records: new RecordList(list) }
  })
}

/** Creates the 413 problem for a record that exceeds its topic's limit. */
export const tooLarge = ({ batchBytesMax }: CachedTopic): ProblemError =>
  new ProblemError({
    status: 413,
    type: 'too-large',
    title: 'Too large',
    detail: `A record exceeds the topic's limit of ${batchBytesMax} bytes (max.message.bytes).`,
    extensions: { bytesMax: batchBytesMax },
  })

/** Merges two ranges if they are adjacent. */
function mergeAdjacent(ranges: readonly AppendedRange[]): AppendedRange[] {
  const [first, second] = ranges
  if (first === undefined || second === undefined || first.endOffset !== second.baseOffset)
    return [...ranges]
  return [{ ...first, endOffset: second.endOffset, duplicate: first.duplicate && second.duplicate }]
}

/** A content type without its parameters. */
export function essenceOf(type: string): string {
  const end = type.indexOf(';')
  return (end < 0 ? type : type.slice(0, end)).trim().toLowerCase()
}

const headersOfType = (type: string): RecordHeader[] => [
  { key: TYPE_HEADER, value: utf8.encode(type) },
]
