// Schedules the scrubs of one broker, and serves the digests that other brokers ask for. A
// background scrub begins shortly after the start, because files may have changed while the broker
// was down. An operator's scrub runs beside it, and stops when its command no longer polls.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import { holdersOf, type TopicImage } from '../../cluster/image.ts'
import type { Settings } from '../../config/settings.ts'
import { Loop } from '../../flow/loop.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { PartitionIdentity } from '../../log/store/log-host.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import { DIGEST_RANGE, digestOf } from '../../replication/digest/digest.ts'
import type { ScrubFinding, VerifyReplicasResponse } from '../../wire/verify.ts'
import { Scrub, type ScrubDeps } from './scrub.ts'
import { Throttle } from './throttle.ts'

/** The delay of the first background scrub, unless the interval is shorter. */
const FIRST_MS = 10_000
/** The most scrubs that operators run at once. */
const URGENT_MAX = 4
/** An operator's scrub is dropped after this time without a poll. */
const LEASE_MS = 30_000

/** The components that the scrubber uses. */
export interface ScrubberDeps extends ScrubDeps {
  readonly settings: Settings
  readonly supervisor: Supervisor
}

interface Running {
  readonly scrub: Scrub
  readonly stop: () => void
  readonly ended: Promise<void>
}

/** The scrubs of one broker. */
export class Scrubber {
  readonly #deps: ScrubberDeps
  readonly #clock: Clock
  readonly #throttle: Throttle
  readonly #running = new Set<Running>()
  readonly #urgent = new Map<number, Running & { cancelLease: Cancel }>()
  /** The partitions whose replicas differ without a majority. */
  readonly #undecided = new Map<string, PartitionIdentity>()
  readonly #loop: Loop
  #completedMs = 0

