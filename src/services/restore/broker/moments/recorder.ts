// A restore must return to a state that has existed, but partitions are archived at different
// paces. The controller therefore records a moment in every snapshot interval: capture.ts reads it
// from all brokers (participant.ts), and store-moments.ts keeps it in each bucket. A restore picks
// one by the rules of core/cut.ts. This file has the schedule and the metric.
import { OperatingError } from '../../../../base/errors.ts'
import { partitionKey } from '../../../../base/partition-key.ts'
import { backoffMs } from '../../../../flow/backoff.ts'
import { Loop } from '../../../../flow/loop.ts'
import { RETRY_MS } from '../../../../flow/retry-policies.ts'
import type { Labels } from '../../../../ports/telemetry.ts'
import type { Positions } from '../../core/cut.ts'
import { capture, type Capture } from './capture.ts'
import { recordsMoments, type MomentDeps } from './context.ts'
import type { CompactionLimit } from './methods.ts'
import { serveMoments, type Participants } from './participant.ts'
import { StoreMoments } from './store-moments.ts'

/** Interval at which a broker checks whether it has become the controller. */
const STANDBY_MS = 500
/** The longest interval while topics have remote records. Their cut waits for no archive. */
const REMOTE_MS = 20_000
/** A failover fails a few captures. Only a longer series is logged. */
const QUIET_FAILURES = 6

/** Records the cluster's moments while this broker is the controller. */
export class Recorder {
  readonly #deps: MomentDeps
  readonly #stores: readonly StoreMoments[]
  readonly #brokers: Participants
  /** The state of a cluster that had no topics at this broker's start. */
  readonly #origin: Positions | null
  readonly #loop: Loop
  /** The part of a long pause that the loop is waiting out, and the rest of that pause. */
  #pause = { stepMs: 0, restMs: 0 }
  #failures = 0
  /** Wall time of the last capture, or of the first attempt. Null on other brokers. */
  #capturedMs: number | null = null

  /** Serves the controller from now on. */
  constructor(deps: MomentDeps) {
    this.#deps = deps
    this.#stores = deps.stores.map((bucket) => new StoreMoments(deps, bucket))
    this.#brokers = serveMoments(deps)
    const isNew = deps.member.image().topicNames().length === 0
    this.#origin = isNew ? { atMs: Math.floor(deps.ports.clock.wallMs()), topics: [] } : null
    // A round throws only on a bug, which ends the recording.
    this.#loop = new Loop(
      { clock: deps.ports.clock, background: (name, work) => deps.background(name, work) },
      { name: 'record a moment', pauseMs: Infinity, round: () => this.#step() },
    )
  }

  start(): void {
    this.#deps.ports.telemetry.gauge(
      'stratalog_tier_cut_age_seconds',
      'Age of the cut to which a restore would return, by store. Only the controller has it.',
      () => this.#ages(),
    )
    this.#loop.start(this.#split(STANDBY_MS))
  }

  /** Stops the schedule. */
  close(): void {
    this.#loop.stop()
  }

  /** Records a last moment after `close`. */
  async finish(): Promise<void> {
    await this.#loop.close()
    if (this.#loop.failure === null) await this.#round()
  }

  get #intervalMs(): number {
    const { partitions, settings } = this.#deps
    const hasRemote = partitions.policies.storage.hasTopics()
    return Math.min(settings.broker.tierSnapshotMs, hasRemote ? REMOTE_MS : Infinity)
  }

  #split(pauseMs: number): number {
    const stepMs = Math.min(pauseMs, this.#deps.settings.broker.tierSnapshotMs, REMOTE_MS)
    this.#pause = { stepMs, restMs: pauseMs - stepMs }
    return stepMs
  }

  /** The first topic with remote records ends a long pause early. */
  async #step(): Promise<number> {
    const { stepMs, restMs } = this.#pause
    return this.#split(restMs > 0 && stepMs < this.#intervalMs ? restMs : await this.#round())
  }

  /** Resolves to the pause before the next round. */
  async #round(): Promise<number> {
    const { member, ports, failureLog } = this.#deps
    const generation = this.#deps.generation()
    const ready = this.#stores.filter(({ bucket }) => bucket.claimed)
    if (!member.isController || !recordsMoments(member.image())) {
      for (const store of this.#stores) store.reset()
      this.#capturedMs = null
      return STANDBY_MS
    }
    if (generation === null || ready.length === 0) return STANDBY_MS
    const startedMs = ports.clock.monotonicMs()
    const everyMs = this.#intervalMs
    const captured = await this.#capture()
    // A failed capture may have delayed commits, so its retries back off up to the interval.
    if (captured === null)
      return backoffMs(this.#failures, { firstMs: RETRY_MS.write, waitMsMax: everyMs })
    const record = async (store: StoreMoments): Promise<void> => {
      try {
        await store.record(captured, generation, this.#origin)
        failureLog.clear(store)
      } catch (error) {
        if (!(error instanceof OperatingError)) throw error
        if (error.kind !== 'closed') failureLog.report(store, error, { store: store.bucket.name })
      }
    }
    await Promise.all(ready.map(record))
    // A capture that takes most of the interval must not hold commits all the time.
    return Math.max(everyMs - (ports.clock.monotonicMs() - startedMs), everyMs / 2)
  }

  async #capture(): Promise<Capture | null> {
    const { clock, telemetry } = this.#deps.ports
    this.#capturedMs ??= clock.wallMs()
    try {
      const captured = await capture(this.#deps, this.#brokers, this.#limits())
      this.#failures = 0
      this.#capturedMs = captured.atMs
      return captured
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      if (++this.#failures === QUIET_FAILURES) {
        telemetry.log('warn', 'the cut for restores is not advancing', { reason: error.message })
      }
      return null
    }
  }

  /** The lowest stable offset of each compacted partition among the stores' cuts. */
  #limits(): CompactionLimit[] {
    const { member, settings } = this.#deps
    const limits = new Map<string, CompactionLimit>()
    for (const { id: topicId, positions } of this.#stores.flatMap(({ cut }) => cut?.topics ?? [])) {
      const configs = member.image().topicById(topicId)?.configs
      if (configs === undefined || !settings.topic(configs).isCompacting) continue
      for (const [index, { stable, isCopied }] of positions.entries()) {
        const known = limits.get(partitionKey(topicId, index))?.stable ?? Infinity
        if (isCopied && stable < known)
          limits.set(partitionKey(topicId, index), { topicId, index, stable })
      }
    }
    return [...limits.values()]
  }

  /** The age is known at each capture. It grows in between only if the next one is overdue. */
  *#ages(): Generator<readonly [Labels, number]> {
    if (this.#capturedMs === null) return
    const atMs = Math.max(this.#capturedMs, this.#deps.ports.clock.wallMs() - this.#intervalMs)
    for (const { bucket, cutMs } of this.#stores) {
      yield [{ store: bucket.name }, Math.max(atMs - (cutMs ?? this.#capturedMs), 0) / 1000]
    }
  }
}
