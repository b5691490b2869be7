// The subscriptions of a consumer group, and the topics that they select. Members with equal
// subscriptions share one object, so the cost of a change of topics does not grow with the group.
// The broker resolves patterns in the background, and this file only keeps the results.
import type { KnownTopic, TopicCatalog } from '../modern/types.ts'

/** The topic names and the pattern of one or more members. */
export interface Subscription {
  readonly key: string
  readonly names: readonly string[]
  /** "" for none. */
  readonly pattern: string
  members: number
  topicIds: ReadonlySet<string> | null
}

/** The topics that matched a pattern. */
export interface Resolution {
  /** Ascending. */
  readonly topics: readonly string[]
  /** The catalog's version at the start of the search, or -1 if another broker searched. */
  readonly version: number
  /** Wall time of the search. */
  readonly timestamp: number
}

/** The subscriptions of one group. */
export class Subscriptions {
  readonly #catalog: TopicCatalog
  readonly #byKey = new Map<string, Subscription>()
  readonly #patterns = new Map<string, { users: number; resolution: Resolution | null }>()
  #names: ReadonlySet<string> | null = null

  constructor(catalog: TopicCatalog) {
    this.#catalog = catalog
  }

  /** Adds a member's subscription. `release` must follow. */
  acquire(topics: readonly string[], pattern: string): Subscription {
    const names = [...new Set(topics)].sort()
    const key = JSON.stringify([pattern, names])
    const subscription = this.#byKey.get(key) ?? { key, names, pattern, members: 0, topicIds: null }
    if (subscription.members++ > 0) return subscription
    this.#byKey.set(key, subscription)
    this.#names = null
    const entry = this.#patterns.get(pattern) ?? { users: 0, resolution: null }
    entry.users++
    if (pattern !== '') this.#patterns.set(pattern, entry)
    return subscription
  }

  /** Returns whether the subscription's pattern has lost its last member. */
  release(subscription: Subscription): boolean {
    if (--subscription.members > 0) return false
    this.#byKey.delete(subscription.key)
    this.#names = null
    const entry = this.#patterns.get(subscription.pattern)
    return entry !== undefined && --entry.users === 0 && this.#patterns.delete(subscription.pattern)
  }

  /** Returns null for a pattern that is not resolved yet, and undefined for an unused one. */
  resolutionOf(pattern: string): Resolution | null | undefined {
    return this.#patterns.get(pattern)?.resolution
  }

  get isResolved(): boolean {
    return [...this.#patterns.values()].every(({ resolution }) => resolution !== null)
  }

  /** Keeps the result of a pattern that is in use. */
  resolve(pattern: string, resolution: Resolution): void {
    const entry = this.#patterns.get(pattern)
    if (entry !== undefined) entry.resolution = resolution
    this.invalidate()
  }

  /** Drops the cached topics. Call it when the catalog has changed. */
  invalidate(): void {
    this.#names = null
    for (const subscription of this.#byKey.values()) subscription.topicIds = null
  }

  /** The names of all subscribed topics, including those that do not exist. */
  get names(): ReadonlySet<string> {
    return (this.#names ??= new Set([...this.#byKey.values()].flatMap((one) => this.#namesOf(one))))
  }

  /** The subscribed topics that exist. */
  topics(): KnownTopic[] {
    return [...this.names].flatMap((name) => this.#catalog.byName(name) ?? [])
  }

  topicIdsOf(subscription: Subscription): ReadonlySet<string> {
    return (subscription.topicIds ??= new Set(
      this.#namesOf(subscription).flatMap((name) => this.#catalog.byName(name)?.topicId ?? []),
    ))
  }

  #namesOf({ names, pattern }: Subscription): readonly string[] {
    return names.concat(this.resolutionOf(pattern)?.topics ?? [])
  }
}
