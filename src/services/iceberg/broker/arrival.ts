// A link copies a record and its schema independently, so a mirror can have the record first. An
// unknown id therefore counts as missing only once the registry's copy has been level with its
// source after the id was seen.
import { linksOf, roleOf } from '../../../cluster/links/state.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import type { SchemaKey } from '../../schemas/core/codec/framing.ts'
import type { IcebergDeps } from './context.ts'

/** Covers the way of a response from the source. */
const TRANSIT_MS = 2_000
/** A link has found a new topic of its source after this time. */
const DISCOVERY_MS = 60_000
const KEYS_MAX = 10_000

/** The result of `Arrivals.pending`. */
export interface Pending {
  readonly keys: Set<SchemaKey>
  /** False if the link stands still, and knows of no schema that it lacks. */
  readonly isLikely: boolean
}

/** The schemas for which one topic's table waits. */
export class Arrivals {
  readonly #deps: IcebergDeps
  readonly #topic: string
  /** The monotonic time at which each was first missed. */
  readonly #missedMs = new Map<SchemaKey, number>()

  constructor(deps: IcebergDeps, topic: string) {
    this.#deps = deps
    this.#topic = topic
  }

  /** The link that may still bring schemas for the topic's records, or undefined. */
  get link(): string | undefined {
    const image = this.#deps.member.image()
    const [own, registry] = [this.#topic, SCHEMAS_TOPIC].map((name) => image.topicByName(name))
    const link = linksOf(image).get(roleOf(image, own?.id ?? '')?.link ?? '')
    if (!link?.options.schemas || link.state === 'promoted' || link.state === 'failed-over')
      return undefined
    return !registry || roleOf(image, registry.id)?.state === 'mirror' ? link.name : undefined
  }

  /** Returns the keys that may still arrive. Call it before the registry is asked. */
  async pending(keys: readonly SchemaKey[]): Promise<Pending> {
    const { link } = this
    if (link === undefined) return { keys: new Set(), isLikely: false }
    const nowMs = this.#deps.ports.clock.monotonicMs()
    const status = await this.#deps.links.with((service) => service.status(link))
    const own = status?.topics.find((topic) => topic.name === SCHEMAS_TOPIC)
    const seconds = own && own.lagRecords !== 0 ? null : (own ?? status)?.lagSeconds
    const levelMs = nowMs - 1000 * (seconds ?? Infinity) - (own ? TRANSIT_MS : DISCOVERY_MS)
    if (this.#missedMs.size > KEYS_MAX) this.#missedMs.clear()
    for (const key of keys) this.#missedMs.set(key, this.#missedMs.get(key) ?? nowMs)
    const isCopying = status?.state !== 'paused' && status?.problem === null
    return {
      keys: new Set(keys.filter((key) => (this.#missedMs.get(key) ?? 0) > levelMs)),
      isLikely: isCopying || (own?.lagRecords ?? 0) > 0,
    }
  }

  /** Forgets a key, so that a later record with it waits again. */
  settle(key: SchemaKey): void {
    this.#missedMs.delete(key)
  }
}
