// A link copies a record and its schema independently, so a mirror can have the record first. An
// unknown id therefore counts as missing only once the registry's copy has been level with its
// source after the id was seen.
import { OperatingError } from '../../../base/errors.ts'
import { linksOf, roleOf } from '../../../cluster/links/state.ts'
import { SCHEMAS_TOPIC } from '../../../cluster/topic-name.ts'
import { sleep } from '../../../flow/backoff.ts'
import type { SchemaKey } from '../../schemas/core/codec/framing.ts'
import type { IcebergDeps } from './context.ts'

/** Covers the way of a response from the source. */
const TRANSIT_MS = 2_000
/** A link has found a new topic of its source after this time. */
const DISCOVERY_MS = 60_000
const [POLL_MS, POLLS_MAX] = [500, 20]
const KEYS_MAX = 10_000

/** The schemas for which one topic's table waits. */
export class Arrivals {
  readonly #deps: IcebergDeps
  readonly #topic: string
  readonly #signal: AbortSignal
  /** The monotonic time at which each was first missed. */
  readonly #missedMs = new Map<SchemaKey, number>()

  constructor(deps: IcebergDeps, topic: string, signal: AbortSignal) {
    this.#signal = signal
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

  /** Returns those of `keys` that may still arrive. Call it before the registry is asked. */
  async pending(keys: readonly SchemaKey[]): Promise<Set<SchemaKey>> {
    const { link } = this
    if (link === undefined) return new Set()
    const nowMs = this.#deps.ports.clock.monotonicMs()
    const levelMs = nowMs - (await this.#ageMs(link))
    if (this.#missedMs.size > KEYS_MAX) this.#missedMs.clear()
    for (const key of keys) this.#missedMs.set(key, this.#missedMs.get(key) ?? nowMs)
    return new Set(keys.filter((key) => (this.#missedMs.get(key) ?? 0) > levelMs))
  }

  /** Waits for the schemas of records that were read at `readMs`. Returns false without a link. */
  async level(readMs: number): Promise<boolean> {
    const { link } = this
    const { clock } = this.#deps.ports
    for (let polls = 0; link !== undefined && polls < POLLS_MAX; polls++) {
      if (clock.monotonicMs() - (await this.#ageMs(link)) >= readMs) return true
      await sleep(clock, POLL_MS, this.#signal)
    }
    if (link === undefined) return false
    throw new OperatingError('retry', `The link ${link} is behind with the schemas`)
  }

  /** Forgets a key, so that a later record with it waits again. */
  settle(key: SchemaKey): void {
    this.#missedMs.delete(key)
  }

  /** The registry has all schemas that its source had this long ago. */
  async #ageMs(name: string): Promise<number> {
    const status = await this.#deps.links.with((service) => service.status(name))
    const own = status?.topics.find((topic) => topic.name === SCHEMAS_TOPIC)
    const seconds = own && own.lagRecords !== 0 ? null : (own ?? status)?.lagSeconds
    return 1000 * (seconds ?? Infinity) + (own ? TRANSIT_MS : DISCOVERY_MS)
  }
}
