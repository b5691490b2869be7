// A link copies a record and its schema independently, so a mirror can have the record first. Its
// table therefore notes the ends of the log, and reads up to them only once the registry's copy has
// been level with its source since then. A new writer knows no such ends, so it waits again.
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import { linksOf, roleOf } from '../../../cluster/links/state.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import type { IcebergDeps } from './context.ts'
import type { TopicRecords } from './records.ts'

/** Covers the way of a response from the source. */
const TRANSIT_MS = 2_000
/** A link has found a new topic of its source after this time. */
const DISCOVERY_MS = 60_000
/** The operator hears of a longer wait. */
const QUIET_MS = DISCOVERY_MS + 30_000

/** The offsets of one topic whose schemas have arrived. */
export class Arrivals {
  readonly #deps: IcebergDeps
  readonly #topicId: string
  /** The ends of the partitions at a monotonic time. */
  #seen: { readonly ends: number[]; readonly atMs: number; isCovered: boolean } | null = null

  constructor(deps: IcebergDeps, topicId: string) {
    this.#deps = deps
    this.#topicId = topicId
  }

  get isWaiting(): boolean {
    return this.#seen?.isCovered === false
  }

  /** Describes a long wait. */
  get failure(): Error | null {
    const waitedMs = this.#deps.ports.clock.monotonicMs() - (this.#seen?.atMs ?? 0)
    if (!this.isWaiting || waitedMs < QUIET_MS) return null
    return new OperatingError('retry', `It waits until its link has all of ${SCHEMAS_TOPIC}`)
  }

  /** Returns the offsets below which a table at `nextOffsets` may read, or undefined for all. */
  limits(nextOffsets: readonly number[]): readonly number[] | undefined {
    if (this.#link === undefined) return undefined
    const ends = this.#seen?.isCovered === true ? this.#seen.ends : []
    const length = Math.max(ends.length, nextOffsets.length)
    return Array.from({ length }, (_, at) => Math.max(ends[at] ?? 0, nextOffsets[at] ?? 0))
  }

  /** Notes the surveyed ends unless it has some, and asks the link whether they are covered. */
  async update(records: TopicRecords, nextOffsets: readonly number[]): Promise<void> {
    const link = this.#link
    if (link === undefined || records.countFrom(nextOffsets) === 0) {
      this.#seen = null
      return
    }
    const atMs = this.#deps.ports.clock.monotonicMs()
    const ends = Array.from(records.bounds, (bounds) => bounds?.end ?? 0)
    const seen = (this.#seen ??= { ends, atMs, isCovered: false })
    seen.isCovered ||= seen.atMs <= atMs - (await this.#lagMs(link))
  }

  /** Forgets the ends, because the table has reached them. Returns their time. */
  take(): number | undefined {
    const atMs = this.#seen?.atMs
    this.#seen = null
    return atMs
  }

  /** The link that may still bring schemas for the topic's records, or undefined. */
  get #link(): string | undefined {
    const image = this.#deps.member.image()
    const registry = image.topicByName(SCHEMAS_TOPIC)
    const link = linksOf(image).get(roleOf(image, this.#topicId)?.link ?? '')
    if (!link?.options.schemas || link.state === 'promoted' || link.state === 'failed-over')
      return undefined
    return !registry || roleOf(image, registry.id)?.state === 'mirror' ? link.name : undefined
  }

  /** Returns a time within which the registry has been level with its source. */
  async #lagMs(link: string): Promise<number> {
    const asking = this.#deps.links.with((service) => service.status(link))
    const status = await asking.catch((error: unknown) => {
      if (error instanceof KafkaError || error instanceof OperatingError) return undefined
      throw error
    })
    const own = status?.topics.find((topic) => topic.name === SCHEMAS_TOPIC)
    const seconds = own && own.lagRecords !== 0 ? null : (own ?? status)?.lagSeconds
    return 1000 * (seconds ?? Infinity) + (own ? TRANSIT_MS : DISCOVERY_MS)
  }
}
