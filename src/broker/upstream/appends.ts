// Appends for a gateway: the same validation, de-duplication and acknowledgement as for a Kafka
// client with acks=all, and the same waiting while the log has no memory for more. Once the leader
// has taken a batch, no failure can say any more that it was not appended: then the outcome is
// unknown, and a repeat by the same producer finds out.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import type { Appended, Call } from '../../ports/upstream.ts'
import { HEADER_BYTES, producerId } from '../../record/header.ts'
import { hasNamedBefore } from '../../record/named-producers.ts'
import type { Leader } from '../../replication/leader.ts'
import type { AppendOutcome } from '../../replication/partition.ts'
import type { Partitions, TopicEntry } from '../partitions/partitions.ts'
import { leaderOf } from './places.ts'
import type { Waits } from './waits.ts'

/** Longest that an append takes, from the first look to the write quorum's acknowledgement. */
const APPEND_MAX_MS = 30_000
/** How long the broker waits for appends under way when it stops, as for its Kafka clients. */
const DRAIN_MS = 2_000
/** The rules of the newest Produce request hold: all codecs are allowed. */
const PRODUCE_VERSION = 13

/** What appends work with. */
export interface AppendsDeps {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly waits: Waits
  readonly metrics: {
    readonly requests: Counter
    readonly bytes: Counter
    readonly refused: Counter
  }
  /** Whether buckets may have records that gateways took before this broker was there. */
  mayBeBehind(): boolean
}

/** How a batch is appended. */
export interface AppendOptions extends Call {
  /** It comes from such a bucket, in its turn. */
  readonly isTakenIn?: boolean
}

/** What a refusal means for whoever sent the batch, where the leader has no sentence. */
const SENTENCES: Readonly<Record<number, string>> = {
  [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]:
    'The sequence does not follow on the last one of this producer: send what is missing first',
  [ErrorCode.INVALID_PRODUCER_EPOCH]:
    'A producer with the same id and a newer epoch has taken over: stop this one',
  [ErrorCode.NOT_LEADER_OR_FOLLOWER]: 'This broker leads the partition no more: send it again',
}

/** Appends batches to the partitions led here. */
export class Appends {
  readonly #deps: AppendsDeps
  /** The header of the batch in hand, as it came. */
  readonly #header = new Uint8Array(HEADER_BYTES)
  /** Who waits for the write quorum. */
  readonly #pending = new Set<(code: number) => void>()
  #drained: () => void = () => undefined

  constructor(deps: AppendsDeps) {
    this.#deps = deps
  }

  /** Appends one batch, which is as it was when this resolves or fails. */
  async append(
    topic: TopicEntry,
    index: number,
    batch: Uint8Array,
    { signal, isTakenIn = false }: AppendOptions,
  ): Promise<Appended> {
    const { partitions, clock, waits, metrics } = this.#deps
    const deadlineMs = clock.monotonicMs() + APPEND_MAX_MS
    const found = leaderOf(partitions, topic, index)
    const leader = found instanceof Promise ? await found : found
    // Asked again right before the append: others that waited may have filled the cache meanwhile.
    while (partitions.store.pressed) await this.#relief(deadlineMs, signal)
    waits.check(signal)
    if (!isTakenIn && hasNamedBefore(batch)) this.#checkBefore(leader, batch)
    metrics.requests.value++
    metrics.bytes.value += batch.length
    const outcome = this.#append(leader, batch)
    if (outcome.code !== 0) {
      metrics.refused.value++
      throw refusal(outcome)
    }
    // The outcome is the leader's, who uses it again.
    const { baseOffset, endOffset, isDuplicate } = outcome
    const code = await this.#acknowledged(leader, endOffset, deadlineMs)
    if (code !== 0) throw lateRefusal(code)
    return { baseOffset, endOffset, isDuplicate }
  }

  /**
   * A log takes what an unknown producer sends first for its beginning. What it sent before may
   * still be on its way, and would come too late.
   */
  #checkBefore({ log }: Leader, batch: Uint8Array): void {
    if (log.state.producers.knows(producerId(batch, 0)) || !this.#deps.mayBeBehind()) return
    const text = 'What this producer sent before may still come from the bucket: send it again'
    throw new OperatingError('retry', text)
  }

  /** Leaders stamp the header in place; whoever sends the batch again needs it as it was. */
  #append(leader: Leader, batch: Uint8Array): AppendOutcome {
    const header = this.#header
    const size = Math.min(HEADER_BYTES, batch.length)
    for (let i = 0; i < size; i++) header[i] = batch[i] as number
    const outcome = leader.append(batch, PRODUCE_VERSION)
    for (let i = 0; i < size; i++) batch[i] = header[i] as number
    return outcome
  }

  /** Waits until memory or journal are no longer short. */
  async #relief(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { partitions, clock, waits } = this.#deps
    const { store } = partitions
    waits.check(signal)
    if (clock.monotonicMs() >= deadlineMs) {
      throw new OperatingError('retry', 'The broker has more to write than it can: try later')
    }
    await waits.until(deadlineMs, signal, (wake) => {
      store.onRelief(wake)
      return () => undefined
    })
  }

  /** The code with which the write quorum's acknowledgement came, or did not. */
  #acknowledged(leader: Leader, end: AppendOutcome['endOffset'], deadlineMs: number) {
    return new Promise<number>((resolve) => {
      const done = (code: number): void => {
        if (!this.#pending.delete(done)) return
        resolve(code)
        if (this.#pending.size === 0) this.#drained()
      }
      this.#pending.add(done)
      leader.acknowledged(end, deadlineMs, done)
    })
  }

  /** Lets appends under way end; tells those that do not that nobody knows. */
  async close(): Promise<void> {
    if (this.#pending.size > 0) {
      let cancel: Cancel = () => undefined
      await new Promise<void>((resolve) => {
        this.#drained = resolve
        cancel = this.#deps.clock.after(DRAIN_MS, resolve)
      })
      cancel()
    }
    for (const done of [...this.#pending]) done(ErrorCode.REQUEST_TIMED_OUT)
  }
}

/** Nothing was appended, and this is why. */
function refusal({ code, message, badRecordIndexes }: AppendOutcome): KafkaError {
  const text = message ?? SENTENCES[code] ?? `The broker refuses the batch: ${errorName(code)}`
  const [first] = badRecordIndexes
  return new KafkaError(code, first === undefined ? text : `${text} (record ${first} of the batch)`)
}

/** The batch was taken, but its acknowledgement did not come. */
function lateRefusal(code: number): KafkaError | OperatingError {
  if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
    return new KafkaError(code, 'The topic was deleted meanwhile, and the records with it')
  }
  return new OperatingError(
    'fenced',
    'The records may have been appended or not: send them again with the same producer id, ' +
      `epoch and sequence to find out (${errorName(code)})`,
  )
}
