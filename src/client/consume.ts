// Consumes a topic over server-sent events. The client tracks the offsets, so it can resume a
// broken stream at any gateway. It resolves the start offsets before the first stream opens and
// advances them after each processed record. With a group, it commits them periodically.
import { StratalogError, isRetriable } from './error.ts'
import { RETRIES_MAX, backOff, query } from './transport.ts'
import type { Transport, OpenResponse } from './transport.ts'
import { LogRecord } from './records.ts'
import type { RecordJson } from './records.ts'

/** The offsets `[from, nextOffset)`, which were deleted before they were read. */
export interface Gap {
  readonly partition: number
  readonly from: number
  readonly nextOffset: number
}

/** The isolation level of a reader. The default is `read_committed`. */
export type Isolation = 'read_committed' | 'read_uncommitted'

/** Options of `Log.consume`. */
export interface ConsumeOptions {
  /**
   * `start`, `end` (the default), a date like 2026-01-01T00:00:00Z, or the next offset of each
   * partition, as in `{ [record.partition]: record.offset + 1 }`; one that is missing begins at 0.
   */
  readonly from?: string | Readonly<Record<number, number>>
  /**
   * Resumes at this group's committed offsets, or at `from` if there are none. Processed records
   * are committed periodically and when the loop ends. After `break`, the current record is not
   * committed. Consumers of one group do not share partitions: each reads everything.
   */
  readonly group?: string
  /** Defaults to all. New partitions are picked up within a minute and read from their start. */
  readonly partitions?: readonly number[]
  /** `read_uncommitted` includes the records of open and aborted transactions. */
  readonly isolation?: Isolation
  /** Yields JSON for keys and values that name a schema of the registry. */
  readonly decode?: boolean
  /** Ends the loop. */
  readonly signal?: AbortSignal
  /** Called for records that were deleted before they were read. */
  readonly onGap?: (gap: Gap) => void
}

interface Batch extends Gap {
  readonly records: readonly RecordJson[]
}

const COMMIT_MS = 5_000

/** Yields the records of the topic at `path`, in partition order, until the signal aborts. */
export async function* consume(
  transport: Transport,
  path: string,
  options: ConsumeOptions,
): AsyncGenerator<LogRecord, void, undefined> {
  const position = new Position(transport, path, options)
  let canCommit = true
  try {
    yield* follow(position, options)
  } catch (error) {
    // The offsets may be those of a topic that was replaced.
    canCommit = false
    throw error
  } finally {
    if (canCommit) await position.commit()
  }
}

async function* follow(
  position: Position,
  { signal, onGap }: ConsumeOptions,
): AsyncGenerator<LogRecord, void, undefined> {
  const isAborted = (): boolean => signal?.aborted === true
  for (let retries = 0; !isAborted(); retries++) {
    let stream: OpenResponse | null = null
    let failure: unknown
    try {
      stream = await position.open()
      let events = 0
      for await (const [name, data] of eventsOf(stream)) {
        if (name === 'problem') {
          const problem = JSON.parse(data) as Record<string, unknown>
          // Treat it as retriable. A client error will recur as the status of the next request.
          throw new StratalogError(Math.max(Number(problem['status']) || 0, 500), problem)
        }
        // Even a failing gateway sends the first two events, so they do not reset the backoff.
        if (events++ > 1) retries = 0
        await position.commit(COMMIT_MS)
        if (data === '') continue
        const batch = JSON.parse(data) as Batch
        if (name === 'gap') onGap?.(batch)
        else {
          for (const record of batch.records) {
            yield new LogRecord(batch.partition, record)
            position.next.set(batch.partition, record.offset + 1)
            if (isAborted()) return
          }
        }
        position.next.set(batch.partition, batch.nextOffset)
      }
    } catch (error) {
      if (isAborted()) return
      if (!position.isKnown || retries >= retriesMaxFor(error)) throw error
      failure = error
    } finally {
      stream?.abort()
    }
    await backOff(retries, signal, failure)
  }
}

/** Maximum retries after `error`. An unavailable gateway is retried forever. */
export function retriesMaxFor(error: unknown): number {
  if (!(error instanceof StratalogError)) return 0
  // A 500 may be permanent. A new partition becomes known within seconds.
  if (error.status === 500 || error.type === UNKNOWN_PARTITION) return RETRIES_MAX
  return isRetriable(error) ? Infinity : 0
}

const UNKNOWN_PARTITION = 'urn:stratalog:problem:unknown-partition'

