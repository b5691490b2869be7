// The one way from a client's batch to a partition. Produce requests, the gateway and the intake
// all append here, so a rule for batches is written once.
//
// A batch passes ProducerOrder, then the checks that services have added, and then the partition's
// own validation. All three are synchronous. A check that needs I/O, such as the lookup of a
// schema, does it beforehand in `prepare`. The caller holds back its later batches meanwhile.
import { ErrorCode } from '../../base/error-codes.ts'
import { offset } from '../../base/units.ts'
import type { Clock } from '../../ports/clock.ts'
import type { AppendOutcome, Partition, Refusal } from '../../replication/partition.ts'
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
  /** Services add their checks here. */
  readonly checks: AppendCheck[] = []

  constructor(clock: Clock) {
    this.order = new ProducerOrder(clock)
  }

  /** Resolves once every check can decide on the batch. Returns null if they already can. */
  prepare(partition: Partition, batch: Uint8Array): Promise<unknown> | null {
    const loading = this.checks.flatMap((check) => check.prepare(partition, batch) ?? [])
    return loading.length === 0 ? null : Promise.all(loading)
  }

  /**
   * Appends the batch unless a rule refuses it. See `Partition.append`. With `isInOrder` the caller
   * guarantees that no earlier batch of the producer will follow.
   */
  append(
    to: Partition,
    batch: Uint8Array,
    version: number,
    needsQuorum: boolean,
    isInOrder = false,
  ): AppendOutcome {
    let refusal = !isInOrder && this.order.overtakes(batch, to) ? OVERTAKES : null
    for (let i = 0; refusal === null && i < this.checks.length; i++) {
      refusal = (this.checks[i] as AppendCheck).refusal(to, batch)
    }
    if (refusal !== null) return this.reject(to.index, batch, refusal.code, refusal.message)
    const outcome = to.append(batch, version, needsQuorum)
    if (outcome.code !== 0) this.order.rejected(batch, to.index, outcome.code)
    return outcome
  }

  /** The outcome of a batch that does not reach partition `index`. */
  reject(index: number, batch: Uint8Array, code: number, message: string | null): AppendOutcome {
    this.order.rejected(batch, index, code)
    return { code, ...REJECTED, message, badRecordIndexes: [] }
  }
}
