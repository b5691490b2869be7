// Appends batches for ClusterLog. Admission, backpressure and
// acknowledgement match a Kafka client with acks=all. A failure after the leader accepts a batch
// leaves the outcome unknown. An idempotent retry resolves it.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { Cancel, Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/telemetry.ts'
import type { Appended, Call } from '../../ports/upstream.ts'
import { HEADER_BYTES, producerId } from '../../record/header.ts'
import { continuesNamedProducer, NAMED_PRODUCER_ID_MIN } from '../../record/named-producers.ts'
import { realLength } from '../../record/placeholder.ts'
import type { AppendOutcome, Partition, Refusal, Validated } from '../../replication/partition.ts'
import { faultOf } from '../../services/schemas/ports/payloads.ts'
import { PRODUCE_VERSION } from '../append/admission.ts'
import { SEQUENCE_REUSED } from '../append/duplicates.ts'
import { needsCodec } from '../append/prevalidator.ts'
import type { Partitions } from '../partitions/partitions.ts'
import { leaderOf, type Target } from './partition-lookup.ts'
import type { Waits } from './waits.ts'

/** Time limit for an append, including backpressure and the write quorum's acknowledgement. */
export const APPEND_MAX_MS = 30_000
/** Time allowed for appends in flight at shutdown. Matches the Kafka listener. */
export const DRAIN_MS = 2_000

/** Dependencies of Appends. */
export interface AppendsDeps {
  readonly partitions: Partitions
  readonly clock: Clock
  readonly waits: Waits
  readonly metrics: {
    readonly requests: Counter
    readonly bytes: Counter
    readonly refused: Counter
  }
  /** Returns true if the intake may hold undrained records. */
  mayBeBehind(): boolean
}

/** Options of one append. */
export interface AppendCall extends Call {
  /**
   * The append fails with FENCED_LEADER_EPOCH if the leader's epoch is newer, and with
   * UNKNOWN_LEADER_EPOCH if it is older. The default of -1 accepts any.
   */
  readonly leaderEpoch?: number | undefined
}

/** Options of an append on this broker. */
export interface AppendOptions extends AppendCall {
  /** Set by the intake drain, which already delivers batches in order. */
  readonly isFromIntake?: boolean
  /** Fails with OPERATION_NOT_ATTEMPTED instead of starting a producer at this batch. */
  readonly needsProducer?: boolean
  /** Required for a transactional batch. */
  readonly transactionalId?: string
  /** Whether a broker has validated and uploaded the batch, and this is its placeholder. */
  readonly isPlaceholder?: boolean
}

/** Fallback messages for errors that the leader does not explain. */
const MESSAGES: Readonly<Record<number, string>> = {
  [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER]:
    'The sequence number is out of order for this producer: send the missing records first',
  [ErrorCode.INVALID_PRODUCER_EPOCH]:
    'A producer with the same id and a newer epoch has taken over: stop this one',
  [ErrorCode.NOT_ENOUGH_REPLICAS]:
    'Too few replicas of the partition are running: start the missing brokers, then retry',
  [ErrorCode.NOT_LEADER_OR_FOLLOWER]: 'This broker no longer leads the partition: retry',
}

/** Appends batches to the partitions that this broker leads. */
export class Appends {
  readonly #deps: AppendsDeps
  /** Scratch copy of the current batch's original header. */
  readonly #header = new Uint8Array(HEADER_BYTES)
  /** Callbacks waiting for the write quorum. */
  readonly #pending = new Set<(code: number) => void>()
  /** For each partition, resolves when the last append that waited for a check may continue. */
  readonly #turns = new WeakMap<Partition, Promise<void>>()
  #drained: () => void = () => undefined

  constructor(deps: AppendsDeps) {
    this.#deps = deps
  }

