// Answers exports: years of a topic as one download. Its headers tell the offsets that belong to
// it; then it either ends well, with all of them, or the transfer is broken off, which every client
// notices. What fails before the first record is a problem like any other, so whoever asks for the
// rest after a break hears why it broke.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import { eachAtOnce } from '../../src/flow/each.ts'
import type { GatewayDeps } from '../deps.ts'
import { callOf } from '../deadline.ts'
import { badRequest, problemOf } from '../problems.ts'
import { wordOf } from '../query.ts'
import type { Topics } from '../topics.ts'
import { exportBytes, type ExportCall } from './export-bytes.ts'
import { parseAsked, settle, type Range } from './range.ts'
import { EXPORT_FORMATS, type ExportFormat } from './rows.ts'

/** Exports at once: each holds some MiB, and a batch that may be large when decompressed. */
const EXPORTS_MAX = 16
/** Partitions of one export: each is told in a header, and many proxies take 4 KiB of them. */
const PARTITIONS_MAX = 64
/** Partitions whose offsets are looked up at the same time. */
const LOOKUPS_MAX = 4

/** Names of the formats; the first is what is given if none is asked for. */
export const FORMAT_NAMES = ['ndjson', 'csv', 'kafka'] as const

/** All exports of a gateway. */
export class Exports {
  readonly #deps: GatewayDeps
  readonly #topics: Topics
  #running = 0

  constructor(deps: GatewayDeps, topics: Topics) {
    this.#deps = deps
    this.#topics = topics
  }

  /** Answers with the records. */
  async answer(context: Context): Promise<Response> {
    const { req } = context
    const format = wordOf(context, 'format', FORMAT_NAMES, 'ndjson')
    const asked = parseAsked((parameter) => req.query(parameter))
    const call = callOf(context, this.#deps.clock)
    const found = await this.#topics.find(req.param('topic') ?? '', false, call)
    const partitions = found.select(req.query('partitions') ?? 'all', PARTITIONS_MAX)
    const topic = await this.#topics.having(Math.max(...partitions), found, call)
    const isOfOne = format === 'kafka' || asked.fromOffset !== null || asked.toOffset !== null
    if (isOfOne && partitions.length > 1) {
      throw badRequest('Offsets, and format=kafka, are of one partition: add partitions=0.')
    }
    const { name } = topic.info
    const ranges: Range[] = []
    await eachAtOnce(partitions.entries(), LOOKUPS_MAX, async ([index, partition]) => {
      ranges[index] = await settle(this.#deps.upstream, { topic: name, partition }, asked, call)
    })
    const headers = headersOf(name, ranges, EXPORT_FORMATS[format])
    if (req.method === 'HEAD') return context.body(null, 200, headers)
    const stream = await this.#stream(name, ranges, EXPORT_FORMATS[format], call.deadlineMs)
    return context.body(stream, 200, headers)
  }

  async #stream(
    topic: string,
    ranges: readonly Range[],
    format: ExportFormat,
    deadlineMs: number,
  ): Promise<ReadableStream<Uint8Array>> {
    const gone = new AbortController()
    const pieces = this.#counted(topic, ranges, format, { signal: gone.signal, deadlineMs })
    let first: IteratorResult<Uint8Array, void> | null = await pieces.next()
    return new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          if (format.head !== '') controller.enqueue(new TextEncoder().encode(format.head))
        },
        pull: async (controller) => {
          try {
            const { done, value } = first ?? (await pieces.next())
            first = null
            if (done === true) controller.close()
            else controller.enqueue(value)
          } catch (error) {
            if (problemOf(error) === null) this.#deps.failed(error, 'GET', 'export')
            throw error
          }
        },
        cancel: async () => {
          gone.abort(new OperatingError('closed', 'The client has gone'))
          await pieces.return()
        },
      },
      { highWaterMark: 0 },
    )
  }

  /** The bytes, as one of so many exports. */
  async *#counted(
    topic: string,
    ranges: readonly Range[],
    format: ExportFormat,
    call: ExportCall,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    if (this.#running >= EXPORTS_MAX) {
      throw new OperatingError('retry', 'Too many exports run here: try again, or elsewhere')
    }
    this.#running++
    const { limits, ...ports } = this.#deps
    const deps = { ...ports, decompressedMax: limits.decompressedBytesMax }
    try {
      yield* exportBytes(deps, topic, ranges, format, call)
    } finally {
      this.#running--
    }
  }
}

function headersOf(
  topic: string,
  ranges: readonly Range[],
  { type, ending }: ExportFormat,
): Record<string, string> {
  const cut = ranges.filter(({ isCut }) => isCut).map(({ partition }) => partition)
  return {
    'content-type': type,
    // Names of topics have nothing that a header minds; files' names have 255 bytes at most.
    'content-disposition': `attachment; filename="stratalog-${topic.slice(0, 200)}.${ending}"`,
    'stratalog-ranges': ranges
      .map(({ partition, from, to }) => `${partition}:${from}-${to}`)
      .join(),
    ...(cut.length > 0 && { 'stratalog-cut': cut.join() }),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  }
}
