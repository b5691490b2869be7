// What a gateway has when no broker answers: everything that is archived, from the bucket alone.
// Topics are those of the newest snapshot there, a partition ends where its archive does, and
// whatever would change something is refused until a broker answers.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../src/base/errors.ts'
import {
  dueCall,
  type Appended,
  type Batches,
  type Bounds,
  type Call,
  type DueCall,
  type GroupPosition,
  type Place,
  type ReadAhead,
  type ReadRequest,
  type TopicInfo,
  type Upstream,
} from '../../src/ports/upstream.ts'
import type { ObjectStore } from '../../src/ports/object-store.ts'
import type { ArchiveIdentity } from '../../src/tier/keys.ts'
import { inTime } from '../../src/tier/store/in-time.ts'
import { ARCHIVE_LIMITS, Archive, type ArchiveLimits, type ArchivePorts } from './archive.ts'
import { TopicDirectory, type DirectoryLimits } from './directory.ts'
import { foreseeing } from './foresight.ts'
import type { ArchiveCall } from './heads.ts'

/** What the limits are unless somebody says otherwise. */
export const ARCHIVE_UPSTREAM_LIMITS: ArchiveLimits & DirectoryLimits = {
  ...ARCHIVE_LIMITS,
  topicsAgeMsMax: 30_000,
  topicsAgeMsMin: 2_000,
}

/** The archive in the place of brokers. */
export class ArchiveUpstream implements Upstream {
  readonly #clock: ArchivePorts['clock']
  readonly #store: ObjectStore
  /** Stores of requests that are asked ahead. */
  readonly #ahead = new WeakMap<ReadAhead, ObjectStore>()
  readonly #headAgeMsMax: number
  readonly archive: Archive
  readonly directory: TopicDirectory

  constructor(
    ports: ArchivePorts,
    limits: ArchiveLimits & DirectoryLimits = ARCHIVE_UPSTREAM_LIMITS,
  ) {
    this.#clock = ports.clock
    this.#store = ports.store
    this.#headAgeMsMax = limits.headAgeMsMax
    this.archive = new Archive(ports, limits)
    this.directory = new TopicDirectory(ports, limits)
  }

  topics(call: Call = {}): Promise<readonly TopicInfo[]> {
    return this.directory.all(this.#due(call))
  }

  topic(name: string, call: Call = {}): Promise<TopicInfo | null> {
    return this.directory.find(name, 0, this.#due(call))
  }

  createTopic(): Promise<TopicInfo> {
    return unanswered('create a topic')
  }

  autoCreateTopic(): Promise<TopicInfo | null> {
    return unanswered('create a topic')
  }

  deleteTopic(): Promise<void> {
    return unanswered('delete a topic')
  }

  append(): Promise<Appended> {
    return unanswered('append')
  }

  async read(place: Place, request: ReadRequest, given: Call = {}): Promise<Batches> {
    const { from, bytesMax, waitMs } = request
    const beganMs = this.#clock.monotonicMs()
    const call = this.#due(given, waitMs)
    const of = await this.#identityOf(place, call)
    const untilMs = beganMs + waitMs
    for (;;) {
      const read = await this.archive.read(of, from, bytesMax, call)
      const leftMs = untilMs - this.#clock.monotonicMs()
      if (read.parts.length > 0 || read.nextOffset > from || leftMs <= 0) return read
      read.release()
      // Leaders go on archiving though this gateway does not reach them.
      await this.#pause(Math.min(leftMs, this.#headAgeMsMax), call.signal)
    }
  }

  async bounds(of: Place, given: Call = {}): Promise<Bounds> {
    const call = this.#due(given)
    const identity = await this.#identityOf(of, call)
    return { ...(await this.archive.bounds(identity, call)), isArchiveEnd: true }
  }

  async offsetAt(of: Place, timestampMs: number, given: Call = {}): Promise<number> {
    const call = this.#due(given)
    const identity = await this.#identityOf(of, call)
    const found = await this.archive.offsetAt(identity, timestampMs, call)
    return found ?? (await this.archive.bounds(identity, call)).end
  }

  groupOffsets(): Promise<readonly GroupPosition[]> {
    return unanswered('tell the offsets of a group')
  }

  commitOffsets(): Promise<void> {
    return unanswered('commit offsets')
  }

  /** The call with its deadline, and with what is asked ahead for its request. */
  #due(given: Call, waitMs = 0): ArchiveCall & DueCall {
    const call = dueCall(given, this.#clock.monotonicMs(), waitMs)
    const { next, deadlineMs } = call
    if (next === undefined) return call
    let ahead = this.#ahead.get(next)
    if (ahead === undefined && this.directory.isEmpty) {
      ahead = foreseeing(
        inTime(this.#store, this.#clock, () => deadlineMs),
        next,
      )
      this.#ahead.set(next, ahead)
    }
    return ahead === undefined ? call : { ...call, ahead }
  }

  async #identityOf({ topic, partition }: Place, call: ArchiveCall): Promise<ArchiveIdentity> {
    const found = await this.directory.find(topic, partition + 1, call)
    if (found !== null && partition < found.partitions) return { topicId: found.id, partition }
    throw new KafkaError(
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      'The archive knows no such topic or partition, and no broker answers',
    )
  }

  #pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = (): void => {
        cancel()
        reject(new OperatingError('closed', 'The reader has gone'))
      }
      const cancel = this.#clock.after(ms, () => {
        signal?.removeEventListener('abort', stop)
        resolve()
      })
      if (signal?.aborted === true) stop()
      else signal?.addEventListener('abort', stop, { once: true })
    })
  }
}

const unanswered = (what: string): Promise<never> =>
  Promise.reject(
    new OperatingError(
      'retry',
      `Cannot ${what}: no broker answers, and the archive can only be read; try again later`,
    ),
  )
