// Finds out whether this broker has lost a store that other brokers still reach, and publishes that
// as a mark in the metadata. A marked broker leads no diskless partition that another replica can
// lead, is no stand-in, holds back no archive, and gives up the controller's role.
//
// Probes start with a failed or slow request and end with a success, so a healthy broker sends
// none. outage.ts has the rules.
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import {
  BUCKETLESS_PROPERTY,
  lacksStore,
  marksWith,
  storesLacked,
} from '../../../../cluster/decide/bucketless.ts'
import { HISTORY_LEVEL, hasLevel } from '../../../../cluster/decide/features.ts'
import { mayHavePlaceholders } from '../../../../cluster/decide/storage-mode.ts'
import type { Cancel } from '../../../../ports/clock.ts'
import type { ClaimedStore } from '../../../../tier/tier-store.ts'
import type { Shared } from '../../../../broker/assembly/declaration.ts'
import { PROBE_STORE } from '../methods.ts'
import { isWritable, type PackStores } from '../pack-stores.ts'
import { Outage, PROBE_MS } from './outage.ts'

/** The watch over one store. */
interface Watch {
  readonly bucket: ClaimedStore
  readonly outage: Outage
  /** Null while no probes are due. */
  cancel: Cancel | null
  isPublishing: boolean
}

/** One broker's access to its stores. */
export class BucketAccess {
  readonly #broker: Shared
  readonly #stores: PackStores
  readonly #watches = new Map<string, Watch>()
  #cancelRemoval: Cancel | null = null
  #isClosed = false

  constructor(broker: Shared, stores: PackStores) {
    this.#broker = broker
    this.#stores = stores
    for (const bucket of broker.tiering?.tier.stores ?? []) {
      const idle = { cancel: null, isPublishing: false }
      this.#watches.set(bucket.name, { bucket, outage: new Outage(), ...idle })
    }
    broker.member.peers.handle(PROBE_STORE, async ({ store }) => {
      const watch = this.#watches.get(store)
      return { isReached: watch?.bucket.fault === null && (await this.#probe(watch)) }
    })
  }

  /** Watches the stores that are not claimed yet, or that an earlier process has lacked. */
  start(): void {
    this.#stores.onTrouble = (bucket) => this.#suspect(bucket)
    for (const { bucket } of this.#watches.values())
      if (!bucket.claimed || this.#isMarked(bucket)) this.#suspect(bucket)
    this.#forgetRemoved()
  }

  /** No probe would ever disprove the mark for a store that is no longer configured. */
  #forgetRemoved(): void {
    const { member, ports, supervisor } = this.#broker
    const [image, id] = [member.image(), member.peers.selfId]
    const store = storesLacked(image, id).find((name) => !this.#watches.has(name))
    if (store === undefined || this.#isClosed) return
    supervisor.watch('remove the mark for a store', this.#setMark(store, false))
    this.#cancelRemoval = ports.clock.after(PROBE_MS, () => this.#forgetRemoved())
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRemoval?.()
    for (const { cancel } of this.#watches.values()) cancel?.()
  }

  #isMarked({ name }: ClaimedStore): boolean {
    const { member } = this.#broker
    return lacksStore(member.image(), member.peers.selfId, name)
  }

  #suspect({ name }: ClaimedStore): void {
    const { clock } = this.#broker.ports
    const watch = this.#watches.get(name)
    if (watch?.cancel !== null || this.#isClosed) return
    watch.outage.suspect(clock.monotonicMs())
    // A claim that was only under way needs no probe.
    const isClaiming = !watch.bucket.claimed
    watch.cancel = clock.after(PROBE_MS / 2, () => this.#tick(watch, isClaiming))
  }

  #tick(watch: Watch, wasClaiming: boolean): void {
    const { ports, supervisor } = this.#broker
    const { bucket, outage } = watch
    const nowMs = ports.clock.monotonicMs()
    const isMarked = this.#isMarked(bucket)
    bucket.outage = outage.reasonAt(nowMs)
    watch.cancel = null
    const isSettled = outage.isCleared || (wasClaiming && bucket.outage === null)
    if (isSettled && bucket.claimed && !isMarked && !watch.isPublishing) return
    watch.cancel = ports.clock.after(PROBE_MS, () => this.#tick(watch, false))
    supervisor.watch('probe a store', this.#probe(watch))
    if (outage.deservesMark(nowMs, isMarked) !== isMarked)
      supervisor.watch('publish the access to a store', this.#publish(watch, !isMarked))
    else if (bucket.outage !== null && !isMarked && this.#mayMark(bucket))
      supervisor.watch('ask about a store', this.#findWitness(watch))
  }

  /** An older broker would ignore the mark, and name other stand-ins than the rest. */
  #mayMark(bucket: ClaimedStore): boolean {
    const image = this.#broker.member.image()
    const uses = (id: string): boolean => this.#stores.destinationOf(id).stores.includes(bucket)
    return (
      hasLevel(image, HISTORY_LEVEL) &&
      [...image.allTopics()].some((topic) => mayHavePlaceholders(image, topic) && uses(topic.id))
    )
  }

  /** Returns whether the store works. A broker that only waits for the others has reached it. */
  async #probe({ bucket, outage }: Watch): Promise<boolean> {
    const { ports, tiering } = this.#broker
    const startedMs = ports.clock.monotonicMs()
    const failure =
      bucket.hold === null || isWritable(bucket)
        ? await this.#stores.probe(bucket)
        : (tiering?.whyUnreached(bucket) ?? null)
    if (failure !== null) this.#suspect(bucket)
    outage.probed(startedMs, ports.clock.monotonicMs(), failure)
    if (failure === null) bucket.outage = null
    return failure === null
  }

  async #findWitness({ bucket, outage }: Watch): Promise<void> {
    const { member, ports } = this.#broker
    const ask = async (id: number): Promise<void> => {
      if (id === member.peers.selfId) return
      const response = await member.peers.tryCall(PROBE_STORE, id, { store: bucket.name })
      if (response?.isReached === true) outage.witnessed(ports.clock.monotonicMs())
    }
    const brokers = member.image().liveBrokers()
    await Promise.all(brokers.map(({ id }) => ask(id)))
  }

  /** The next tick repeats it after a failure, or after another broker's change. */
  async #publish(watch: Watch, isMarked: boolean): Promise<void> {
    if (watch.isPublishing) return
    const { ports } = this.#broker
    const { name: store, outage: reason } = watch.bucket
    watch.isPublishing = true
    const isSet = await this.#setMark(store, isMarked).finally(() => (watch.isPublishing = false))
    if (!isSet) return
    watch.outage.marked(ports.clock.monotonicMs(), isMarked)
    if (isMarked)
      ports.telemetry.log('warn', 'diskless topics avoid this broker', { store, reason })
    else ports.telemetry.log('info', 'diskless topics use this broker again', { store })
  }

  /** Tries once, and returns whether that has succeeded. */
  async #setMark(store: string, isMarked: boolean): Promise<boolean> {
    const { member } = this.#broker
    const known = member.image().property(BUCKETLESS_PROPERTY) ?? null
    const wanted = marksWith(member.image(), { id: member.peers.selfId, store }, isMarked)
    try {
      return (await member.controller.setProperty(BUCKETLESS_PROPERTY, known, wanted)) === wanted
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      return false
    }
  }
}
