// Reads the committed records of one partition, a page ahead of its reader.
import { pathOf, query } from '../../client/transport.ts'
import { ProcessorError, START_OVER } from '../core/error.ts'
import type { Source } from '../core/graph.ts'
import { Page } from './batches.ts'
import { passing, refusalOf, type Gateway } from './gateway.ts'

const PAGES_MAX = 2

/** A feed's partition and start. */
export interface FeedOptions {
  readonly topic: string
  readonly partition: number
  /** The default is the start of the partition. */
  readonly position: number | undefined
  readonly pageBytes: number
  /** Whether to go on at the start if the position is before it. */
  readonly skipsGaps?: boolean
  /** Set for a mirror, whose link may still be copying the records before the position. */
  readonly readOnly?: string | undefined
  /** Absent for the processor's own topics. */
  readonly source?: Source
  /** Gets all records before the reader does, with their keys as they are stored. */
  readonly inspect?: ((page: Page) => void) | undefined
}

/** Names the position of all streams in a partition, or that of one reader of a table. */
export const positionName = (topic: string, partition: number, reader?: string): string =>
  `${topic} ${partition}${reader === undefined ? '' : ` ${reader}`}`

/** The reader looks at a record with `peek`, and then moves `position` past it. */
export class Feed {
  readonly topic: string
  readonly partition: number
  /** Identifies its position in a checkpoint. */
  readonly name: string
  /** The next offset to process, or -1 while the start is unknown. */
  position: number
  /** The end of the partition at the last response, or Infinity if no broker has told it. */
  end: number = Infinity
  readonly #gateway: Gateway
  readonly #options: FeedOptions
  readonly #path: string
  readonly #pages: Page[] = []
  #isFetching = false

  constructor(gateway: Gateway, options: FeedOptions) {
    this.topic = options.topic
    this.partition = options.partition
    this.name = positionName(options.topic, options.partition, options.source?.reader)
    this.position = options.position ?? -1
    this.#gateway = gateway
    this.#options = options
    this.#path = `${pathOf(this.topic)}/partitions/${this.partition}`
  }

  get hasRoom(): boolean {
    return !this.#isFetching && this.#pages.length < PAGES_MAX
  }

  get isAtEnd(): boolean {
    return this.peek() === null && this.position >= this.end
  }

  /** Returns the next fetched record, or null. */
  peek(): Page | null {
    for (let page = this.#pages[0]; page !== undefined; page = this.#pages[0]) {
      if (page.offset >= this.position) return page
      if (page.next()) continue
      this.position = Math.max(this.position, page.end)
      this.#pages.shift()
    }
    return null
  }

  /** Fetches a page. Only a feed that has seen the end waits for records. */
  async fetch(waitMs: number): Promise<void> {
    const { source, pageBytes, inspect } = this.#options
    const from = this.#pages.at(-1)?.end ?? this.position
    const decodes = source?.format === 'registry'
    const read = async (at: number, decode: boolean) => {
      const parameters = query({
        offset: at < 0 ? undefined : at,
        format: 'batch',
        decompress: true,
        decode,
        origins: source && true,
        maxBytes: pageBytes,
        waitMs: this.end === Infinity ? 0 : waitMs,
      })
      const path = `${this.#path}/records${parameters}`
      const { headers, bytes } = await this.#gateway.send(path, this.#call, waitMs === 0)
      const offset = (name: string): number => Number(headers.get(`stratalog-${name}-offset`))
      const end = headers.has('stratalog-archive-end') ? Infinity : offset('end')
      return { bytes, start: offset('start'), next: offset('next'), end }
    }
    this.#isFetching = true
    try {
      const reply = await read(from, decodes)
      for (let at = from < 0 ? reply.start : from; inspect && at < reply.next;) {
        const { bytes, next } = decodes ? await read(at, false) : reply
        if (next <= at) throw passing(`${this.topic}-${this.partition} has no offset ${at}`)
        inspect(new Page(this, bytes, (at = next)))
      }
      if (from < 0) this.position = reply.start
      this.end = reply.end
      this.#pages.push(new Page(this, reply.bytes, reply.next))
    } catch (error) {
      // A step has a budget, so it goes on with the pages that it has.
      if (refusalOf(error, 429)) return
      const bounds = refusalOf(error, 416)?.problem
      if (bounds === undefined) throw error
      this.#cross(from, Number(bounds['start']))
    } finally {
      this.#isFetching = false
    }
  }

  /** Returns the present end, including open transactions. */
  async probe(): Promise<number> {
    const path = `${this.#path}?isolation=read_uncommitted`
    const bounds = await this.#gateway.json<{ end: number; isArchiveEnd?: true }>(path, this.#call)
    if (bounds.isArchiveEnd) throw passing('Cannot reach the brokers')
    return bounds.end
  }

  get #call(): { purpose: string; step: string | undefined } {
    return { purpose: `read the topic '${this.topic}'`, step: this.#options.source?.label }
  }

  #cross(offset: number, start: number): void {
    const { topic, partition, source, position, readOnly } = this.#options
    if (offset >= 0 && offset < start && this.#options.skipsGaps) {
      this.#pages.push(new Page(this, new Uint8Array(), start))
      return
    }
    // The whole cluster may have gone back. Only a task that has just started can tell.
    if (offset !== position || this.end !== Infinity || (readOnly && offset >= start))
      throw passing(`${topic}-${partition} has no offset ${offset}`)
    const step = source?.label
    const problem =
      offset < start
        ? `records up to ${start} were deleted:${source ? " go on with gaps: 'skip', or" : ''}`
        : 'the partition has lost records and ends before it:'
    throw new ProcessorError(
      `${step ? `Step ${step}` : 'A task'} needs offset ${offset} of ${topic}-${partition}, ` +
        `but ${problem} ${START_OVER}`,
      { step, topic, partition, offset },
    )
  }
}
