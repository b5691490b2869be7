// Writes cluster snapshots (topics, settings and group offsets) to one bucket. Topic changes are
// written within two seconds, because restores and gateways cannot use segments without the topic's
// name. Offsets change constantly and wait for the regular interval. Only the controller writes. It
// collects the groups from all coordinators. Each store has its own writer, because snapshots carry
// revocations, which a hung secondary store must not delay.
//
//   idle ──SOON_MS after a topic change, else everyMs──▶ writing ──done──▶ idle
//                                                           └──failed──▶ backoff ──▶ writing
import { OperatingError } from '../../base/errors.ts'
import { inSlices } from '../../base/slices.ts'
import { retiredChains, type MarkedStore } from '../../cluster/decide/history.ts'
import { withGatewayFacts, type GatewayFacts } from '../../cluster/gateway-routing.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { userNotes } from '../../cluster/security/user-notes.ts'
import { encodeBucketSnapshot, snapshotContent } from '../../cluster/snapshot.ts'
import { MAIN_STORE } from '../../config/broker-values.ts'
import { Settings } from '../../config/settings.ts'
import { partitionFor } from '../../coordinator/hash.ts'
import { backoffMs, within } from '../../flow/backoff.ts'
import type { FailureLog } from '../../flow/failure-log.ts'
import { lazy } from '../../flow/lazy.ts'
import { Loop } from '../../flow/loop.ts'
import { BUCKET_RETRY } from '../../flow/retry-policies.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { POLICY_HEARTBEAT_MS, type BrokerSecurity } from '../../security/gateway-policy.ts'
import type { CollectedGroups, Coordinators } from '../../services/groups/broker/coordinators.ts'
import { decodeRecord } from '../../services/groups/core/records.ts'
import type { DescriptorWriter } from '../../services/restore/broker/rescue/writer.ts'
import { KEYS_PROPERTY } from '../../tier/bucket/claim.ts'
import {
  listSnapshots,
  newestSnapshot,
  putSnapshot,
  type ClusterSnapshot,
  type GroupState,
} from '../../tier/bucket/snapshot.ts'
import { DISTRUST_PROPERTY } from '../../tier/repair/distrust.ts'
import type { ClaimedStore } from '../../tier/tier-store.ts'
import { hasPeers, type TierMember } from './membership.ts'

const descriptorCode = lazy(() => import('../../services/restore/broker/rescue/writer.ts'))

/** Delay between a topic change and the write. Changes in this window share one snapshot. */
const SOON_MS = 500
/** Interval at which other brokers check whether they have become the controller. */
const STANDBY_MS = 1_000
/** A snapshot with a policy is rewritten at this age, and checked at this interval. */
const RENEWAL_MS = POLICY_HEARTBEAT_MS / 2
/** Maximum wait for the final snapshot at shutdown. */
const FINAL_WAIT_MS = 2_000

/** A restored broker with a lower value deletes what the bucket has kept. */
const PERIODS = ['offsets.retention.minutes', 'tier.restore.window.ms']

/** Returns `GatewayFacts.periods`. */
export function longerPeriods({ read }: Settings): GatewayFacts['periods'] {
  const usual = new Settings().read
  const names = PERIODS.filter((name) => read.number(name) > usual.number(name))
  if (names.length === 0) return undefined
  return Object.fromEntries(names.map((name) => [name, read.number(name)]))
}

/** The state that a snapshot captures. */
export interface SnapshotSources {
  readonly coordinators: Pick<Coordinators, 'collect'>
  readonly queueStates?: {
    archive(previous: () => Promise<readonly GroupState[]>): Promise<GroupState[]>
  }
  /** The source of the gateways' policy. Null or absent unless the cluster is secured. */
  readonly security?: Pick<BrokerSecurity, 'document'> | null
}

/** Dependencies of Snapshots. */
export interface SnapshotsDeps {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly clusterId: string
  readonly member: TierMember
  readonly bucket: ClaimedStore
  readonly stores: readonly MarkedStore[]
  readonly failureLog: FailureLog
  /** Returns the settings that topics inherit from this broker. */
  inherited(): Readonly<Record<string, string>>
  /** See `GatewayFacts.periods`. */
  readonly periods: GatewayFacts['periods']
  background(name: string, work: Promise<void>): void
}

