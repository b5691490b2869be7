// The partitions of one fetch session. A partition is idle once its consumer has reached the high
// watermark and knows it. Fetches skip idle partitions, so their cost follows the partitions that
// have records instead of the size of the assignment.
//
//   active ──a response without news──▶ idle
//   idle ──its view changes, the client names it, the metadata changes, or RECHECK_MS──▶ active
import type { Cancel } from '../../../ports/clock.ts'
import type { FetchedPartition } from '../../../wire/fast/fetch-response.ts'
import type { FetchTarget, PartitionFetch } from './fetch-part.ts'

/** Bounds the delay of changes that no view announces, such as a better replica to read from. */
const RECHECK_MS = 1000
const NO_TARGETS: readonly FetchTarget[] = []

interface CachedPartition {
  target: FetchTarget
  highWatermark: number
  logStart: number
  /** Ends the watch of an idle partition. Null while it is active. */
  unwatch: Cancel | null
}

type TopicKey = Pick<FetchTarget, 'topic' | 'topicId'>

/** Remembers what the client has asked for and what it has been told. */
export class SessionPartitions {
  readonly usesIds: boolean
  readonly #all = new Map<string, CachedPartition>()
  /** In read order. */
  readonly #active = new Set<CachedPartition>()
  /** The partitions that have become active since `begin` or `takeWoken`. */
  #woken: FetchTarget[] = []
  #onWoken: (() => void) | null = null
  #metadata: object | null = null
  #recheckAtMs = 0

  constructor(usesIds: boolean) {
    this.usesIds = usesIds
  }

  get size(): number {
    return this.#all.size
  }

  get hasIdle(): boolean {
    return this.#active.size < this.#all.size
  }

  /** Adds a partition or updates its fetch parameters. */
  upsert(target: FetchTarget): void {
    const key = this.#keyOf(target, target.partition)
    let cached = this.#all.get(key)
    if (cached === undefined) {
      cached = { target, highWatermark: -1, logStart: -1, unwatch: null }
      this.#all.set(key, cached)
    }
    cached.target = target
    this.#activate(cached)
  }

  forget(topic: TopicKey, index: number): void {
    const key = this.#keyOf(topic, index)
    const cached = this.#all.get(key)
    if (cached === undefined) return
    cached.unwatch?.()
    this.#all.delete(key)
    this.#active.delete(cached)
  }

  /** Starts a fetch and returns the active partitions. */
  begin(): FetchTarget[] {
    if (this.#woken.length > 0) this.#woken = []
    const targets: FetchTarget[] = []
    for (const { target } of this.#active) targets.push(target)
    return targets
  }

  /** Returns the partitions that the current fetch must add. `metadata` is the immutable image. */
  takeWoken(metadata: object, nowMs: number): readonly FetchTarget[] {
    if (metadata !== this.#metadata || nowMs >= this.#recheckAtMs) {
      this.#metadata = metadata
      this.#recheckAtMs = nowMs + RECHECK_MS
      this.wakeAll()
    }
    const woken = this.#woken
    if (woken.length === 0) return NO_TARGETS
    this.#woken = []
    return woken
  }

  /** Calls `wake` when an idle partition becomes active. It replaces an earlier callback. */
  watch(wake: () => void): Cancel {
    this.#onWoken = wake
    return () => {
      if (this.#onWoken === wake) this.#onWoken = null
    }
  }

  /** Makes all partitions active, so that no view refers to the session. */
  wakeAll(): void {
    for (const cached of this.#all.values()) if (cached.unwatch !== null) this.#wake(cached)
  }

  /** Records a partition's result. Returns true if an incremental response must include it. */
  record(part: PartitionFetch, result: FetchedPartition, mayIdle: boolean): boolean {
    const cached = this.#all.get(this.#keyOf(part, part.index))
    if (cached === undefined) return true
    const hasNews =
      result.bytes > 0 ||
      result.errorCode !== 0 ||
      result.divergingEpoch !== null ||
      result.preferredReadReplica !== -1
    const hasMoved =
      result.highWatermark !== cached.highWatermark || result.logStartOffset !== cached.logStart
    // Reset the high watermark after an error, so the next successful result is sent.
    cached.highWatermark = result.errorCode === 0 ? result.highWatermark : -1
    cached.logStart = result.logStartOffset
    if (mayIdle && !hasNews && part.view !== null && part.offset === result.highWatermark) {
      this.#active.delete(cached)
      cached.unwatch ??= part.view.watch(() => this.#wake(cached))
    } else if (result.bytes > 0 && this.#active.delete(cached)) {
      // Move partitions with data to the end, so full responses do not starve the others.
      this.#active.add(cached)
    }
    return hasNews || hasMoved
  }

  #wake(cached: CachedPartition): void {
    this.#activate(cached)
    this.#woken.push(cached.target)
    this.#onWoken?.()
  }

  #activate(cached: CachedPartition): void {
    cached.unwatch?.()
    cached.unwatch = null
    this.#active.add(cached)
  }

  #keyOf({ topic, topicId }: TopicKey, index: number): string {
    return `${this.usesIds ? topicId : topic}/${index}`
  }
}