/** The position of a consumer in its topic. */
class Position {
  /** The next offset to read, by partition. */
  readonly next = new Map<number, number>()
  readonly #transport: Transport
  readonly #path: string
  readonly #options: ConsumeOptions
  #topicId: string | null = null
  #topic = ''
  /** The committed offset of each partition, and the time of the last commit. */
  readonly #committed = new Map<number, number>()
  #committedMs = performance.now()

  constructor(transport: Transport, path: string, options: ConsumeOptions) {
    this.#transport = transport
    this.#path = path
    this.#options = options
  }

  /** Whether the start offsets are resolved. */
  get isKnown(): boolean {
    return this.#topicId !== null
  }

  /** Opens a stream at the current offsets. */
  async open(): Promise<OpenResponse> {
    const { signal, partitions, isolation, decode } = this.#options
    const topic = await this.#json<{ id: string; name: string; partitions: number }>('')
    if (this.isKnown && this.#topicId !== topic.id) throw new StratalogError(404, REPLACED)
    this.#topic = topic.name
    if (!this.isKnown) await this.#resume()
    const all = partitions ?? Array.from({ length: topic.partitions }, (_, index) => index)
    await Promise.all(
      all.map(async (partition) => {
        if (this.next.has(partition)) return
        this.next.set(partition, this.isKnown ? 0 : await this.#start(partition))
      }),
    )
    this.#topicId = topic.id
    const from = all.map((partition) => `${partition}:${this.next.get(partition)}`).join()
    const level = (isolation ? `&isolation=${isolation}` : '') + (decode ? '&decode=true' : '')
    const path = `${this.#path}/tail?partitions=${all.join()}&from=${from}${level}`
    return this.#transport.open(path, { signal })
  }

  /** Commits changed offsets, at most once per `everyMs`. */
  async commit(everyMs = 0): Promise<void> {
    if (performance.now() - this.#committedMs < everyMs || !this.isKnown) return
    const isNew = ([partition, offset]: [number, number]): boolean =>
      this.#committed.get(partition) !== offset
    const changed = this.#options.group === undefined ? [] : [...this.next].filter(isNew)
    if (changed.length > 0) {
      const headers = { 'content-type': 'application/json' }
      const topic = this.#topic
      const offsets = changed.map(([partition, offset]) => ({ topic, partition, offset }))
      const request = { method: 'PUT', headers, body: JSON.stringify(offsets) }
      await this.#transport.json(this.#groupPath, request)
    }
    for (const [partition, offset] of changed) this.#committed.set(partition, offset)
    this.#committedMs = performance.now()
  }

  /** Loads the group's committed offsets. */
  async #resume(): Promise<void> {
    const { group, signal } = this.#options
    if (group === undefined) return
    const path = `${this.#groupPath}?topic=${this.#topic}`
    const known = await this.#transport.json<{ partition: number; offset: number }[]>(path, {
      signal,
    })
    for (const { partition, offset } of known) {
      this.next.set(partition, offset)
      this.#committed.set(partition, offset)
    }
  }

  get #groupPath(): string {
    return `/v1/groups/${encodeURIComponent(this.#options.group ?? '')}/offsets`
  }

  async #start(partition: number): Promise<number> {
    const { from = 'end', isolation } = this.#options
    if (typeof from === 'object') return from[partition] ?? 0
    const path = `/partitions/${partition}`
    if (from === 'start' || from === 'end') {
      return (await this.#json<{ start: number; end: number }>(path + query({ isolation })))[from]
    }
    return (
      await this.#json<{ offset: number }>(`${path}/offset${query({ time: from, isolation })}`)
    ).offset
  }

  #json<T>(path: string): Promise<T> {
    return this.#transport.json(this.#path + path, { signal: this.#options.signal })
  }
}

const REPLACED = {
  type: 'urn:stratalog:problem:topic-replaced',
  detail: 'The topic was deleted and recreated, so the old offsets are invalid.',
}

/** Name and data of each event; both may be empty. */
export async function* eventsOf({
  response,
  receive,
}: OpenResponse): AsyncGenerator<readonly [string, string]> {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const decoder = new TextDecoder()
  let text = ''
  for (;;) {
    const { done, value } = await receive(reader.read())
    if (done) return
    const chunk = decoder.decode(value, { stream: true })
    text += chunk
    // Scan a long event once, not once per chunk.
    if (!chunk.includes('\n')) continue
    const events = text.split('\n\n')
    text = events.pop() ?? ''
    for (const event of events) {
      const lines = event.split('\n')
      const field = (name: string): string =>
        lines.find((line) => line.startsWith(name))?.slice(name.length) ?? ''
      yield [field('event: '), field('data: ')]
    }
  }
}
