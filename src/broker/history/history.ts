// Keeps two histories of one cluster from sharing a bucket. history-mark.ts has the rule.
//
// A process claims the bucket only after the mark has changed since its start, which shuts out
// every copy from before. A snapshot of a running disk looks like a crash, and its original may be
// idle. So a process first challenges the mark. A running controller answers with a new one, which
// only the brokers of its own history know.
//
//   new ──challenge──▶ waiting ──a known mark, or no answer──▶ admitted
//   any ──an unknown mark──▶ the bucket is ahead ──tier adopt, or another bucket──▶ admitted
import { hex } from '../../base/bytes.ts'
import { FormatError, OperatingError } from '../../base/errors.ts'
import { HISTORY_LEVEL, hasLevel } from '../../cluster/decide/features.ts'
import * as metadata from '../../cluster/decide/history.ts'
import { restoresOf } from '../../cluster/gateway-routing.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { decodeSnapshot } from '../../cluster/snapshot.ts'
import { sleep } from '../../flow/backoff.ts'
import { Loop } from '../../flow/loop.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectToken } from '../../ports/object-store.ts'
import type { Telemetry } from '../../ports/telemetry.ts'
import {
  decodeMark,
  encodeMark,
  isRecorded,
  withSuccessor,
} from '../../tier/bucket/history-mark.ts'
import type { ChainEntry, Mark } from '../../tier/bucket/history-mark.ts'
import { newestSnapshot } from '../../tier/bucket/snapshot.ts'
import { COPIED_ALL_KEY, HISTORY_KEY } from '../../tier/keys.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import { FreshImage } from '../cluster-log/fresh-image.ts'
import { hasPeers, updateProperty, type TierMember } from '../tier/membership.ts'

/** The controller reads the mark at this interval. */
const POLL_MS = 1_000
/** The time for an answer. It covers a poll, a change of the metadata and a throttled write. */
const ANSWER_MS = 3_000
const ANSWER_POLL_MS = 100
/** While the controller writes to the bucket, it replaces the mark at this interval. */
const RENEWAL_MS = 10_000
/** Steps before a claim fails, and is repeated after a backoff. */
const STEPS_MAX = 100

/** Dependencies of History. */
export interface HistoryDeps {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly member: TierMember
  readonly clusterId: string
  /** Whether the disk is from a process that has stopped cleanly. */
  readonly wasClean: boolean
  /** Whether an earlier process on this disk has claimed a store. */
  readonly hadLife: boolean
  /** The cluster's life, or null before its first claim. */
  life(): Promise<string | null>
  /** Runs before this cluster takes a bucket that may hold another history's records. */
  beforeTakeover(bucket: ClaimedStore, isAdopted: boolean): Promise<void>
  background(name: string, work: Promise<void>): void
}

/** The object as it was read. `mark` is null if it is missing, damaged or from another life. */
interface Found {
  readonly mark: Mark | null
  readonly version: ObjectToken | null
  /** The object is missing, and the snapshot shows that the bucket is ahead. */
  readonly isLater?: boolean
}

/** One broker's part in the history of one bucket. */
export class History {
  readonly #deps: HistoryDeps
  readonly #bucket: ClaimedStore
  readonly #fresh: FreshImage
  /** The marks that a copy of the disks may know too. */
  readonly #inherited: readonly ChainEntry[]
  /** The metadata on the disk of a single broker, until it is admitted. */
  #stored: ClusterImage | null
  /** It is drawn at the first renewal. */
  #token: string | null = null
  /** The last mark that this process has recorded, and the object that it replaces. */
  #reserved: { readonly mark: Mark; readonly version: ObjectToken | null } | null = null
  #renewed = { atMs: -Infinity, writes: 0 }
  #damaged: string | null = null
  #isAdmitted = false
  #isExpected = false
  readonly #loop: Loop

