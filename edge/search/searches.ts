// Serves searches: parses the request, holds a slot, and streams the lines of a scan. A failure
// before the first line is a normal problem response, and a later one is the last line.
import type { Context } from 'hono'
import { OperatingError } from '../../src/base/errors.ts'
import { parseRange } from '../archive/range.ts'
import { callerOf } from '../auth/guard.ts'
import { callOf } from '../deadline.ts'
import type { GatewayDeps } from '../deps.ts'
import { LINES_TYPE, streamHeaders } from '../media-types.ts'
import { badRequest, problemOf } from '../problems.ts'
import { enumParameter, integerParameter } from '../query.ts'
import { isolationOf } from '../read/isolation.ts'
import type { TopicCache } from '../topic-cache.ts'
import { matcherOf, type Terms } from './matcher.ts'
import { HITS, SEARCHES_MAX } from './messages.ts'
import { Scan, lineOf, type Search } from './scan.ts'

const TERM_LENGTH_MAX = 1_024
/** A search loses its slot after this long without a line, because of its client or its quota. */
const STALL_MS_MAX = 60_000

const HEADERS = streamHeaders(LINES_TYPE)

/** Runs the searches of one gateway and limits their number. */
export class Searches {
  readonly #topics: TopicCache
  readonly #running = new Set<AbortController>()

  constructor(topics: TopicCache) {
    this.#topics = topics
  }

  /** Responds with the lines of a search in the upstream of `deps`. */
  async handle(deps: GatewayDeps, context: Context): Promise<Response> {
    const stop = new AbortController()
    const search = await this.#parse(deps, context, stop.signal)
    if (context.req.method === 'HEAD') return context.body(null, 200, HEADERS)
    if (this.#running.size >= SEARCHES_MAX) {
      const advice = 'retry later or use another gateway'
      throw new OperatingError('retry', `Too many searches are running: ${advice}`)
    }
    this.#running.add(stop)
    const lines = new Scan(deps, search).lines()
    let unwatch = (): void => undefined
    const end = (reason = 'The search has ended'): void => {
      unwatch()
      this.#running.delete(stop)
      stop.abort(new OperatingError('closed', reason))
      // A stalled client may keep its connection, but not the scan's buffers.
      void lines.return()
    }
    const next = async (): Promise<string | undefined> => {
      try {
        stop.signal.throwIfAborted()
        unwatch()
        unwatch = deps.clock.after(STALL_MS_MAX, () => end('The search has stalled: resume it'))
        const { done, value } = await lines.next()
        if (done !== true) return value
        end()
        return undefined
      } catch (error) {
        end()
        throw error
      }
    }
    return context.body(streamOf(await next(), { next, end }, deps), 200, HEADERS)
  }

  async #parse(deps: GatewayDeps, context: Context, signal: AbortSignal): Promise<Search> {
    const { req } = context
    const rest = {
      matcher: matcherOf(termsOf(context)),
      range: parseRange((name) => req.query(name)),
      resume: resumeOf(req.query('resume')),
      hitsMax: integerParameter(context, 'limit', { min: 1, max: HITS.max }) ?? HITS.usual,
      call: { ...isolationOf(context), signal },
      caller: callerOf(context),
    }
    const call = callOf(context, deps.clock)
    // With an old count of partitions, a search would miss the new ones and report no gap.
    const topic = await this.#topics.reload(req.param('topic') ?? '', call)
    const partitions = topic.selectPartitions(req.query('partitions') ?? 'all', Infinity)
    partitions.sort((a, b) => a - b)
    await this.#topics.requirePartition(partitions.at(-1) ?? 0, topic, call)
    return { ...rest, topic: topic.info.name, partitions }
  }
}

/** The scan advances only while the client reads. */
function streamOf(
  first: string | undefined,
  search: { next(): Promise<string | undefined>; end(): void },
  deps: GatewayDeps,
): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder()
  let isOpen = true
  let hasFailed = false
  const failure = (error: unknown): string => {
    hasFailed = true
    const problem = problemOf(error)
    if (problem === null) deps.failed(error, 'GET', 'search')
    const { status = 500, title = 'The request failed', detail = '' } = problem ?? {}
    return lineOf({ problem: { status, title, detail } })
  }
  return new ReadableStream<Uint8Array>(
    {
      start: (controller) => controller.enqueue(encoder.encode(first)),
      pull: async (controller) => {
        const text = hasFailed ? undefined : await search.next().catch(failure)
        if (!isOpen) return
        if (text === undefined) controller.close()
        else controller.enqueue(encoder.encode(text))
      },
      cancel: () => {
        isOpen = false
        search.end()
      },
    },
    { highWaterMark: 0 },
  )
}

function termsOf(context: Context): Terms {
  const isHex = enumParameter(context, 'encoding', ['text', 'hex'], 'text') === 'hex'
  const bytesOf = (term: string): Uint8Array => {
    if (!isHex) return new TextEncoder().encode(term)
    const digits = term.replaceAll(' ', '')
    if (!/^([\da-f]{2})*$/i.test(digits)) throw badRequest('Hex needs two digits for each byte.')
    return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))
  }
  const [text = '', key, header] = ['text', 'key', 'header'].map((name) => {
    const term = context.req.query(name)
    if ((term?.length ?? 0) <= TERM_LENGTH_MAX) return term
    throw badRequest(`'${name}' can have at most ${TERM_LENGTH_MAX} characters.`)
  })
  const [name = '', ...value] = header?.split('=') ?? []
  return {
    text: text === '' ? null : isHex ? bytesOf(text) : text,
    key: key === undefined ? null : bytesOf(key),
    header:
      header === undefined
        ? null
        : {
            name: new TextEncoder().encode(name),
            value: value.length === 0 ? null : bytesOf(value.join('=')),
          },
  }
}

function resumeOf(text: string | undefined): Search['resume'] {
  if (text === undefined) return null
  const match = /^(\d{1,10}):(\d{1,15})$/.exec(text)
  if (match === null) throw badRequest("'resume' must be a partition and an offset, like 0:17.")
  return { partition: Number(match[1]), offset: Number(match[2]) }
}
