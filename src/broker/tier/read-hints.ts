// Keeps the read hints of one bucket current, for the partitions that this broker leads. A hint is
// written once its manifest has stopped changing, and a budget limits the requests of a partition.
// Gateways work without hints, so a failure is only retried. The tier reports a failing store.
import { OperatingError } from '../../base/errors.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { listAll } from '../../tier/bucket/bulk-operations.ts'
import type { Manifest } from '../../tier/manifest/manifest.ts'
import type { PartitionTier } from '../../tier/partition-tier.ts'
import { encodeHint, hintKey, hintOf, hintPrefix } from '../../tier/read-hint.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'

/** Dependencies of ReadHints. */
export interface ReadHintsDeps {
  readonly bucket: ClaimedStore
  readonly clock: Clock
  readonly crypto: Crypto
  /** The archived partitions that this broker leads. */
  tiers(): Iterable<{ readonly tier: PartitionTier }>
  background(name: string, work: Promise<void>): void
}

/** The source of a hint: the bucket's manifest, or the name of the store that has one. */
type Source = Manifest | string

interface State {
  /** The versions of the source in the previous round and in the bucket. */
  seen: number | string
  written: number | string | null
  /** Monotonic time at which the bucket's hint was last current. */
  currentMs: number
  /** Monotonic time at which the budget is full again. */
  refilledMs: number
}

const ROUND_MS = 1_000
const RETRY_MS = 30_000
/** A manifest that keeps changing gets a hint at this interval. */
const LAG_MS_MAX = 60_000
/** The budget of a partition: a burst of writes, and then one per interval. */
const BURST = 30
const REFILL_MS = 600_000
const WRITES_MAX = 4
/** Maximum number of deleted topics whose hints await removal. Further ones keep their hints. */
const REMOVALS_MAX = 10_000

/** Writes and removes the hints of one bucket. */
export class ReadHints {
  readonly #deps: ReadHintsDeps
  readonly #loop: Loop
  readonly #states = new WeakMap<PartitionTier, State>()
  readonly #removals = new Set<string>()

  constructor(deps: ReadHintsDeps) {
    this.#deps = deps
    const name = `read hints of ${deps.bucket.name}`
    this.#loop = new Loop(deps, { name, pauseMs: ROUND_MS, round: () => this.#round(false) })
  }

  start(): void {
    this.#loop.start()
  }

  /** Schedules the removal of a deleted topic's hints. */
  remove(topic: string): void {
    if (this.#removals.size < REMOVALS_MAX) this.#removals.add(topic)
  }

  /** Writes all outdated hints now. */
  async flush(): Promise<void> {
    await this.#round(true)
  }

  /** Stops and waits for a running round. */
  close(): Promise<void> {
    return this.#loop.close()
  }

  async #round(isLast: boolean): Promise<number | void> {
    const { bucket, crypto, tiers } = this.#deps
    if (!bucket.claimed) return
    try {
      for (const topic of this.#removals) {
        const keys: string[] = []
        for await (const { key } of listAll(bucket.store, hintPrefix(crypto, topic))) keys.push(key)
        if (keys.length > 0) await bucket.store.delete(keys)
        this.#removals.delete(topic)
      }
      const due = [...tiers()].filter(({ tier }) => this.#isDue(tier, isLast))
      await forEachConcurrent(due, WRITES_MAX, ({ tier }) => this.#write(tier))
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      return RETRY_MS
    }
  }

  #isDue(tier: PartitionTier, isLast: boolean): boolean {
    const source = this.#sourceOf(tier)
    if (source === null) return false
    const nowMs = this.#deps.clock.monotonicMs()
    const state = this.#states.get(tier) ?? {
      seen: -1,
      written: null,
      currentMs: nowMs,
      refilledMs: nowMs,
    }
    this.#states.set(tier, state)
    const version = versionOf(source)
    const isQuiet = version === state.seen
    state.seen = version
    if (version === state.written) {
      state.currentMs = nowMs
      return false
    }
    if (isLast || typeof source === 'string') return true
    const hasBudget = state.refilledMs - nowMs < BURST * REFILL_MS
    return hasBudget && (isQuiet || nowMs - state.currentMs >= LAG_MS_MAX)
  }

  async #write(tier: PartitionTier): Promise<void> {
    const { bucket, clock, crypto } = this.#deps
    const [source, state] = [this.#sourceOf(tier), this.#states.get(tier)]
    if (source === null || state === undefined || tier.isGone) return
    const { topicId, topicName, partition } = tier.owner
    const hint =
      typeof source === 'string' ? { topicId, elsewhere: source, parts: [] } : hintOf(source)
    await bucket.store.put(hintKey(crypto, topicName, partition), encodeHint(crypto, hint))
    state.written = versionOf(source)
    state.currentMs = clock.monotonicMs()
    state.refilledMs = Math.max(state.refilledMs, state.currentMs) + REFILL_MS
  }

  /** Returns null while nothing is archived. */
  #sourceOf(tier: PartitionTier): Source | null {
    let elsewhere: string | null = null
    for (const { store, manifest } of tier.manifests()) {
      if (manifest.entries.length + manifest.pages.length === 0) continue
      if (store === this.#deps.bucket.name) return manifest
      elsewhere ??= store
    }
    return elsewhere
  }
}

const versionOf = (source: Source): number | string =>
  typeof source === 'string' ? source : source.sequence
