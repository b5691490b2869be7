// Keeps records from reaching a store before their schemas. A schema is committed before a producer
// learns its id. So before a partition archives records, this broker asks for the end of `_schemas`
// and waits until that topic's manifest in the store reaches it. The bucket is the only witness,
// which makes a new message between brokers unnecessary.
//
// A registry that stays behind for WAIT_MS_MAX no longer holds records back, until it has caught
// up. Without a registry there is no request and no wait.
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { ClusterLog } from '../../../broker/cluster-log/cluster-log.ts'
import { topicSettingsOf } from '../../../broker/partitions/topic-rules.ts'
import type { TierMember } from '../../../broker/tier/membership.ts'
import { ConfigOperation, ResourceType } from '../../../cluster/decide/configs.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { historyOf, rewindsOf } from '../../../cluster/rewinds.ts'
import { decodeSnapshot } from '../../../cluster/snapshot.ts'
import { SCHEMAS_TOPIC, isRegistryTopic } from '../../../cluster/topic-name.ts'
import { MAIN_STORE } from '../../../config/broker-values.ts'
import type { Settings } from '../../../config/settings.ts'
import { sleep } from '../../../flow/backoff.ts'
import { voidFrom } from '../../../log/truncation/rewind.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { Telemetry } from '../../../ports/telemetry.ts'
import { newestSnapshot } from '../../../tier/bucket/snapshot.ts'
import { headKey } from '../../../tier/keys.ts'
import { readHead } from '../../../tier/manifest/head.ts'
import { archiveEnd } from '../../../tier/manifest/manifest.ts'
import { withDeadlines } from '../../../tier/store/deadlines.ts'
import type { TierStore } from '../../../tier/tier-context.ts'

/** It covers a failover of the registry, and its longest backoff after an outage of the store. */
const WAIT_MS_MAX = 90_000
const POLL_MS = 250
/** The interval of checks while records are not held back. */
const PROBE_MS = 5_000
const TIERED = 'remote.storage.enable'

/** Dependencies of SchemaBarrier. */
export interface SchemaBarrierDeps {
  readonly clock: Clock
  readonly crypto: Crypto
  readonly telemetry: Telemetry
  readonly settings: Settings
  readonly member: TierMember
  readonly log: Pick<ClusterLog, 'bounds' | 'fresh'>
  readonly store: TierStore
  /** The cluster's restore count. */
  generation(): number
  background(name: string, work: Promise<void>): void
}

/** The barrier of one store. */
export class SchemaBarrier {
  readonly #deps: SchemaBarrierDeps
  readonly #stop = new AbortController()
  /** What the store is known to have of the registry's topic. */
  #known = { history: '', end: 0, isInSnapshot: false }
  #running: Promise<unknown> = Promise.resolve()
  /** Shared by the callers that arrived after the running check began. */
  #next: Promise<void> | null = null
  #isOpen = false

  constructor(deps: SchemaBarrierDeps) {
    this.#deps = deps
  }

