// One push on the broker that owns it. It follows the metadata, starts and stops the courier, and
// measures the backlog, also while nothing is delivered. Until it has seen a success, the failures
// that the queue has stored decide its state.
import { deepEqual } from '../../../cluster/image-delta.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { bothLost, pushOf, type StoredPush } from '../../../cluster/pushes.ts'
import { SERVICE_RETRY } from '../../../flow/retry-policies.ts'
import { Loop } from '../../../flow/loop.ts'
import { deadJobsTopic } from '../../queues/broker/leader/dead-jobs.ts'
import { Step } from '../../queues/core/state/shard.ts'
import { Pacer } from '../core/pacer.ts'
import type { PushAttempt, PushStatus } from '../ports/pushes.ts'
import { Courier, type CourierDeps, type Plan } from './courier.ts'
import { begin, firstTime, hasFailed, queueOf, step, survey, type Survey } from './progress.ts'
import { Replayed } from './replay.ts'
import { endOf, obstacleOf, routeOf, secretOf, shown, standbyOf } from './standing.ts'
import type { Obstacle, Secret } from './standing.ts'
import { expected } from './tasks.ts'

const RECENT_MAX = 50
/** The attempts in a row after which a push shows as failing. */
const FAILING_AFTER = 3
/** A longer wait for the whole push shows as failing too. */
const HOLD_MS_QUIET = 30_000
/** The time between two surveys of a push that has a backlog, that is stopped, or that is idle. */
const SURVEY_MS = { busy: 15_000, stopped: 60_000, idle: 300_000 }

const RUNNING: Obstacle = { state: 'running', reason: '' }

const shapeOf = (topic?: TopicImage): string => `${topic?.id} ${topic?.partitions.size}`

/** The measures of a run. */
interface Measured extends Survey {
  readonly topicId: string
  readonly atMs: number
  readonly deadJobs: number
  readonly retrying: number
  /** When the oldest replayed job has died, if one has failed again. No retention applies. */
  readonly retriedMs: number | null
}

/** The status of a push of which nothing has been measured. */
export const unmeasured = (push: StoredPush, why: Obstacle, broker: number): PushStatus => {
  const unknown = { lagRecords: null, lagSeconds: null, retentionUsed: null, deadJobs: null }
  return { ...shown(push), ...why, broker, ...unknown, recent: [] }
}

/** One push, for as long as this broker owns it. Call `follow` to start. */
export class Run {
  push: StoredPush
  /** Resolves after the first try to measure. */
  readonly looked: Promise<void>
  readonly replayed: Replayed = new Replayed()
  readonly #deps: CourierDeps
  readonly #courier: Courier
  readonly #loop: Loop
  readonly #deadTopic: string
  readonly #recent: PushAttempt[] = []
  #failures = 0
  /** Whether the receiver is known to work. The stored failures are then those of bad records. */
  #isProven = false
  #secret: Secret | null = null
  #pacer: Pacer | null = null
  #obstacle: Obstacle | null = null
  /** The parts of the metadata that the courier's plan was made from. */
  #inputs: readonly unknown[] = []
  /** The id and the size of the topic whose partitions have their states. */
  #begun = ''
  #survey: Measured | null = null