  /** Call it before the broker registers. */
  constructor(deps: HistoryDeps, bucket: ClaimedStore) {
    this.#deps = deps
    this.#bucket = bucket
    this.#fresh = new FreshImage(deps.member, deps.clock)
    this.#inherited = metadata.allEntriesIn(deps.member.image())
    this.#stored = hasPeers(deps.member) ? null : deps.member.image()
    this.#loop = new Loop(deps, {
      name: 'renew the history mark',
      round: () => this.#poll(RENEWAL_MS),
      pauseMs: () => (this.#isExpected ? 0 : POLL_MS),
    })
  }

  /** Whether the cluster has ever claimed the bucket. If not, it may belong to another. */
  get wasClaimed(): boolean {
    if (this.#isAdmitted) return true
    const { member, hadLife } = this.#deps
    const ids = metadata.allEntriesIn(member.image()).flatMap(({ store }) => store ?? [])
    // Earlier releases have not recorded which stores they claimed.
    const isUpgrading = hasPeers(member) && !hasLevel(member.image(), HISTORY_LEVEL)
    return (
      ids.includes(metadata.storeIdOf(this.#bucket)) ||
      (hadLife && (isUpgrading || ids.length === 0))
    )
  }

  /** Reads the mark. Throws `refused` if the bucket is ahead, and tells all brokers. */
  async check(): Promise<Found> {
    const found = await this.#read()
    if (!this.#isAhead(found)) return found
    // Another broker may have recorded the mark a moment ago.
    await this.#fresh.catchUp()
    if (!this.#isAhead(found)) return found
    await noteAhead(this.#deps.member, this.#bucket.name, true)
    throw this.#aheadError()
  }

  /** Resolves once no other history can use the bucket. Throws like `check`. */
  async admit(): Promise<void> {
    const { clock, member, wasClean } = this.#deps
    let dueMs = Infinity
    for (let step = 0; step < STEPS_MAX && !this.#loop.isClosed; step++) {
      const readMs = clock.monotonicMs()
      const found = await this.check()
      const { mark } = found
      if (mark !== null && !isRecorded(this.#inherited, mark)) {
        this.#isAdmitted = true
        this.#bucket.mark = `${mark.chain}:${mark.sequence}`
        this.#stored = null
        return
      }
      // A clean stop on another bucket says nothing about the writer of this one.
      const hasStopped = wasClean && (hasPeers(member) || mark?.isFinal !== false)
      const mayRun = !this.#isAdmitted && (!hasStopped || hasPeers(member))
      if (mark?.isChallenged === true) dueMs = Math.min(dueMs, clock.monotonicMs() + ANSWER_MS)
      if (mayRun && mark?.isChallenged === false)
        await this.#put({ ...mark, isChallenged: true }, found)
      else if (mayRun && mark !== null && readMs < dueMs) await sleep(clock, ANSWER_POLL_MS)
      else {
        if (!hasStopped && !this.#isAdmitted) await this.#deps.beforeTakeover(this.#bucket, false)
        if (wasClean && mark !== null) await this.#warnOfOldCopy(mark)
        await this.#renew(found)
      }
    }
    const text = `Cannot claim ${this.#bucket.store.traits.url} yet: its mark keeps changing`
    throw new OperatingError(this.#loop.isClosed ? 'closed' : 'retry', text)
  }

  /** A partition notices that the copy lacks its packs only when it reads them. */
  async #warnOfOldCopy({ chain, sequence }: Mark): Promise<void> {
    const { member, telemetry } = this.#deps
    const entries = metadata.entriesIn(member.image().property(metadata.chainProperty(chain)))
    const isOld = entries.some(
      (entry) => entry.sequence > sequence && isRecorded(this.#inherited, entry),
    )
    if (!isOld || (await this.#bucket.store.head(COPIED_ALL_KEY)) === null) return
    telemetry.log('warn', 'the bucket may be an outdated copy', {
      store: this.#bucket.name,
      fix: 'repeat "stratalog tier mirror --store URL --to URL" before you delete the old bucket',
    })
  }

  /** Starts a new chain if the bucket is ahead, which shuts the other history out. */
  async adopt(): Promise<void> {
    const found = await this.#read()
    if (!this.#isAhead(found)) return
    await this.#deps.beforeTakeover(this.#bucket, true)
    await this.#renew({ mark: null, version: found.version })
    await this.check()
    await noteAhead(this.#deps.member, this.#bucket.name, false)
  }

  /** Follows the verdict of other brokers, and answers a new process before it has to ask. */
  onMetadata({ before, image, brokers }: ImageDelta): void {
    const name = metadata.aheadProperty(this.#bucket.name)
    const isAhead = image.property(name) !== undefined
    if (isAhead !== (before.property(name) !== undefined))
      this.#bucket.release(isAhead ? this.#aheadError() : null)
    if (brokers.every((id) => image.broker(id)?.epoch === before.broker(id)?.epoch)) return
    this.#isExpected = this.#bucket.claimed && this.#deps.member.isController
    if (this.#isExpected) this.#loop.start(0)
  }

  start(): void {
    this.#loop.start(POLL_MS)
  }

  /** Stops polling. With `isClean`, it first marks the last writes. */
  async close(isClean: boolean): Promise<void> {
    this.#loop.stop()
    if (isClean) await this.#poll(0)
  }

  /** The claim and the other users of the bucket report its failures. */
  async #poll(renewalMs: number): Promise<void> {
    const { clock, member } = this.#deps
    const isExpected = this.#isExpected
    this.#isExpected = false
    if (!member.isController || !this.#bucket.claimed) return
    const { atMs, writes } = this.#renewed
    const isFinal = renewalMs === 0 && !hasPeers(member)
    const isStale = isFinal || (this.#writes > writes && clock.monotonicMs() - atMs >= renewalMs)
    try {
      const found = await this.#read()
      const isCalm = !this.#isAhead(found) && found.mark?.isChallenged === false
      if ((isExpected || isStale || !isCalm) && (await this.#bucket.confirm()))
        await this.#renew(found, isFinal)
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
    }
  }

  get #writes(): number {
    const { counts } = this.#bucket.meter
    return counts.put + counts.delete
  }

  /** Tries once to replace the mark. The next read shows whose write has won. */
  async #renew(found: Found, isFinal = false): Promise<void> {
    const { clock, crypto, member } = this.#deps
    const life = await this.#deps.life()
    if (life === null || this.#isAhead(found)) return
    const renewed = { atMs: clock.monotonicMs(), writes: this.#writes + 1 }
    // A write that has failed may still arrive, so its mark is used again.
    if (this.#reserved?.version !== found.version) {
      const token = (this.#token ??= hex(crypto.randomBytes(8)))
      const chain = found.mark?.chain ?? token
      let sequence = 0
      await updateProperty(member, metadata.chainProperty(chain), (value) => {
        const entries = withSuccessor(metadata.entriesIn(value), found.mark, token)
        sequence = entries.at(-1)?.sequence ?? 0
        const store = metadata.storeIdOf(this.#bucket)
        return JSON.stringify(entries.with(-1, { sequence, token, store }))
      })
      const mark = { life, chain, token, sequence, isChallenged: false, isFinal: false }
      this.#reserved = { mark, version: found.version }
    }
    const reserved = this.#reserved
    await this.#put({ ...reserved.mark, isFinal }, found)
    if (this.#reserved === reserved) this.#reserved = null
    this.#renewed = renewed
  }

  async #put(mark: Mark, { version: token }: Found): Promise<void> {
    const condition =
      token === null ? ({ kind: 'absent' } as const) : ({ kind: 'match', token } as const)
    await this.#bucket.store.put(HISTORY_KEY, encodeMark(this.#deps.crypto, mark), { condition })
  }

  async #read(): Promise<Found> {
    const object = await this.#bucket.store.get(HISTORY_KEY)
    if (object === null)
      return { mark: null, version: null, isLater: await this.#hasLaterSnapshot() }
    const { bytes, token: version } = object
    try {
      const mark = decodeMark(this.#deps.crypto, bytes)
      return { mark: mark.life === (await this.#deps.life()) ? mark : null, version }
    } catch (error) {
      if (!(error instanceof FormatError)) throw error
      // Damage on the way differs each time, and must not hide a mark.
      if (this.#damaged === hex(bytes)) return { mark: null, version }
      this.#damaged = hex(bytes)
      return this.#read()
    }
  }

  /**
   * A bucket of an earlier version has no mark. Its snapshot may show a start that this disk lacks.
   */
  async #hasLaterSnapshot(): Promise<boolean> {
    const { clusterId, crypto, member } = this.#deps
    if (this.#isAdmitted || member.image().topicNames().length === 0) return false
    const snapshot = await newestSnapshot(this.#bucket.store, crypto, () => undefined)
    if (snapshot?.clusterId !== clusterId) return false
    await this.#fresh.catchUp()
    const [other, image] = [decodeSnapshot(snapshot.metadata), member.image()]
    if (restoresOf(other) !== restoresOf(image)) return false
    const own = hasPeers(member) ? image : (this.#stored ?? image)
    const wasAhead = metadata.storesAhead(image).includes(this.#bucket.name)
    return wasAhead || metadata.hasLaterEpoch(other, own)
  }

  #isAhead({ mark, isLater = false }: Found): boolean {
    if (mark === null) return isLater
    const value = this.#deps.member.image().property(metadata.chainProperty(mark.chain))
    return !isRecorded(metadata.entriesIn(value), mark)
  }

  #aheadError(): OperatingError {
    const { url } = this.#bucket.store.traits
    return new OperatingError(
      'refused',
      `Cannot use ${url}: it is ahead of this disk, because another copy of the cluster has ` +
        'written to it. Its topics take no records, and nothing is deleted. ' +
        metadata.AHEAD_ADVICE,
    )
  }
}

/** Records whether a store is ahead of the cluster. */
export const noteAhead = (member: TierMember, store: string, isAhead: boolean): Promise<void> =>
  updateProperty(member, metadata.aheadProperty(store), () => (isAhead ? 'true' : null))
