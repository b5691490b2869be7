// Answers reads of one partition. They are stateless: where to begin stands in the URL. A range
// that is closed by `to` and lies wholly in the past never changes, unless the topic is compacted,
// and says so to caches; its tag is its name, so that nothing has to be read to answer 304. All of
// such an answer follows from the URL: it tells the range, not where the partition ends today.
import type { Context } from 'hono'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Call, Place } from '../../src/ports/upstream.ts'
import { AnswerMemory } from '../answer-memory.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf, expect } from '../deadline.ts'
import { ProblemError, badRequest } from '../problems.ts'
import { parseTime, partitionOf, wholeOf, wordOf } from '../query.ts'
import type { KnownTopic, Topics } from '../topics.ts'
import { FORMATS, acceptedFormat, openFormat } from './formats.ts'
import type { FormatName } from './formats.ts'
import { readRecords } from './records.ts'
import type { Reached, Wanted } from './records.ts'

/** Records and bytes of an answer that asks for no number. */
const RECORDS_DEFAULT = 10_000
const RECORDS_MAX = 100_000
const BYTES_DEFAULT = 1024 * 1024

/** What a request asks for. */
interface Question extends Wanted {
  readonly place: Place
  readonly format: FormatName
  readonly envelope: boolean
  /** Names the answer if it is one of those that never change. */
  readonly tag: string | null
}

/** Answers reads. */
export class Read {
  readonly #deps: GatewayDeps
  readonly #topics: Topics
  readonly #memory = new AnswerMemory()

  constructor(deps: GatewayDeps, topics: Topics) {
    this.#deps = deps
    this.#topics = topics
  }

