// Makes the idempotency keys of HTTP transactions follow the cut. A missing receipt would let a
// retry commit twice, and one from beyond the cut would confirm records that a failover removes.
//
//   fetch a moment's receipts ──▶ the moment becomes the cut ──▶ store them ──▶ note the cursors
//
// Fetched receipts wait in memory, so a lost source takes none of the cut's with it. A new steward
// fetches again from the noted cursors. If it cannot, the promotion or failover warns.
import { assert } from '../../../../base/assert.ts'
import { MiB } from '../../../../base/units.ts'
import { deepEqual } from '../../../../cluster/image-delta.ts'
import type { Link } from '../../../../cluster/links/state.ts'
import { forEachConcurrent } from '../../../../flow/for-each.ts'
import type { ReportsOf } from '../../core/cuts.ts'
import type { Moment } from '../../ports/source.ts'
import type { LinkDeps } from '../context.ts'
import type { Copied, Cursor, Page, ReceiptTasks } from '../receipts.ts'
import type { SourceCluster } from '../source/cluster.ts'
import { expected, later } from '../tasks.ts'
import type { Cut, Notebook } from './notebook.ts'

/** A source remembers fewer receipts than a partition's last offsets, or these bytes, hold. */
const OFFSETS_MAX = 150_000
const WAITING_BYTES_MAX = 128 * MiB
/** The pages that are stored at a time. */
const STORING_MAX = 8
/** After this many failed fetches in a row, the cut goes on without their receipts. */
const FAILURES_MAX = 3
const LACKING = 'The idempotency keys of HTTP transactions have not all followed'
const WITHOUT_RECORDS =
  'The link leaves out groups, so an HTTP transaction that has only committed offsets may commit ' +
  'again if it is repeated here'

type Deps = LinkDeps & { readonly notebook: Notebook; readonly receipts: ReceiptTasks }
type Place = Pick<Copied, 'topicId' | 'cursors'>

/** The receipts that a moment adds. */
interface Step extends Place {
  readonly pages: readonly Page[]
}

const NOWHERE: Place = { topicId: '', cursors: [] }

const bytesOf = ({ pages }: Step): number => pages.reduce((sum, { bytes }) => sum + bytes, 0)

const isAt = ({ topicId, cursors }: Place, { receipts }: Moment): boolean =>
  deepEqual(receipts, { topicId, ends: cursors.map(({ end }) => end) })

const isWithin = ({ topicId, cursors }: Place, { receipts }: Moment): boolean =>
  topicId === receipts?.topicId && cursors.every(({ end }, at) => end <= (receipts.ends[at] ?? 0))

/** A receipt without records does not name its group. */
const hasAllGroups = ({ groups }: Link['options']): boolean => deepEqual(groups, ['*'])

/** The topics of a moment, and whether each counts for the cut. */
const followedIn = ({ topics }: Moment, reportsOf: ReportsOf): Map<string, boolean> =>
  new Map(topics.map((topic) => [topic.name, reportsOf(topic) !== null]))

/** The receipts of one link. The watcher fetches, and the steward stores. */
export class ReceiptCopier {
  readonly #deps: Deps
  #stored: Place
  #skipped: readonly string[]
  readonly #withheld: Set<string>
  /** Oldest first. Each begins where the one before it ends. */
  #waiting: Step[] = []
  #waitingBytes = 0
  #fetchFailures = 0
  readonly #failures: Record<'fetch' | 'store', Error | null> = { fetch: null, store: null }

  constructor(deps: Deps, link: string, cut: Cut | null) {
    const page = deps.notebook.read('receipts', link)
    const copied = page?.linkId === cut?.linkId ? page : null
    this.#deps = deps
    this.#stored = copied ?? NOWHERE
    this.#skipped = copied?.skipped ?? []
    this.#withheld = new Set(copied?.withheld)
  }