/** Keeps a current snapshot in a bucket while it is claimed. */
export class Snapshots {
  readonly #deps: SnapshotsDeps
  readonly #everyMs: number
  #sources: SnapshotSources | null = null
  readonly #loop: Loop
  /** Topics have changed since the running write began. */
  #isDirty = false
  /** Fingerprint and key of the last snapshot written. */
  #written: { readonly digest: string; readonly key: string; readonly atMs: number } | null = null
  /** Describes the locked topics of each snapshot. */
  #descriptors: DescriptorWriter | null = null

  /** Writes at least every `everyMs`, if anything has changed. */
  constructor(deps: SnapshotsDeps, everyMs: number) {
    this.#deps = deps
    this.#everyMs = everyMs
    this.#loop = new Loop(deps, {
      name: 'snapshot of the cluster',
      round: () => this.#write(),
      pauseMs: () => Math.min(this.#pauseMs(), everyMs),
      onFailure: (error) => this.#report(error),
    })
  }

  /** Schedules an early first snapshot, since the previous run may have missed its final one. */
  start(sources: SnapshotSources): void {
    this.#sources = sources
    this.#loop.start(Infinity)
    this.scheduleSoon()
  }

  /** Schedules a snapshot if topics, settings, keys or rights changed. Restores ignore leaders. */
  applied(delta: ImageDelta): void {
    const { before, image, removedTopics, topicConfigs, brokerConfigs, partitions } = delta
    const keys = image.property(KEYS_PROPERTY)
    const isChanged =
      removedTopics.length + topicConfigs.length + delta.scopedConfigs.length > 0 ||
      brokerConfigs ||
      keys !== before.property(KEYS_PROPERTY) ||
      (keys !== undefined && delta.brokers.length > 0) ||
      image.security !== before.security ||
      partitions.some(({ topicId, index }) => before.partition(topicId, index) === undefined)
    if (isChanged) this.scheduleSoon()
  }

  /** Schedules a snapshot within SOON_MS. */
  scheduleSoon(): void {
    this.#isDirty = true
    this.#loop.hasten(Math.min(SOON_MS, this.#everyMs))
  }

  /**
   * Stops. With `writeFinal`, first waits up to FINAL_WAIT_MS for a final snapshot and for
   * `alongside`. Call this before closing the group coordinator, or that snapshot will have no
   * offsets.
   */
  async close(writeFinal: boolean, alongside?: () => Promise<unknown>): Promise<void> {
    if (this.#loop.isClosed) return
    this.#loop.stop()
    this.#descriptors?.stop()
    const others = writeFinal && this.#loop.failures === 0 ? alongside?.() : null
    const last = Promise.all([this.#finish(writeFinal), others]).then(() => undefined)
    this.#deps.background('last snapshot of the cluster', last)
    await within(this.#deps.clock, FINAL_WAIT_MS, last)
    this.#sources = null
  }

  async #finish(isWanted: boolean): Promise<void> {
    await this.#loop.close()
    if (isWanted && this.#loop.failures === 0)
      await this.#write().catch((error: unknown) => this.#report(error))
  }

  #pauseMs(): number {
    const { failures } = this.#loop
    if (failures > 0) return backoffMs(failures, BUCKET_RETRY, () => this.#deps.crypto.random())
    if (!this.#deps.member.isController) return STANDBY_MS
    if (this.#isDirty) return SOON_MS
    return this.#sources?.security ? RENEWAL_MS : this.#everyMs
  }

  async #write(): Promise<void> {
    this.#isDirty = false
    await this.#update()
    this.#deps.failureLog.clear(this)
  }

  #report(error: unknown): void {
    if (!(error instanceof OperatingError)) throw error
    // The successor of a deposed controller writes the snapshot, so nothing has failed.
    if (error.kind === 'closed' || !this.#deps.member.isController) return
    // Partitions hit the same store failure. The shared failure log reports it once.
    this.#deps.failureLog.report(this, error, { snapshot: true })
  }

  /** Writes a snapshot if the bucket's is out of date. */
  async #update(): Promise<void> {
    const { clock, crypto, bucket, member } = this.#deps
    if (!bucket.claimed || this.#sources === null || !member.isController) return
    const snapshot = await this.#capture(this.#sources, bucket.store)
    const digest = fingerprint(crypto, snapshot)
    const isChanged = digest !== this.#written?.digest
    if (!(await this.#isCurrent(bucket, digest))) {
      if (!(await bucket.confirm()) || !this.#deps.member.isController) return
      const key = await putSnapshot(bucket.store, crypto, snapshot)
      this.#written = { digest, key, atMs: clock.monotonicMs() }
    }
    if (this.#descriptors === null && bucket.store.keep && hasUsedLocks(member.image()))
      this.#descriptors = new (await descriptorCode()).DescriptorWriter(this.#deps, this.#everyMs)
    if (!this.#loop.isClosed) this.#descriptors?.follow(snapshot, isChanged)
  }

  /** Whether the bucket's newest snapshot has this digest. A deposed controller may write late. */
  async #isCurrent({ store }: ClaimedStore, digest: string): Promise<boolean> {
    const written = this.#written
    if (written?.digest !== digest) return false
    const ageMs = this.#deps.clock.monotonicMs() - written.atMs
    if (this.#sources?.security && ageMs >= RENEWAL_MS) return false
    return !hasPeers(this.#deps.member) || (await listSnapshots(store)).at(-1) === written.key
  }

  async #capture(
    { coordinators, queueStates, security }: SnapshotSources,
    store: ObjectStore,
  ): Promise<ClusterSnapshot> {
    const { clusterId, member, crypto, bucket } = this.#deps
    const collected = await coordinators.collect()
    const previous = async (): Promise<readonly GroupState[]> =>
      (await newestSnapshot(store, crypto, () => undefined))?.groups ?? []
    const groups = [
      ...(collected.includes(null) ? unavailable(collected, await previous()) : []),
      ...collected.flatMap((records) => records ?? []),
      ...((await queueStates?.archive(previous)) ?? []),
    ]
    const stores = this.#deps.stores.map(({ name }) => name)
    const facts = { stores, inherited: this.#deps.inherited(), periods: this.#deps.periods }
    const own = bucket.name !== MAIN_STORE && { store: bucket.name }
    const retired = retiredChains(member.image(), this.#deps.stores)
    const left = retired.length > 0 && { retired }
    const image = withGatewayFacts(member.image(), { ...facts, ...own, ...left })
    const steps = encodeBucketSnapshot(image, userNotes(image.security))
    return {
      // Gateways take the latest of all stores, so a slow store must not make old rights look new.
      madeMs: this.#deps.clock.wallMs(),
      clusterId,
      groups,
      ...(security && { policy: security.document().bytes }),
      metadata: await inSlices(this.#deps.clock, steps, 'snapshot for the bucket'),
    }
  }
}

/** Whether the bucket may have descriptors. An unlocked topic keeps the setting, as `none`. */
const hasUsedLocks = (image: ClusterImage): boolean =>
  image.property(DISTRUST_PROPERTY) !== undefined ||
  [...image.allTopics()].some(({ configs }) => configs.has('tier.lock.mode'))

/**
 * Returns the previous snapshot's records for groups whose coordinator is unavailable. The next
 * snapshot would otherwise lose their offsets.
 */
const unavailable = (collected: CollectedGroups, previous: readonly GroupState[]): GroupState[] =>
  previous.filter(({ key, value }) => {
    const groupId = decodeRecord(key, value)?.groupId
    return groupId !== undefined && collected[partitionFor(groupId, collected.length)] === null
  })

/** Returns a digest that changes with the snapshot's content. */
function fingerprint(
  crypto: Pick<Crypto, 'crc32c' | 'sha256'>,
  { metadata, groups, policy }: ClusterSnapshot,
): string {
  let crc = 0
  for (const { key, value } of groups) {
    crc = crypto.crc32c(key, crc)
    if (value !== null) crc = crypto.crc32c(value, crc)
  }
  const rules = policy ? crypto.sha256(policy).join() : ''
  return `${crypto.sha256(snapshotContent(metadata)).join()} ${groups.length} ${crc} ${rules}`
}
