// The state that the clients, faults and checks of one simulated run share.
//
// Clients are slow most of the time and send a burst around each fault. Requests are then in flight
// when it strikes, and a run stays cheap.
import { asError } from '../../src/base/errors.ts'
import type { Prng } from '../../src/base/prng.ts'
import type { ClusterImage } from '../../src/cluster/image.ts'
import type { AckAfter } from '../../src/log/store/log-host.ts'
import type { TopicRef } from '../broker/requests.ts'
import { History } from '../history/history.ts'
import type { SimCluster } from './cluster.ts'
import { PackChecker } from './diskless/packs.ts'
import type { Machine } from './machine.ts'
import type { Plan, TopicPlan } from './plan.ts'

/** A topic with what the run has done to it. */
export interface Topic extends TopicRef {
  /** Empty until its creation has succeeded. */
  topicId: string
  readonly plan: TopicPlan
  /** The weakest `ack.after` that it has had. */
  ackAfter: AckAfter
  isDeleted: boolean
  /** Whether a replica may ever have lost an acknowledged record. */
  wasDamaged: boolean
  /** Whether all copies of an acknowledged record may have been destroyed. */
  isBeyondAtlas: boolean
}

/** A partition that clients use. */
export interface Partition {
  readonly topic: Topic
  readonly index: number
  /** Its name in the history. */
  readonly name: string
  /** The highest offsets that DeleteRecords was asked for and has confirmed. */
  readonly trim: { requested: number; confirmed: number }
  /** The offset after the last acknowledged record. */
  acknowledgedEnd: number
  /** The acknowledged batches of a topic with retention, and when their records were created. */
  readonly batches: { readonly baseOffset: number; readonly createdAtMs: number }[]
  /** How often each key was deleted. A deleted key gets a new name, so that it stays deleted. */
  readonly deletions: Map<number, number>
}

/** A fault of a machine that never heals. */
export type Loss = 'dead' | 'below reserve' | 'no space'

/** Whether acknowledged records of a topic may disappear. */
export const mayLose = (topic: Topic): boolean =>
  topic.isBeyondAtlas || topic.plan.mode === 'available' || topic.plan.isUnclean === true

/** How far the clock of a broker can drift in a run. */
const DRIFT_MS_MAX = 1000

/** The offset below which retention may have deleted records at `nowMs`. */
export function expiredEnd({ topic, batches }: Partition, nowMs: number): number {
  const { retentionMs } = topic.plan
  if (retentionMs === undefined) return 0
  return batches
    .filter(({ createdAtMs }) => nowMs - createdAtMs < retentionMs - DRIFT_MS_MAX)
    .reduce((end, { baseOffset }) => Math.min(end, baseOffset), Infinity)
}

/** One run of the simulation. */
export class Run {
  readonly cluster: SimCluster
  readonly plan: Plan
  readonly prng: Prng
  readonly history = new History(() => this.cluster.nowMs)
  readonly topics: Topic[] = []
  /** Null unless the plan has diskless topics. */
  readonly packs: PackChecker | null
  /** The partitions of the topics that exist. */
  partitions: Partition[] = []
  /** How often each fault, task and notable event has happened. */
  readonly counts: Record<string, number> = {}
  readonly producerIds = new Set<number>()
  /** The names of the tasks that are running. */
  readonly tasks = new Set<string>()
  /** The machines with a fault that never heals. */
  readonly lost = new Map<Machine, Loss>()
  /** The hosts on which a file was damaged, and a description of the last damage. */
  readonly damagedHosts = new Set<string>()
  lastDamage: string | undefined
  /** The newest metadata that any broker has applied. */
  image: ClusterImage
  /** Clients do their last operation in `ending`. */
  phase: 'warm-up' | 'safety' | 'liveness' | 'ending' = 'warm-up'
  #burstUntilMs = 0
  readonly #waiting = { burst: new Set<() => void>(), metadata: new Set<() => void>() }

  constructor(cluster: SimCluster, plan: Plan) {
    this.cluster = cluster
    this.plan = plan
    this.packs = plan.diskless ? new PackChecker(this) : null
    this.prng = cluster.prng.fork()
    this.image = cluster.machine(1).broker.member.image()
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }

  /** Counts an event and writes it to the log. */
  note(event: string, fields: Record<string, unknown> = {}): void {
    this.count(event)
    this.cluster.log({ atMs: this.cluster.nowMs, host: 'sim', level: 'info', event, fields })
  }

  /** Ends the run with `error`. No broker can catch it. */
  fail(error: unknown): void {
    this.cluster.scheduler.schedule(0, () => {
      throw asError(error)
    })
  }

  /** Tracks a task under a unique name. Its failure ends the run. */
  spawn(name: string, task: Promise<unknown>): void {
    this.tasks.add(name)
    task.then(
      () => this.tasks.delete(name),
      (error: unknown) => this.fail(error),
    )
  }

  /** The longest sync and upload without a fault. */
  get #writeMs(): number {
    return this.plan.syncMs + (this.plan.diskless?.storeMs ?? 0)
  }

  /** Makes the clients busy for a few writes, and resolves in the middle of that. */
  burst(): Promise<void> {
    const durationMs = 3 + this.#writeMs * 2
    this.#burstUntilMs = this.cluster.nowMs + durationMs
    this.notify('burst')
    // A series of transactions lasts much longer than a batch.
    const stretch = this.plan.applications > 0 && this.prng.chance(0.7) ? 8 : 1
    return this.cluster.sleep(this.prng.float() * durationMs * stretch)
  }

  /** Waits between two operations of a client. */
  think(): Promise<void> {
    const isBusy = this.cluster.nowMs < this.#burstUntilMs || this.phase === 'ending'
    const limitMs = isBusy ? this.#writeMs : 3 * this.plan.sessionMs
    return this.next('burst', this.prng.float() * limitMs)
  }

  /** Waits before a retry. A metadata change ends the wait, so that retries meet new leaders. */
  backOff(failures: number): Promise<void> {
    const limitMs = Math.min(2 * this.plan.sessionMs, 10 << (3 * Math.min(failures, 4)))
    return this.next('metadata', this.prng.float() * limitMs)
  }

  /** Waits for an event, at most for `limitMs`. */
  next(event: 'burst' | 'metadata', limitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel()
        this.#waiting[event].delete(wake)
        this.cluster.scheduler.schedule(this.prng.float(), resolve)
      }
      const cancel = this.cluster.scheduler.schedule(limitMs, wake)
      this.#waiting[event].add(wake)
    })
  }

  notify(event: 'burst' | 'metadata'): void {
    for (const wake of this.#waiting[event]) wake()
  }

  /**
   * Call this before a request. The result tells whether the broker has known the newest
   * epoch ever since. Only then must its response be up to date.
   */
  watchEpoch(broker: number, topicId: string, index: number): () => boolean {
    const machine = this.cluster.machine(broker)
    const hasTwin = this.cluster.replaced.some(({ id, state }) => id === broker && state !== 'down')
    if (machine.state !== 'running' || hasTwin) return () => false
    const known = machine.broker.member.image().partition(topicId, index)?.leaderEpoch ?? -1
    return () => known === this.image.partition(topicId, index)?.leaderEpoch
  }
}
