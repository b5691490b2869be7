// Drains the intake, where gateways store records while no broker is reachable. The broker polls
// every claimed bucket, appends the records and deletes expired receipts. A failing bucket is
// logged once, like other tier failures.
//
// In a cluster every broker polls, because each leader must know whether records are waiting.
// membership.ts assigns the work.
import { OperatingError } from '../../base/errors.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import { presentId } from '../../cluster/successors.ts'
import { MissingKeyError } from '../../encryption/keyring.ts'
import type { Settings } from '../../config/settings.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import { lazy } from '../../flow/lazy.ts'
import { Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { Counter, Telemetry } from '../../ports/telemetry.ts'
import { listAll } from '../../tier/bucket/bulk-operations.ts'
import { Drain, type DrainDeps } from '../../tier/intake/drain.ts'
import { INTAKE_PREFIX, parseIntakeKey } from '../../tier/intake/intake-keys.ts'
import { withDeadlines } from '../../tier/store/deadlines.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import { recordClosure } from './closures.ts'
import { IntakeRouter, type IntakeRouterDeps } from './intake-router.ts'
import type { IntakeSearchDeps } from './intake-search.ts'
import { drainsTopic, hasPeers } from './membership.ts'

const searchCode = lazy(() => import('./intake-search.ts'))

/** Dependencies of IntakeDrains. */
export interface IntakeDrainsDeps
  extends IntakeRouterDeps, Pick<IntakeSearchDeps, 'isRestamped' | 'isCompacted'> {
  readonly log: IntakeRouterDeps['log'] & IntakeSearchDeps['log']
  readonly stores: readonly ClaimedStore[]
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Telemetry
  readonly failureLog: FailureLog
  readonly settings: Settings
  background(name: string, work: Promise<void>): void
}

/** The poll interval and the retention of receipts. */
export interface IntakeDrainsOptions {
  readonly everyMs: number
  readonly receiptsMs: number
}

/** The first poll runs early because records may have accumulated while the broker was down. */
const FIRST_POLL_MS = 500
/** The poll interval of an intake that may wait for another broker or store. */
const WATCH_MS = 2_000
/** Polls stay frequent this long after progress. Clients wait for their last records to drain. */
const HANDOVER_MS = 5_000
/** This long after an outage, the intake writes that it caused have finished and been polled. */
const SETTLED_MS = 20_000
/** Time limit of a look at another store's intake. */
const LOOK_MS = 5_000

/** Runs one drain per bucket. */
export class IntakeDrains {
  readonly #deps: IntakeDrainsDeps
  readonly #options: IntakeDrainsOptions
  readonly #loops: readonly Loop[]
  readonly #committed: Counter
  readonly #rejected: Counter
  /** Names of the stores whose intake was not empty at the last poll. */
  readonly #waiting = new Set<string>()
  /** Names of the stores whose last poll succeeded. */
  readonly #polled = new Set<string>()
  readonly #router: IntakeRouter
  /** Monotonic time at which this broker started or last took over a partition. */
  #startedMs = Infinity

  constructor(deps: IntakeDrainsDeps, options: IntakeDrainsOptions) {
    const { telemetry } = deps
    this.#deps = deps
    this.#options = options
    this.#router = new IntakeRouter(deps)
    const counter = (outcome: string): Counter =>
      telemetry.counter('stratalog_intake_total', 'Requests drained from the intake.', { outcome })
    this.#committed = counter('committed')
    this.#rejected = counter('rejected')
    this.#loops = deps.stores.map((bucket) => {
      const name = `intake of ${bucket.name}`
      return new Loop(deps, { name, pauseMs: options.everyMs, round: this.#poller(bucket) })
    })
  }

  start(): void {
    const { everyMs } = this.#options
    this.#startedMs = this.#deps.clock.monotonicMs()
    this.#router.start()
    for (const loop of this.#loops) loop.start(Math.min(everyMs, FIRST_POLL_MS))
  }

  /** Notes a takeover. Gateways may have used the intake while the partition had no leader. */
  applied({ before, image, partitions }: ImageDelta): void {
    const { member, clock } = this.#deps
    const { selfId } = member.peers
    const hasTakenOver = partitions.some(({ topicId, index }) => {
      const [old, now] = [before.partition(topicId, index), image.partition(topicId, index)]
      if (old === undefined || now?.leader !== selfId) return false
      return old.leader !== selfId || now.leaderEpoch > old.leaderEpoch + 1
    })
    if (hasTakenOver) this.#startedMs = clock.monotonicMs()
  }

  /**
   * True if the intake may hold undrained records. A store that does not respond counts while
   * another does, in which later records can wait. Otherwise it counts only until SETTLED_MS after
   * startup or a takeover.
   */
  get mayBeBehind(): boolean {
    const upMs = this.#deps.clock.monotonicMs() - this.#startedMs
    const isPartial = this.#polled.size > 0 && this.#polled.size < this.#loops.length
    return this.#waiting.size > 0 || isPartial || !(upMs > SETTLED_MS)
  }

  /**
   * Lists the ids of the topics whose records wait in any store. Throws if one does not respond.
   */
  async waitingTopics(): Promise<Set<string>> {
    const { stores, clock, member } = this.#deps
    const ids = new Set<string>()
    for (const { store } of stores) {
      const timed = withDeadlines(store, clock, () => clock.monotonicMs() + LOOK_MS)
      for await (const { key } of listAll(timed, INTAKE_PREFIX))
        ids.add(presentId(member.image(), parseIntakeKey(key)?.topicId ?? ''))
    }
    return ids
  }

  /** Stops polling and waits for running drains. */
  async close(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.close()))
  }

  /** Returns the function that polls one bucket, and resolves to the next pause. */
  #poller(bucket: ClaimedStore): () => Promise<number> {
    const { clock, crypto, failureLog, member, telemetry } = this.#deps
    const { store } = bucket
    const isOurs = (): Promise<boolean> => bucket.confirm()
    const present = (topicId: string): string => presentId(member.image(), topicId)
    const append: DrainDeps['append'] = (topicId, batch, needsProducer) =>
      this.#router.append({ topicId: present(topicId), ...batch, needsProducer })
    const rejected: DrainDeps['rejected'] = (key, requests, why) =>
      telemetry.log('warn', 'intake request rejected', { store: bucket.name, key, requests, why })
    const drains = (topicId: string): boolean => drainsTopic(member, present(topicId))
    const others = this.#deps.stores
      .filter((other) => other !== bucket)
      .map((other) => withDeadlines(other.store, clock, () => clock.monotonicMs() + LOOK_MS))
    const { isMerged, isRecalled } = this.#deps.merger
    const ports = { store, others, clock, crypto, isMerged, isRecalled }
    const search: Pick<DrainDeps, 'tenure' | 'findAppended' | 'retryFinder'> = {
      tenure: (topicId) => member.image().partition(topicId, 0)?.leaderEpoch ?? -1,
      findAppended: async (...call) => (await searchCode()).findAppended(this.#deps, ...call),
      retryFinder: async (topicId) => (await searchCode()).retryFinder(this.#deps, topicId),
    }
    const drain = new Drain({ ...ports, ...search, isOurs, present, drains, append, rejected })
    const { everyMs, receiptsMs } = this.#options
    let prunedMs = clock.wallMs()
    let progressMs = -Infinity
    return async () => {
      if (!bucket.claimed) this.#polled.delete(bucket.name)
      if (!bucket.claimed) return Math.min(everyMs, FIRST_POLL_MS)
      let madeProgress = false
      try {
        const { committed, rejected, left } = await drain.round()
        bucket.intakeFault = null
        this.#polled.add(bucket.name)
        if (committed + rejected + left > 0) this.#waiting.add(bucket.name)
        else this.#waiting.delete(bucket.name)
        this.#committed.value += committed
        this.#rejected.value += rejected
        // Poll again at once. These producers may have written more, which must be appended in
        // order.
        madeProgress = committed + rejected > 0
        if (member.isController && clock.wallMs() - prunedMs > receiptsMs / 24) {
          prunedMs = clock.wallMs()
          await drain.expireReceipts(prunedMs - receiptsMs)
        }
        if (store.traits.encryption) await recordClosure(this.#deps, bucket)
        failureLog.clear(drain)
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        this.#polled.delete(bucket.name)
        if (error instanceof MissingKeyError) bucket.intakeFault = error.message
        if (error.kind !== 'closed') failureLog.report(drain, error, { intake: bucket.name })
      }
      if (madeProgress) progressMs = clock.monotonicMs()
      else if (clock.monotonicMs() - progressMs < HANDOVER_MS)
        return Math.min(everyMs, FIRST_POLL_MS)
      // Notice soon that another broker or store has finished, or that a leader is back.
      const hasOthers = hasPeers(member) || this.#waiting.size > 1
      const isWatching = hasOthers && this.#waiting.has(bucket.name)
      if (madeProgress) return 1
      return isWatching ? Math.min(everyMs, WATCH_MS) : everyMs
    }
  }
}
