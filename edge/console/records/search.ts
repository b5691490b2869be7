// Runs a search on the server, a page of hits at a time. After a failure or a stop it resumes at
// the last position, so no hit is lost or shown twice.
//
//   searching ──a page of hits, or stop()──▶ paused ──start()──▶ searching ──▶ complete
//   searching ──connection lost──▶ waiting ──▶ searching        any ──refused──▶ failed
import type { Progress, SearchLine, Skipped } from '../../search/messages.ts'
import { ApiError, url } from '../app/api.ts'
import type { Query } from '../app/url.ts'
import { Rows } from './rows.ts'
import { interrupted, linesOf, persist } from './stream.ts'

const PAGE_HITS = 500

/** One search. It calls `changed` after every change of its fields. */
export class Search {
  readonly rows: Rows = new Rows()
  state: 'searching' | 'waiting' | 'paused' | 'complete' | 'failed' = 'searching'
  error: ApiError | undefined
  /** The totals of all responses. */
  progress: Progress = { next: '0:0', share: 0, records: 0, bytes: 0, isArchiveEnd: false }
  hits = 0
  /** The number of offsets that were not searched, and the last range of them. */
  skipped: { readonly count: number; readonly last: Skipped } | null = null
  readonly #path: string
  readonly #query: Query
  readonly #changed: () => void
  #stop = new AbortController()

  constructor(topic: string, query: Query, changed: () => void) {
    this.#path = url`/v1/topics/${topic}/search`
    this.#query = query
    this.#changed = changed
  }

  /** Starts, or continues where it stopped. */
  start(): void {
    this.#stop.abort()
    const { signal } = (this.#stop = new AbortController())
    this.#enter('searching')
    void persist(
      signal,
      () => this.#read(signal),
      (error) => this.#enter(error.isTransient ? 'waiting' : 'failed', error),
    )
  }

  stop(): void {
    this.#stop.abort()
    this.#enter('paused')
  }

  #enter(state: Search['state'], error?: ApiError): void {
    this.state = this.progress.next === null ? 'complete' : state
    this.error = this.progress.next === null ? undefined : error
    this.#changed()
  }

  async #read(signal: AbortSignal): Promise<void> {
    const before = this.progress
    if (before.next === null) return
    const query = { ...this.#query, limit: PAGE_HITS, resume: before.next }
    for await (const text of linesOf(this.#path, query, signal)) {
      const line = JSON.parse(text) as SearchLine
      // A stream ends with its token, and the session may have a newer one.
      if ('problem' in line && line.problem.status === 401) throw interrupted()
      if ('problem' in line) throw new ApiError(line.problem.status, line.problem)
      if ('hit' in line) {
        this.rows.add([line.hit])
        this.hits++
        this.progress = { ...this.progress, next: `${line.hit.partition}:${line.hit.offset + 1}` }
      } else if ('skipped' in line) {
        const { partition, from, to } = line.skipped
        this.skipped = { count: (this.skipped?.count ?? 0) + to - from, last: line.skipped }
        this.progress = { ...this.progress, next: `${partition}:${to}` }
      } else {
        const now = 'end' in line ? line.end : line.progress
        this.progress = {
          ...now,
          records: before.records + now.records,
          bytes: before.bytes + now.bytes,
          isArchiveEnd: before.isArchiveEnd || now.isArchiveEnd,
        }
      }
      this.#enter('end' in line ? 'paused' : 'searching')
      if ('end' in line) return
    }
    throw interrupted()
  }
}