  constructor(deps: CourierDeps, push: StoredPush) {
    const { ports, supervisor } = deps
    this.#deps = deps
    this.push = push
    this.#deadTopic = deadJobsTopic(ports.crypto, queueOf(push))
    this.#courier = new Courier(deps, queueOf(push), () => {
      this.#loop.hasten(SURVEY_MS.busy)
      // A token expires without a change of the metadata.
      if (this.#secret?.identity.tokenId) this.follow()
    })
    const looked = Promise.withResolvers<void>()
    this.looked = looked.promise
    this.#loop = new Loop(
      { clock: ports.clock, background: (name, work) => supervisor.watch(name, work) },
      {
        name: 'tend a push',
        round: () => this.#tend().finally(looked.resolve),
        pauseMs: SURVEY_MS.busy,
        backoff: SERVICE_RETRY,
        onFailure: expected,
      },
    )
    this.#loop.start(0)
  }

  /** Follows the metadata. A new leader or partition ends the wait for records. */
  follow(): void {
    const { member, ports } = this.#deps
    const image = member.image()
    const push = pushOf(image, this.push.name)
    if (push === undefined || this.#loop.isClosed) return
    if (this.#pacer === null || push.revision !== this.push.revision) {
      this.#secret = secretOf(image, push.name)
      this.#pacer = new Pacer(push.options, () => ports.crypto.random())
      this.#isProven &&= this.#failures === 0
      this.#failures = 0
    }
    // The survey's loss is among the stored ones now, or is cleared.
    const isCounted = push.lost !== this.push.lost || !deepEqual(push.cleared, this.push.cleared)
    if (isCounted) this.#survey &&= { ...this.#survey, lost: 0 }
    this.push = push
    const [secret, pacer, topic] = [this.#secret, this.#pacer, this.#topic]
    if (this.#survey?.topicId !== topic?.id) this.#survey = null
    const obstacle = obstacleOf(this.#deps, push, secret)
    // A restore or a failover may have left a partition without a start.
    if (obstacle === null && this.#obstacle !== null) this.#begun = ''
    const dead = image.topicByName(this.#deadTopic)
    const inputs = [push.revision, obstacle?.reason, topic, dead, this.#begun]
    if (inputs.every((input, at) => input === this.#inputs[at])) return
    if (obstacle?.reason !== this.#obstacle?.reason) {
      const level = obstacle?.state === 'blocked' || obstacle?.state === 'gone' ? 'warn' : 'info'
      const event = obstacle === null ? 'push goes on' : 'push stopped'
      ports.telemetry.log(level, event, { push: push.name, ...obstacle })
      this.#loop.wake()
    }
    this.#loop.hasten(SURVEY_MS.busy)
    this.#inputs = inputs
    this.#obstacle = obstacle
    if (this.#mustBegin) this.#loop.wake()
    if (secret === null || obstacle !== null || this.#mustBegin) return this.#courier.follow(null)
    const onAttempt: Plan['onAttempt'] = (attempt, { kind }, records) => {
      this.#note(attempt)
      if (kind === 'success') this.replayed.accept(records)
      if (kind !== 'gone') return
      const pausing = this.#store(push, { paused: kind }).catch(expected)
      this.#deps.supervisor.watch('pause a push', pausing)
    }
    const skipped = (push.skipped ?? []).filter(({ topicId }) => topicId === topic?.id)
    this.#courier.follow({ ...routeOf(image, push, secret), pacer, onAttempt, skipped })
  }

  /** Measures the backlog. */
  async measure(): Promise<undefined> {
    const { member, queues, ports } = this.#deps
    const topic = this.#topic
    if (topic === undefined) return
    const failures = this.#failures
    const found = await survey(this.#deps, this.push, topic, this.#survey)
    await this.replayed.save(this.#deps, this.push.name)
    const none = { from: Number.MAX_SAFE_INTEGER, limit: 0 }
    const topicId = member.image().topicByName(this.#deadTopic)?.id
    const dead = topicId === undefined ? null : await queues.deadJobs(queueOf(this.push), none)
    const { count: deadJobs = 0, retrying = 0 } = dead ?? {}
    const key = { topicId: topicId ?? '', partition: 0, name: this.push.name }
    const state = retrying > 0 ? await step(this.#deps, Step.READ, key) : null
    const isRetried = state !== null && hasFailed(state)
    const from = state?.startOffset ?? 0
    const retriedMs = isRetried ? await firstTime(this.#deps, key, { from, to: from + 1 }) : null
    if (topic.id !== this.#topic?.id) return
    const records = found.records === null ? null : found.records + retrying
    // The failures end with their records, because no success may come to end them.
    if (records === 0 && deadJobs === 0 && failures === this.#failures) this.#failures = 0
    const atMs = ports.clock.wallMs()
    const more = { records, deadJobs, retrying, retriedMs, atMs, topicId: topic.id }
    this.#survey = { ...found, ...more, hasFailed: found.hasFailed || isRetried }
  }

  /** Describes the push as it was last measured. If that fails, its lag goes on growing. */
  status(hasRecent: boolean, failure: Error | null = this.#loop.failure): PushStatus {
    const { ports, member } = this.#deps
    const status = {
      ...unmeasured(this.push, this.#obstacle ?? this.#health(failure), member.peers.selfId),
      recent: hasRecent ? this.#recent.toReversed() : [],
    }
    if (this.#survey === null) return status
    const { records, lost, atMs, oldestMs, sizeUsed, retentionMs, deadJobs, isBlind } = this.#survey
    const lagMs = Math.max(0, (failure ? ports.clock.wallMs() : atMs) - (oldestMs ?? atMs))
    const retentionUsed = Math.min(1, Math.max(sizeUsed, lagMs / retentionMs))
    const waitedMs = Math.max(lagMs, atMs - (this.#survey.retriedMs ?? atMs))
    const lagSeconds = isBlind ? null : Math.floor(waitedMs) / 1000
    const lag = { lagRecords: records, lagSeconds, retentionUsed }
    return { ...status, ...lag, deadJobs, lost: bothLost(status.lost, lost) }
  }

  async close(): Promise<void> {
    this.#loop.stop()
    await this.#courier.close()
  }

  #health(failure: Error | null): Obstacle {
    const [survey, last] = [this.#survey, this.#recent.at(-1)?.error]
    const heldMs = (this.#pacer?.heldMs ?? -Infinity) - this.#deps.ports.clock.monotonicMs()
    const reason = [
      survey?.trouble,
      heldMs > HOLD_MS_QUIET && `The receiver has asked to wait ${Math.ceil(heldMs / 1000)} s more`,
      this.#failures >= FAILING_AFTER && last,
      this.#courier.trouble,
      failure?.message,
      !this.#isProven && survey?.hasFailed && (last || 'Records have failed, and wait for a retry'),
    ].find((text) => typeof text === 'string')
    if (reason !== undefined) return { state: 'failing', reason }
    return survey === null ? { state: 'unknown', reason: 'It has just started' } : RUNNING
  }

  get #topic(): TopicImage | undefined {
    return this.#deps.member.image().topicByName(this.push.topic)
  }

  /**
   * A stopped push needs its states too, because a link copies only those. On a mirror, a state of
   * its own would keep the link from copying that of the source.
   */
  get #mustBegin(): boolean {
    const topic = this.#topic
    if (topic === undefined || shapeOf(topic) === this.#begun) return false
    return standbyOf(this.#deps.member.image(), topic.name) === null
  }

  async #tend(): Promise<number> {
    this.follow()
    const [push, topic] = [this.push, this.#topic]
    const ended = this.#secret && push.ended === null ? endOf(this.#deps, this.#secret) : null
    if (ended !== null) await this.#store(push, { ended })
    else if (topic !== undefined && this.#mustBegin) {
      await begin(this.#deps, push, topic)
      this.#begun = shapeOf(topic)
      this.follow()
    }
    await this.measure()
    const { oldestMs = null, retrying = 0, isBlind = false } = this.#survey ?? {}
    if (oldestMs !== null || isBlind || retrying > 0) return SURVEY_MS.busy
    return SURVEY_MS[this.#obstacle === null ? 'idle' : 'stopped']
  }

  #note(attempt: PushAttempt): void {
    const { telemetry } = this.#deps.ports
    const fields = { push: this.push.name, reason: attempt.error }
    if (this.#recent.push(attempt) > RECENT_MAX) this.#recent.shift()
    if (attempt.error !== '') {
      if (++this.#failures === FAILING_AFTER) telemetry.log('warn', 'push is failing', fields)
      return
    }
    if (this.#failures >= FAILING_AFTER) telemetry.log('info', 'push goes on', fields)
    this.#failures = 0
    this.#isProven = true
  }

  /** Stops a push for good, unless a user has changed it since. */
  async #store(push: StoredPush, change: Partial<StoredPush>): Promise<void> {
    const { member, audit } = this.#deps
    const { name, revision } = push
    const identity = this.#secret?.identity
    await member.controller.alterPush({ name, revision, push: { ...push, ...change } })
    if (identity === undefined) return
    const event = { identity, action: 'Push', resource: `Push:${name}`, isChange: true }
    audit?.log.record({ ...event, outcome: 'allowed', detail: JSON.stringify(change) })
  }
}
