// Holds archiving to a store until all live brokers have shown that they see the same bucket.
// Otherwise one broker would archive records that the next leader cannot read. The default store is
// a directory of each broker, so a cluster without --store stays on hold and keeps all segments.
// A broker that has declared that it lacks the store holds back no other.
//
//   held ──all markers found──▶ shared ──a broker joins or restarts──▶ held
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { lacksStore } from '../../cluster/decide/bucketless.ts'
import type { BrokerImage } from '../../cluster/image.ts'
import { MissingKeyError } from '../../encryption/keyring.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import { Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import { ForeignBucketError } from '../../tier/bucket/claim.ts'
import { absentBrokers, exchangeMarkers, hasVisited } from '../../tier/bucket/presence.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import type { BucketClaims } from './bucket-claims.ts'
import type { TierMember } from './membership.ts'

/** The pause between checks grows with the age of the hold, within these bounds. */
const PAUSE_MS_MIN = 50
const PAUSE_MS_MAX = 10_000
/** Shorter holds are normal while brokers start, and are not logged. */
const QUIET_MS = 10_000

/** Dependencies of StoreSharing. */
export interface StoreSharingDeps {
  readonly member: TierMember
  readonly claims: Pick<BucketClaims, 'prepareSharing'>
  readonly clock: Clock
  readonly failureLog: FailureLog
  /** Whether the operator expects the store to be used. If not, a hold is not logged. */
  isWanted(): boolean
  background(name: string, work: Promise<void>): void
}

/** Maintains the `hold` of one store. */
export class StoreSharing {
  readonly #deps: StoreSharingDeps
  readonly #bucket: ClaimedStore
  #markers: ReadonlySet<string> = new Set()
  /** Monotonic time of the last change among the brokers. */
  #changedMs = 0
  readonly #startedMs: number
  readonly #loop: Loop
  /** The error of the latest check. */
  #failure: string | null = null

  constructor(deps: StoreSharingDeps, bucket: ClaimedStore) {
    this.#deps = deps
    this.#bucket = bucket
    this.#startedMs = deps.clock.monotonicMs()
    this.#loop = new Loop(deps, {
      name: 'check the object store',
      round: () => this.#check(),
      pauseMs: () =>
        this.#whileHeld(Math.min(Math.max(this.#ageMs / 2, PAUSE_MS_MIN), PAUSE_MS_MAX)),
    })
  }

  /** Call this after the broker has registered, and whenever the registered brokers change. */
  update(): void {
    this.#changedMs = this.#deps.clock.monotonicMs()
    this.#judge()
    this.#loop.start(this.#whileHeld(0))
  }

  /** Why this broker itself is the cause of the hold, or null if it only waits for others. */
  get whyUnreached(): string | null {
    const { member, clock } = this.#deps
    const isEarly = clock.monotonicMs() - this.#startedMs < QUIET_MS
    const isCompany = (broker: BrokerImage): boolean =>
      broker.id !== member.peers.selfId && hasVisited(broker, this.#markers)
    if (isEarly || member.image().brokers().some(isCompany)) return this.#failure
    const alone = `No other broker has reached ${this.#bucket.store.traits.url}`
    return this.#failure ?? `${alone}: give all brokers the same --store and --mirror`
  }

  /** Stops checking. A check in flight ends when the store closes. */
  close(): void {
    this.#loop.stop()
  }

  #judge(): void {
    const { member, failureLog } = this.#deps
    const image = member.image()
    // A broker's own mark does not excuse it from showing its marker.
    const lacks = (id: number): boolean =>
      id !== member.peers.selfId && lacksStore(image, id, this.#bucket.name)
    const absent = absentBrokers(image.brokers(), this.#markers, lacks)
    if (absent.length === 0) {
      this.#bucket.hold = null
      failureLog.clear(this)
      return
    }
    const subject =
      absent.length === 1 ? `broker ${absent.join()} has` : `brokers ${absent.join(', ')} have`
    this.#bucket.hold =
      `Cannot archive to ${this.#bucket.store.traits.url}: ${subject} not reached this store, ` +
      'so records stay on local disk; if this lasts, check their access to it, and ' +
      'give all brokers the same --store and --mirror'
  }

  #whileHeld(pauseMs: number): number {
    return this.#bucket.hold === null ? Infinity : pauseMs
  }

  get #ageMs(): number {
    return this.#deps.clock.monotonicMs() - this.#changedMs
  }

  async #check(): Promise<void> {
    const { member, claims } = this.#deps
    const bucket = this.#bucket
    const self = member.image().broker(member.peers.selfId)
    if (self === undefined) return
    try {
      if (this.#markers.size === 0) await claims.prepareSharing(bucket.store)
      this.#markers = await exchangeMarkers(bucket.store, self)
      this.#failure = null
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      if (bucket.hold === null) return
      bucket.hold = this.#failure = error.message
      // No claim runs during a hold, so only this check can make the cluster unhealthy.
      if (error instanceof ForeignBucketError || error instanceof MissingKeyError)
        bucket.release(error)
      else this.#report(error)
      return
    }
    if (this.#loop.isClosed) return
    this.#judge()
    // A missing marker does not prove a wrong setting. Its broker may be paused or in an outage.
    if (bucket.hold === null) bucket.claim()
    else if (this.#ageMs >= QUIET_MS) this.#report(new OperatingError('retry', bucket.hold))
  }

  #report(error: Error): void {
    if (this.#loop.isClosed || !this.#deps.isWanted()) return
    this.#deps.failureLog.report(this, error, { store: this.#bucket.name })
  }
}