  /** Resolves once the store has all schemas from before the call. Null means at once. */
  wait(topicId: string): Promise<void> | null {
    const registry = this.#registry
    if (registry === undefined || registry.id === topicId || this.#isOpen) return null
    if (this.#next === null) {
      this.#next = this.#running.then(() => this.#hold())
      this.#running = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  /** Rejects the waiting calls with `closed`. */
  close(): void {
    this.#stop.abort(new OperatingError('closed', 'The tier is closed'))
  }

  get #registry(): TopicImage | undefined {
    const topic = this.#deps.member.image().topicByName(SCHEMAS_TOPIC)
    return isRegistryTopic(topic) ? topic : undefined
  }

  async #hold(): Promise<void> {
    const { clock, telemetry, store } = this.#deps
    this.#next = null
    const untilMs = clock.monotonicMs() + WAIT_MS_MAX
    for (const goal = {}; !this.#isOpen;) {
      const fault = await this.#check(goal)
      if (fault === null) return
      this.#stop.signal.throwIfAborted()
      if (fault.isLasting !== true && clock.monotonicMs() < untilMs) {
        await sleep(clock, POLL_MS, this.#stop.signal)
        continue
      }
      this.#isOpen = true
      const fields = { store: store.name, reason: fault.reason }
      telemetry.log('warn', 'records are archived without their schemas', fields)
      this.#deps.background('wait for the archive of the schemas', this.#probe())
    }
  }

  async #probe(): Promise<void> {
    const { clock, telemetry, store } = this.#deps
    const { signal } = this.#stop
    for (const goal = {}; this.#isOpen;) {
      try {
        await sleep(clock, PROBE_MS, signal)
        this.#isOpen = (await this.#check(goal)) !== null
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        if (signal.aborted) return
      }
    }
    telemetry.log('info', 'schemas are archived again', { store: store.name })
  }

  /** Returns null if the store has reached `goal`. Throws `retry` if the store fails. */
  async #check(goal: Goal): Promise<Fault | null> {
    const topic = this.#registry
    if (topic === undefined) return null
    let isStore = false
    try {
      const fault = await this.#checkSettings(topic)
      if (fault !== null) return fault
      const history = historyOf(this.#deps.member.image(), topic.id)
      if (goal.history !== history) Object.assign(goal, { history }, await this.#goalOf(topic.id))
      if (this.#known.history !== history) this.#known = { history, end: 0, isInSnapshot: false }
      isStore = true
      return await this.#checkStore(topic.id, goal.end ?? 0)
    } catch (error) {
      // An outage of the store is no reason to let the records go first once it ends.
      if (isStore && error instanceof OperatingError && error.kind === 'retry') throw error
      if (!(error instanceof KafkaError || error instanceof OperatingError)) throw error
      return { reason: error.message }
    }
  }

  /** Has the registry's topic archived to this store, unless an operator has turned that off. */
  async #checkSettings(topic: TopicImage): Promise<Fault | null> {
    const { member, settings, log, store } = this.#deps
    const { isArchiving, stores } = topicSettingsOf(member.image(), settings, topic)
    const listed = stores.length === 0 ? [MAIN_STORE] : stores
    if (isArchiving && listed.includes(store.name)) return null
    if (!isArchiving && topic.configs.has(TIERED)) {
      return { reason: `${SCHEMAS_TOPIC} is not archived: set its ${TIERED}=true`, isLasting: true }
    }
    const step = isArchiving
      ? { name: 'tier.stores', value: [...listed, store.name].join() }
      : { name: TIERED, value: 'true' }
    const steps = [{ ...step, operation: ConfigOperation.SET }]
    const change = { resourceType: ResourceType.TOPIC, resourceName: SCHEMAS_TOPIC, steps }
    const [changed] = await member.controller.alterConfigs([change], false)
    await log.fresh.catchUp()
    return { reason: changed?.message ?? `${SCHEMAS_TOPIC} needs ${step.name}=${step.value}` }
  }

  async #goalOf(topicId: string): Promise<Goal> {
    const { member, log } = this.#deps
    // An outdated image could name a replaced leader, whose log ends early.
    if (!member.hasLease) await log.fresh.catchUp()
    const { end } = await log.bounds({ topicId, partition: 0 }, { signal: this.#stop.signal })
    return { end }
  }

  async #checkStore(topicId: string, end: number): Promise<Fault | null> {
    const { clock, crypto } = this.#deps
    const identity = { topicId, partition: 0 }
    const known = this.#known
    const deadline = (): number => clock.monotonicMs() + WAIT_MS_MAX
    const store = withDeadlines(this.#deps.store.storeOf(topicId), clock, deadline)
    if (known.end < end) {
      const found = await store.get(headKey(identity))
      const manifest = found && readHead(crypto, headKey(identity), identity, found.bytes)
      // The archive of another life has other records, or a gap in their place.
      const isCurrent = manifest !== null && manifest.generation === this.#deps.generation()
      const rewinds = rewindsOf(this.#deps.member.image(), topicId, 0)
      if (isCurrent)
        known.end = Math.min(archiveEnd(manifest), voidFrom(rewinds, manifest.writerEpoch))
    }
    if (known.end < end) return { reason: `${SCHEMAS_TOPIC} is archived only up to ${known.end}` }
    if (known.isInSnapshot) return null
    // A restore finds an archive only through a snapshot that has its topic.
    const snapshot = await newestSnapshot(store, crypto, () => undefined)
    known.isInSnapshot = Boolean(snapshot && decodeSnapshot(snapshot.metadata).topicById(topicId))
    return known.isInSnapshot ? null : { reason: `No snapshot has ${SCHEMAS_TOPIC} yet` }
  }
}

/** The end of the registry's log that a store must reach. */
interface Goal {
  history?: string
  end?: number
}

/** Why a store lacks schemas. Waiting does not end a lasting fault. */
interface Fault {
  readonly reason: string
  readonly isLasting?: boolean
}