  constructor(deps: ScrubberDeps) {
    const { telemetry, settings, partitions } = deps
    const { store } = partitions
    this.#deps = deps
    this.#clock = store.clock
    this.#loop = new Loop(
      { clock: store.clock, background: (name, work) => deps.supervisor.watch(name, work) },
      { name: 'scrub', pauseMs: () => this.#pauseMs(Infinity), round: () => this.#round() },
    )
    this.#throttle = new Throttle({
      clock: store.clock,
      bytesRead: telemetry.counter('stratalog_scrub_read_bytes_total', 'Bytes that scrubs read.'),
      bytesPerSecond: () => settings.broker.logScrubBytesPerSecond,
      appended: () => store.journal.bytesWritten + store.arena.unflushedBytes,
    })
    telemetry.gauge(
      'stratalog_scrub_completed_timestamp_seconds',
      'When the last scrub of all local files ended; 0 before the first.',
      () => this.#completedMs / 1000,
    )
    telemetry.gauge(
      'stratalog_scrub_undecided_partitions',
      'Partitions whose replicas differ without a majority.',
      () =>
        [...this.#undecided.values()].filter(({ topicId, index }) => partitions.get(topicId, index))
          .length,
    )
  }

  start(): void {
    const { peers, partitions } = this.#deps
    peers.handle(DIGEST_RANGE, (request, _, signal) => {
      const replica = partitions.byId(request.topicId)?.replicas[request.index]
      return digestOf(replica, request, this.#throttle.paceOf(signal, request.isUrgent))
    })
    // This process has only just written the partitions that it creates.
    const existing = this.#replicasOf(partitions.image().allTopics())
    this.#loop.start(this.#pauseMs(existing.length === 0 ? Infinity : FIRST_MS))
  }

  #pauseMs(limitMs: number): number {
    const { logScrubMs, logScrubBytesPerSecond } = this.#deps.settings.broker
    return logScrubBytesPerSecond === 0 ? Infinity : Math.min(logScrubMs, limitMs)
  }

  /** A scrub that leaves a shared file damaged is repeated early. */
  async #round(): Promise<number | void> {
    const { scrub, ended } = this.#begin(null, false)
    await ended
    const isLeft = ({ topic, state }: ScrubFinding): boolean => topic === '' && state !== 'repaired'
    if (scrub.progress.findings.some(isLeft)) return this.#pauseMs(RETRY_MS.upkeep)
  }

  /** Starts an operator's scrub of one topic or of all files. Throws KafkaError. */
  verify(topicName: string | null): number {
    const { partitions } = this.#deps
    const topic = topicName === null ? null : partitions.image().topicByName(topicName)
    if (topic === undefined) {
      throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist')
    }
    if (this.#loop.isClosed || this.#urgent.size >= URGENT_MAX) {
      const reason = `The broker is stopping, or runs ${URGENT_MAX} verifications already`
      throw new KafkaError(ErrorCode.POLICY_VIOLATION, reason)
    }
    // A random id does not name another scrub after a restart.
    const id = this.#random() >>> 1
    this.#urgent.set(id, { ...this.#begin(topic, true), cancelLease: () => undefined })
    return id
  }

  /** Returns the progress of an operator's scrub, and forgets one that is done. */
  poll(scrubId: number): Omit<VerifyReplicasResponse, 'errorCode' | 'errorMessage'> {
    const running = this.#urgent.get(scrubId)
    if (running === undefined) {
      const reason = 'The broker has restarted or has dropped the verification'
      throw new KafkaError(ErrorCode.INVALID_REQUEST, reason)
    }
    const drop = (): void => {
      running.stop()
      this.#urgent.delete(scrubId)
    }
    const { progress } = running.scrub
    running.cancelLease()
    if (progress.isDone) drop()
    else running.cancelLease = this.#clock.after(LEASE_MS, drop)
    return { scrubId, ...progress }
  }

  /** Stops all scrubs and waits until they have closed their files. */
  async close(): Promise<void> {
    this.#loop.stop()
    for (const { cancelLease } of this.#urgent.values()) cancelLease()
    this.#urgent.clear()
    for (const { stop } of this.#running) stop()
    await Promise.all(Array.from(this.#running, ({ ended }) => ended))
  }

  #begin(topic: TopicImage | null, isUrgent: boolean): Running {
    const { partitions, supervisor } = this.#deps
    const abort = new AbortController()
    const { signal } = abort
    const all = this.#replicasOf(topic === null ? partitions.image().allTopics() : [topic])
    // A broker that restarts often must not always stop before the same replicas.
    const first = all.length === 0 ? 0 : this.#random() % all.length
    const scrub = new Scrub(this.#deps, {
      isUrgent,
      signal,
      pace: this.#throttle.paceOf(signal, isUrgent),
      replicas: [...all.slice(first), ...all.slice(0, first)],
      includesSharedFiles: topic === null,
      compared: (partition, isUndecided) => {
        const key = `${partition.topicId}/${partition.index}`
        if (isUndecided) this.#undecided.set(key, partition)
        else this.#undecided.delete(key)
      },
    })
    const work = scrub.run().then(() => {
      if (topic === null && !signal.aborted) this.#completedMs = this.#clock.wallMs()
    })
    supervisor.watch('scrub', work)
    const stop = (): void => abort.abort(new OperatingError('closed', 'The scrub was stopped'))
    const forget = (): void => void this.#running.delete(running)
    const running: Running = { scrub, stop, ended: work.then(forget, forget) }
    this.#running.add(running)
    return running
  }

  #replicasOf(topics: Iterable<TopicImage>): PartitionIdentity[] {
    const { selfId } = this.#deps.peers
    return [...topics].flatMap(({ id: topicId, partitions }) =>
      [...partitions.values()]
        .filter((partition) => holdersOf(partition).includes(selfId))
        .map(({ index }) => ({ topicId, index })),
    )
  }

  #random(): number {
    const bytes = this.#deps.partitions.store.crypto.randomBytes(4)
    return bytes.reduce((value, byte) => value * 256 + byte, 0)
  }
}