  /** Where a partition begins and ends. */
  async bounds(context: Context): Promise<Response> {
    const { place, call } = await this.#placeOf(context)
    return context.json(await this.#deps.upstream.bounds(place, call))
  }

  /** The offset that belongs to a time. */
  async offset(context: Context): Promise<Response> {
    const { place, call } = await this.#placeOf(context)
    const timeMs = parseTime(context.req.query('time') ?? '')
    if (timeMs === null) throw notTime('time')
    return context.json({ offset: await this.#deps.upstream.offsetAt(place, timeMs, call) })
  }

  /** Records. */
  async records(context: Context): Promise<Response> {
    const question = await this.#questionOf(context)
    try {
      return (await this.#unchanged(context, question)) ?? (await this.#read(context, question))
    } catch (error) {
      const isOut = error instanceof KafkaError && error.code === ErrorCode.OFFSET_OUT_OF_RANGE
      const call = callOf(context, this.#deps.clock)
      throw isOut ? await this.#outOfRange(question.place, call, error) : error
    }
  }

  async #read(context: Context, question: Question): Promise<Response> {
    const take = (bytes: number): Uint8Array => this.#memory.take(context, bytes)
    const format = openFormat(question.format, question.envelope, take)
    const { upstream, compression, limits } = this.#deps
    const deps = { upstream, compression, decompressedMax: limits.decompressedBytesMax }
    const reached = await readRecords(deps, question.place, question, format)
    const isClosed = question.tag !== null && question.to <= reached.end
    const told = isClosed ? { ...reached, start: question.from, end: question.to } : reached
    const headers = headersOf(told, isClosed ? question.tag : null)
    const body = format.finish(told)
    if (body === null) return context.body(null, 204, headers)
    headers['content-type'] = format.type
    headers['x-content-type-options'] = 'nosniff'
    // What somebody stored may be a page with scripts.
    if (question.format === 'raw')
      headers['content-security-policy'] = "default-src 'none'; sandbox"
    // The bytes are ours alone: their buffer is never a shared one.
    return context.body(body as string | Uint8Array<ArrayBuffer>, 200, headers)
  }

  /** The answer to a client that has this range already. */
  async #unchanged(context: Context, { tag, place, from, to }: Question): Promise<Response | null> {
    const known = context.req.header('if-none-match')
    if (tag === null || known === undefined) return null
    if (!known.split(',').some((one) => one.trim().replace(/^W\//, '') === tag)) return null
    const call = callOf(context, this.#deps.clock)
    const { start, end } = await this.#deps.upstream.bounds(place, call)
    if (from < start || to > end) return null
    return context.body(null, 304, { etag: tag, 'cache-control': IMMUTABLE, vary: 'accept' })
  }

  async #placeOf(
    context: Context,
  ): Promise<{ readonly topic: KnownTopic; readonly place: Place; readonly call: Call }> {
    const call = callOf(context, this.#deps.clock)
    const found = await this.#topics.find(context.req.param('topic') ?? '', false, call)
    const partition = partitionOf(context)
    const topic = await this.#topics.having(partition, found, call)
    return { topic, place: { topic: topic.info.name, partition }, call }
  }

  async #questionOf(context: Context): Promise<Question> {
    const offset = wholeOf(context, 'offset', OFFSETS)
    expect(context, { partition: partitionOf(context), from: offset ?? 0 })
    const { topic, place, call } = await this.#placeOf(context)
    const { readBytesMax, waitMsMax } = this.#deps.limits
    const { req } = context
    const format = wordOf(context, 'format', FORMATS, acceptedFormat(req.header('accept')))
    const limit = wholeOf(context, 'limit', { min: 1, max: RECORDS_MAX }) ?? RECORDS_DEFAULT
    const bytes = wholeOf(context, 'maxBytes', { min: 1, max: readBytesMax })
    const bytesMax = bytes ?? Math.min(BYTES_DEFAULT, readBytesMax)
    const waitMs = wholeOf(context, 'waitMs', { min: 0, max: waitMsMax }) ?? 0
    const to = wholeOf(context, 'to', OFFSETS)
    const from = offset ?? (await this.#beginning(place, req.query('from') ?? 'start', call))
    if (to !== null && to <= from) throw badRequest("'to' is an offset behind the first one.")
    const envelope = req.query('envelope') === 'true'
    const recordsMax = format === 'raw' ? 1 : limit
    const name = [
      topic.info.id,
      place.partition,
      offset,
      to,
      format,
      envelope,
      recordsMax,
      bytesMax,
    ]
    const isNamed = offset !== null && to !== null && !topic.isCompacted
    const tag = isNamed ? `"${name.join('.')}"` : null
    const wanted = { from, to: to ?? Infinity, recordsMax, bytesMax, waitMs }
    const signal = waitMs > 0 ? { signal: req.raw.signal } : {}
    const asking = callOf(context, this.#deps.clock, waitMs)
    return { ...wanted, ...signal, call: asking, place, format, envelope, tag }
  }

  async #beginning(place: Place, from: string, call: Call): Promise<number> {
    const { upstream } = this.#deps
    if (from === 'start') return (await upstream.bounds(place, call)).start
    if (from === 'end') return (await upstream.bounds(place, call)).end
    const timeMs = parseTime(from)
    if (timeMs === null) throw notTime('from')
    return upstream.offsetAt(place, timeMs, call)
  }

  async #outOfRange(place: Place, call: Call, cause: KafkaError): Promise<ProblemError> {
    const { start, end } = await this.#deps.upstream.bounds(place, call)
    return new ProblemError(
      {
        status: 416,
        type: 'offset-out-of-range',
        title: 'Offset out of range',
        detail: `The partition has the offsets from ${start} up to ${end}: begin there.`,
        more: { kafkaError: 'OFFSET_OUT_OF_RANGE', start, end },
        headers: { 'stratalog-start-offset': String(start), 'stratalog-end-offset': String(end) },
      },
      cause,
    )
  }
}

const OFFSETS = { min: 0, max: Number.MAX_SAFE_INTEGER }
const IMMUTABLE = 'public, max-age=31536000, immutable'

function headersOf(reached: Reached, tag: string | null): Record<string, string> {
  const headers: Record<string, string> = {
    'stratalog-next-offset': String(reached.nextOffset),
    'stratalog-start-offset': String(reached.start),
    'stratalog-end-offset': String(reached.end),
  }
  if (tag === null) headers['cache-control'] = 'no-store'
  else Object.assign(headers, { etag: tag, 'cache-control': IMMUTABLE, vary: 'accept' })
  return headers
}

const notTime = (name: string): ProblemError => {
  const words = name === 'from' ? 'start, end, or a time' : 'a time'
  return badRequest(`'${name}' is ${words}: ms since 1970 or a date like 2026-01-01T00:00:00Z.`)
}
