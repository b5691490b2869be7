// Carries the result of a batch's validation from `prepare` to the turn of its append.
//
// A request's bytes may move while it waits, so a verdict is filed under their SHA-256 hash. A
// checksum would not do: a producer could give an invalid batch the checksum of a valid one.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { Crypto } from '../../../../ports/crypto.ts'
import type { Refusal } from '../../../../replication/partition.ts'

/** The longest wait of a batch. Clients give up on a request after 30 s. */
const WAIT_MS_MAX = 20_000
/** Verdicts are kept for one to two periods, in case the append comes late. */
const PERIOD_MS = 60_000
/** This many end a period early. One request can have as many batches. */
const PERIOD_VERDICTS_MAX = 100_000

/** Producers retry after this code, and the gateway knows that nothing was appended. */
const later = (message: string): Refusal => ({ code: ErrorCode.NOT_ENOUGH_REPLICAS, message })

const UNDECIDED: Refusal = later('The records could not be validated in time: retry')

interface Verdict {
  pending: Promise<void> | null
  refusal: Refusal | null
  /** The number of batches that wait for it. */
  waiters: number
}

/** The verdicts of one broker. A `scope` names the partition and its rules. */
export class Verdicts {
  readonly #clock: Clock
  readonly #crypto: Crypto
  #young = new Map<string, Verdict>()
  #old = new Map<string, Verdict>()
  #periodEndMs = 0

  constructor({ clock, crypto }: { readonly clock: Clock; readonly crypto: Crypto }) {
    this.#clock = clock
    this.#crypto = crypto
  }

  #keyOf(scope: string, batchView: Uint8Array): string {
    return String.fromCharCode(...this.#crypto.sha256(batchView)) + scope
  }

  /** See `AppendCheck.prepare`. `validate` gets a copy of the batch. */
  prepare(
    scope: string,
    batchView: Uint8Array,
    validate: (batch: Uint8Array) => Promise<Refusal | null>,
  ): Promise<void> | null {
    const key = this.#keyOf(scope, batchView)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs >= this.#periodEndMs || this.#young.size >= PERIOD_VERDICTS_MAX) {
      this.#old = nowMs < this.#periodEndMs + PERIOD_MS ? this.#young : new Map<string, Verdict>()
      this.#young = new Map()
      this.#periodEndMs = nowMs + PERIOD_MS
    }
    const known = this.#young.get(key) ?? this.#old.get(key)
    if (known?.pending) known.waiters++
    if (known !== undefined) return known.pending
    const verdict: Verdict = { pending: null, refusal: UNDECIDED, waiters: 1 }
    this.#young.set(key, verdict)
    return (verdict.pending = this.#decide(validate(new Uint8Array(batchView))).then((refusal) => {
      verdict.refusal = refusal
      verdict.pending = null
    }))
  }

  async #decide(validating: Promise<Refusal | null>): Promise<Refusal | null> {
    const timeout = Promise.withResolvers<Refusal>()
    const cancel = this.#clock.after(WAIT_MS_MAX, () => timeout.resolve(UNDECIDED))
    try {
      return await Promise.race([validating, timeout.promise])
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
      return later(`Cannot validate the records: ${error.message}`)
    } finally {
      cancel()
    }
  }

  /** See `AppendCheck.refusal`. The last batch that has waited for a verdict removes it. */
  refusal(scope: string, batchView: Uint8Array): Refusal | null {
    const key = this.#keyOf(scope, batchView)
    const verdict = this.#young.get(key) ?? this.#old.get(key)
    if (verdict === undefined) return UNDECIDED
    if (--verdict.waiters <= 0 && !this.#young.delete(key)) this.#old.delete(key)
    return verdict.refusal
  }
}