  /** Appends one batch and leaves the caller's bytes unchanged. */
  async append(
    to: Target,
    batch: Uint8Array,
    {
      signal,
      isFromIntake = false,
      needsProducer,
      transactionalId,
      leaderEpoch = -1,
      isPlaceholder = false,
    }: AppendOptions,
  ): Promise<Appended> {
    const { partitions, clock, waits, metrics } = this.#deps
    const deadlineMs = clock.monotonicMs() + APPEND_MAX_MS
    try {
      waits.check(signal)
      const found = leaderOf(partitions, to)
      const leader = found instanceof Promise ? await found : found
      const id = transactionalId ?? null
      const ahead =
        !isPlaceholder && needsCodec(leader, batch, 0, batch.length)
          ? partitions.admission.prevalidator?.validate(
              [{ to: leader, batchView: batch }],
              PRODUCE_VERSION,
            )
          : undefined
      const { admission } = partitions
      const checks = isPlaceholder ? [] : partitions.policies.checks
      const preparing = admission.prepare(leader, batch, PRODUCE_VERSION, id, checks)
      const turn = this.#turn(leader, preparing, ahead?.done ?? null)
      if (turn !== undefined) await turn
      // Check again after each wait. Other waiters may have refilled the write cache.
      while (partitions.store.pressed) await this.#awaitCapacity(deadlineMs, signal)
      if (leader.pending !== null) await leader.pending
      waits.check(signal)
      if (leaderEpoch >= 0) checkEpoch(leader, leaderEpoch)
      if (!isFromIntake && continuesNamedProducer(batch)) this.#checkIntakeOrder(leader, batch)
      if (needsProducer === true && !leader.log.state.producers.has(producerId(batch, 0))) {
        const text = 'Earlier records of this producer may be in the intake of another store'
        throw new KafkaError(ErrorCode.OPERATION_NOT_ATTEMPTED, text)
      }
      metrics.requests.value++
      metrics.bytes.value += isPlaceholder ? realLength(batch, 0) : batch.length
      const outcome = isPlaceholder
        ? admission.appendPlaceholder(leader, new Uint8Array(batch), PRODUCE_VERSION, id)
        : this.#append(leader, batch, id, isFromIntake, ahead?.validated[0])
      if (outcome.code !== 0) {
        metrics.refused.value++
        throw rejectionError(outcome)
      }
      // Copy the fields before awaiting, because the leader reuses the outcome object.
      const { baseOffset, endOffset, isDuplicate } = outcome
      // Gateways and the drain compare their own retries. Streams detect a rival by a duplicate.
      const compares = isDuplicate && producerId(batch, 0) < NAMED_PRODUCER_ID_MIN
      const code = await this.#acknowledged((done) => {
        const retry = { batchView: batch, deadlineMs }
        if (compares) partitions.admission.duplicates.acknowledged(leader, outcome, retry, done)
        else leader.acknowledged(endOffset, deadlineMs, done)
      })
      if (code !== 0) throw unacknowledgedError(code)
      return { baseOffset, endOffset, isDuplicate }
    } catch (error) {
      // Any failure that invites a retry holds back the producer's later batches.
      const code = error instanceof KafkaError ? error.code : ErrorCode.REQUEST_TIMED_OUT
      partitions.admission.order.rejected(batch, to.partition, code)
      throw error
    }
  }

  /** Waits for the checks of this batch and of earlier ones, so that calls append in order. */
  #turn(
    leader: Partition,
    preparing: Promise<unknown> | null,
    validating: Promise<unknown> | null,
  ): Promise<void> | undefined {
    const earlier = this.#turns.get(leader)
    if (preparing === null && validating === null) return earlier
    const turn = Promise.all([preparing, validating]).then(() => earlier)
    this.#turns.set(leader, turn)
    return turn
  }

  /**
   * Rejects an unknown producer while its earlier batches may be in the intake. The log would
   * accept this batch as the producer's first and then reject the earlier ones.
   */
  #checkIntakeOrder({ log }: Partition, batch: Uint8Array): void {
    if (log.state.producers.has(producerId(batch, 0)) || !this.#deps.mayBeBehind()) return
    const text = 'Earlier records of this producer may still be in the intake: retry later'
    throw new OperatingError('retry', text)
  }

  /** Appends and restores the header. The leader modifies it, but a retry needs the original. */
  #append(
    leader: Partition,
    batch: Uint8Array,
    id: string | null,
    isInOrder: boolean,
    validated: Validated | undefined,
  ): AppendOutcome {
    const { admission } = this.#deps.partitions
    const header = this.#header
    const size = Math.min(HEADER_BYTES, batch.length)
    for (let i = 0; i < size; i++) header[i] = batch[i] as number
    const outcome = admission.append(leader, batch, PRODUCE_VERSION, true, id, isInOrder, validated)
    for (let i = 0; i < size; i++) batch[i] = header[i] as number
    return outcome
  }

  /** Waits for write cache or journal backpressure to ease. */
  async #awaitCapacity(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    const { partitions, clock, waits } = this.#deps
    const { store } = partitions
    waits.check(signal)
    if (clock.monotonicMs() >= deadlineMs) {
      throw new OperatingError('retry', 'The broker is overloaded with writes: retry later')
    }
    await waits.until(deadlineMs, signal, (wake) => {
      store.onRelief(wake)
      return () => undefined
    })
  }

  /** Resolves to 0 when the write quorum acknowledges, or to an error code. */
  #acknowledged(wait: (done: (code: number) => void) => void) {
    return new Promise<number>((resolve) => {
      const done = (code: number): void => {
        if (!this.#pending.delete(done)) return
        resolve(code)
        if (this.#pending.size === 0) this.#drained()
      }
      this.#pending.add(done)
      wait(done)
    })
  }

  /** Waits up to DRAIN_MS for appends in flight. The rest fail with an unknown outcome. */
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

function checkEpoch({ leaderEpoch }: Partition, expected: number): void {
  if (leaderEpoch === expected) return
  throw new KafkaError(
    expected < leaderEpoch ? ErrorCode.FENCED_LEADER_EPOCH : ErrorCode.UNKNOWN_LEADER_EPOCH,
    `Cannot append in leader epoch ${expected}: the leader has epoch ${leaderEpoch}`,
  )
}

/** Builds the error for a batch that was not appended. */
export function rejectionError({ code, message, badRecordIndexes }: Required<Refusal>): KafkaError {
  const text = message ?? MESSAGES[code] ?? `The broker refuses the batch: ${errorName(code)}`
  const [first] = badRecordIndexes
  const isComplete = first === undefined || faultOf(text) !== null
  return new KafkaError(code, isComplete ? text : `${text} (record ${first} of the batch)`)
}

/** Builds the error for a batch that was appended but not acknowledged. */
function unacknowledgedError(code: number): KafkaError | OperatingError {
  if (code === SEQUENCE_REUSED) {
    const text = 'The idempotency key or sequence number was first sent with different records'
    return new KafkaError(ErrorCode.INVALID_RECORD, text)
  }
  if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
    return new KafkaError(code, 'The topic and its records were deleted during the append')
  }
  return new OperatingError(
    'fenced',
    'The records may have been appended or not: send them again with the same producer id, ' +
      `epoch and sequence to find out (${errorName(code)})`,
  )
}
