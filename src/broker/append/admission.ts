// The one way from a client's batch to a partition. Produce requests, the gateway and the intake
// all append here, so a rule for batches is written once.
//
// A batch passes the check of its transaction, ProducerOrder, the checks that services have added,
// and then the partition's own validation. All are synchronous. A check that needs I/O, such as the
// lookup of a schema, does it beforehand in `prepare`. The caller holds back its later batches.
// It does the same while the Prevalidator waits for a thread.
import { ErrorCode } from '../../base/error-codes.ts'
import { offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import * as header from '../../record/header.ts'
import type { RecordTools } from '../../record/section.ts'
import type { AppendOutcome, Partition, Refusal, Validated } from '../../replication/partition.ts'
import { Duplicates } from './duplicates.ts'
import type { Prevalidator } from './prevalidator.ts'
import { ProducerOrder } from './producer-order.ts'

/** A service's rule for batches. `batchView` is not validated yet, and is borrowed. */
export interface AppendCheck {
  /**
   * Starts to load the facts that `refusal` needs, or returns null if none are missing. The promise
   * resolves in bounded time, even if loading fails. The same batch must then get null.
   */
  prepare(partition: Partition, batchView: Uint8Array): Promise<unknown> | null
  /** Decides in the turn of the append. If facts are missing, it returns a retriable error. */
  refusal(partition: Partition, batchView: Uint8Array): Refusal | null
}

/** Like AppendCheck, for a transactional batch with its transactional id and Produce version. */
export interface TransactionCheck {
  prepare(to: Partition, batch: Uint8Array, id: string, version: number): Promise<unknown> | null
  refusal(to: Partition, batch: Uint8Array, id: string, version: number): Refusal | null
}

/** The refusal of a transactional batch that no coordinator can know. */
export const NO_TRANSACTION: Refusal = {
  code: ErrorCode.INVALID_TXN_STATE,
  message: 'A transactional batch needs a transactional id with an open transaction',
}

/** Whether a batch is transactional. Validation rejects the malformed ones that this omits. */
const inTransaction = (batch: Uint8Array): boolean =>
  batch.length >= header.HEADER_BYTES &&
  header.isTransactional(batch, 0) &&
  !header.isControl(batch, 0) &&
  header.magic(batch, 0) === header.MAGIC &&
  header.isSafeInt64At(batch, header.Field.producerId) &&
  header.producerId(batch, 0) >= 0

const OVERTAKES: Refusal = {
  code: ErrorCode.NOT_ENOUGH_REPLICAS,
  message: 'An earlier batch of this producer may have failed: retry in order',
}
const REJECTED = {
  baseOffset: offset(-1),
  endOffset: offset(-1),
  isDuplicate: false,
  logAppendTimeMs: -1,
}

/** Admits the batches of all clients of one broker. */
export class Admission {
  readonly order: ProducerOrder
  /** Callers acknowledge a duplicate through it. */
  readonly duplicates: Duplicates
  /** Services add their checks here. */
  readonly checks: AppendCheck[] = []
  /** Set by the transaction service. Other batches never reach it. */
  transactions: TransactionCheck | null = null
  /** Set if the broker has threads for validation. */
  prevalidator: Prevalidator | null = null

  constructor(clock: Clock, tools: RecordTools) {
    this.duplicates = new Duplicates(tools)
    this.order = new ProducerOrder(clock)
  }

  /** Resolves once every check can decide on the batch. Returns null if they already can. */
  prepare(
    to: Partition,
    batch: Uint8Array,
    version: number,
    transactionalId: string | null,
  ): Promise<unknown> | null {
    const loading = this.checks.flatMap((check) => check.prepare(to, batch) ?? [])
    if (transactionalId !== null && inTransaction(batch)) {
      const verifying = this.transactions?.prepare(to, batch, transactionalId, version)
      if (verifying) loading.push(verifying)
    }
    return loading.length === 0 ? null : Promise.all(loading)
  }

  /**
   * Appends the batch unless a rule refuses it. See `Partition.append`. The caller of a batch
   * that `isFromIntake` guarantees that no earlier batch of the producer will follow.
   */
  append(
    to: Partition,
    batch: Uint8Array,
    version: number,
    needsQuorum: boolean,
    transactionalId: string | null,
    isFromIntake = false,
    validated?: Validated,
  ): AppendOutcome {
    let refusal: Refusal | null = null
    if (inTransaction(batch)) {
      refusal =
        transactionalId === null || this.transactions === null
          ? NO_TRANSACTION
          : this.transactions.refusal(to, batch, transactionalId, version)
    }
    if (refusal === null && !isFromIntake && this.order.overtakes(batch, to)) refusal = OVERTAKES
    for (let i = 0; refusal === null && i < this.checks.length; i++) {
      refusal = (this.checks[i] as AppendCheck).refusal(to, batch)
    }
    if (refusal !== null) {
      return { ...this.reject(to.index, batch, refusal.code, refusal.message), ...refusal }
    }
    const outcome = to.append(batch, version, needsQuorum, validated, isFromIntake)
    if (outcome.code !== 0) this.order.rejected(batch, to.index, outcome.code)
    return outcome
  }

  /** The outcome of a batch that does not reach partition `index`. */
  reject(index: number, batch: Uint8Array, code: number, message: string | null): AppendOutcome {
    this.order.rejected(batch, index, code)
    return { code, ...REJECTED, message, badRecordIndexes: [] }
  }
}