  get #fetched(): Place {
    return this.#waiting.at(-1) ?? this.#stored
  }

  /** Call it before a moment can become the cut. If it throws, the moment must not. */
  async fetch(source: SourceCluster, moment: Moment, reportsOf: ReportsOf): Promise<void> {
    if (moment.receipts === undefined) return
    const { topicId, ends } = moment.receipts
    const followed = this.#skipped.length > 0 ? followedIn(moment, reportsOf) : null
    const mayShowMore = [...this.#withheld].some((rights) => rights !== moment.rights)
    if (
      mayShowMore ||
      !isWithin(this.#fetched, moment) ||
      this.#skipped.some((name) => followed?.get(name))
    ) {
      this.#withheld.clear()
      this.#stored = { topicId, cursors: [] }
      this.#skipped = []
      this.#waiting = []
      this.#waitingBytes = 0
    }
    if (isAt(this.#fetched, moment)) return
    const { cursors: before } = this.#fetched
    const pages: Page[] = []
    const fetching = ends.map(async (to, partition): Promise<Cursor> => {
      const least = Math.max(to - OFFSETS_MAX, 0)
      let { stable, end } = before[partition] ?? { stable: 0, end: 0 }
      if (end < least) stable = end = least
      while (end < to) {
        const request = { action: 'receipts', topicId, partition, stable, end, to } as const
        const page = await source.ask<Page>(request)
        if (page.end <= end) throw later('The source returns no further receipts')
        pages.push(page)
        if (page.withheld !== undefined) this.#withheld.add(page.withheld)
        stable = page.stable
        end = page.end
      }
      return { stable, end }
    })
    try {
      const cursors = await Promise.all(fetching)
      if (this.#fetched.cursors !== before) throw later('The link has changed')
      this.#add({ topicId, cursors, pages })
      this.#fetchFailures = 0
      this.#failures.fetch = null
    } catch (error) {
      if (++this.#fetchFailures <= FAILURES_MAX) throw error
      this.#failures.fetch = expected(error)
    }
  }

  /** A full queue drops its oldest steps. */
  #add(step: Step): void {
    this.#waiting.push(step)
    this.#waitingBytes += bytesOf(step)
    while (this.#waitingBytes > WAITING_BYTES_MAX && this.#waiting.length > 1) this.#shift()
  }

  #shift(): void {
    const step = this.#waiting.shift()
    assert(step !== undefined, 'A step waits')
    this.#waitingBytes -= bytesOf(step)
    assert(this.#waitingBytes >= 0, 'Each step is counted once')
  }

  /** Stores the receipts up to a cut that is durable. A failure waits for the next cut. */
  async store(link: Link, cut: Cut, reportsOf: ReportsOf): Promise<void> {
    this.#failures.store = await this.#store(link, cut, reportsOf).then(() => null, expected)
  }

  async #store({ name, options }: Link, cut: Cut, reportsOf: ReportsOf): Promise<void> {
    const waiting = this.#waiting
    const due = waiting.filter((step) => isWithin(step, cut))
    const last = due.at(-1)
    if (last === undefined) return
    const followed = followedIn(cut, reportsOf)
    const skipped = new Set(this.#skipped.filter((topic) => followed.has(topic)))
    const isFollowed = ({ ranges }: Page['receipts'][number]): boolean => {
      if (ranges.some(({ topic }) => followed.get(topic))) return true
      for (const { topic } of ranges) if (followed.has(topic)) skipped.add(topic)
      return ranges.length === 0 && hasAllGroups(options)
    }
    const pages = due.flatMap((step) => step.pages)
    await forEachConcurrent(pages, STORING_MAX, ({ receipts }) =>
      this.#deps.receipts.adopt(receipts.filter(isFollowed)),
    )
    const { topicId, cursors } = last
    const copied = {
      linkId: cut.linkId,
      topicId,
      cursors,
      skipped: [...skipped],
      withheld: [...this.#withheld],
    }
    // The watcher has begun anew.
    if (this.#waiting !== waiting) return
    this.#stored = copied
    this.#skipped = copied.skipped
    while (waiting.includes(last)) this.#shift()
    await this.#deps.notebook.write('receipts', name, copied)
  }

  /** A sentence for the status if the keys do not follow. */
  get notes(): string[] {
    const failure = this.#failures.store ?? this.#failures.fetch
    return failure === null ? [] : [`${LACKING}: ${failure.message}`]
  }

  /** A sentence for a promotion or failover, unless all keys of the cut are here. */
  warnings({ source, options }: Link, cut: Cut | null, latest: Moment | null): string[] {
    if (source.kind === 'kafka' || (cut ?? latest)?.receipts?.ends.length === 0) return []
    // The steward stores a cut's receipts in the step in which it stores the cut.
    const places = [this.#stored, ...(this.#failures.store === null ? this.#waiting : [])]
    const isWhole = cut !== null && places.some((place) => isAt(place, cut))
    if (!isWhole) return [`${LACKING}, so a transaction that is repeated here may commit again`]
    return hasAllGroups(options) || options.groups.length === 0 ? [] : [WITHOUT_RECORDS]
  }
}
