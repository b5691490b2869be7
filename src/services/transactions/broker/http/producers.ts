// The transactional ids of one runner. Requests borrow them, so coordinators and partitions see a
// fixed number of producers however many requests come. The ids belong to the runner's partition:
// its next leader takes them over, which aborts the transactions that a dead broker left open.
//
//   free ──take──▶ in use ──release──▶ free
//                     └─────abort────▶ aborting ──all markers are written──▶ free
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { backoffMs } from '../../../../flow/backoff.ts'
import { CLIENT_RETRY } from '../../../../flow/retry-policies.ts'
import type { Session } from '../methods.ts'
import type { ConditionalOffsetsDeps } from './conditional-offsets.ts'

/** Concurrent transactions of one runner. */
export const RUNNING_MAX = 16
/** The further ids stand in for those whose abort waits for an unavailable partition. */
const IDS_MAX = 64
/** The coordinator aborts a transaction after this time, if no runner has ended it. */
const TIMEOUT_MS = 10_000

/** A transactional id. */
export interface Producer {
  readonly transactionalId: string
  isFree: boolean
  /** Resolves to null if the id must be initialized. */
  session: Promise<Session | null> | Session | null
}

/** Lends out transactional ids. */
export class Producers {
  readonly #deps: ConditionalOffsetsDeps
  readonly #all: readonly Producer[]
  #isClosed = false

  constructor(deps: ConditionalOffsetsDeps, partition: number) {
    this.#deps = deps
    this.#all = Array.from({ length: IDS_MAX }, (_, index) => {
      return { transactionalId: `__http-${partition}-${index}`, isFree: true, session: null }
    })
  }

  /** Fences the previous leader. */
  start(): void {
    for (const producer of this.#all.slice(0, RUNNING_MAX)) {
      producer.session = this.#tryInit(producer)
      this.#deps.supervisor.watch('fence HTTP transactions', producer.session)
    }
  }

  /** Stops all retries, which would fence the next leader. */
  close(): void {
    this.#isClosed = true
  }

  /** Returns a free id. The caller must release or abort it. */
  take(): Producer {
    const producer = this.#all.find(({ isFree }) => isFree)
    if (producer === undefined) {
      throw new OperatingError('retry', 'Too many transactions wait for unavailable partitions')
    }
    producer.isFree = false
    return producer
  }

  /** Returns the session of an id that is in use. */
  async sessionOf(producer: Producer): Promise<Session> {
    return (await producer.session) ?? this.#init(producer)
  }

  /** Frees an id whose transaction has ended. */
  release(producer: Producer, next: Session | null): void {
    producer.session = next
    producer.isFree = true
  }

  /** Aborts the id's transaction unless it has committed, and frees the id once it has ended. */
  async abort(producer: Producer): Promise<void> {
    const {
      log,
      ports: { clock },
    } = this.#deps
    for (let attempt = 1; !this.#isClosed && !log.waits.isClosed; attempt++) {
      const session = await this.#tryInit(producer)
      if (session !== null) {
        this.release(producer, session)
        return
      }
      const untilMs = clock.monotonicMs() + backoffMs(attempt, CLIENT_RETRY)
      await log.waits.until(untilMs, undefined, () => () => undefined)
    }
  }

  #tryInit(producer: Producer): Promise<Session | null> {
    return this.#init(producer).catch((error: unknown) => {
      if (error instanceof KafkaError || error instanceof OperatingError) return null
      throw error
    })
  }

  async #init({ transactionalId }: Producer): Promise<Session> {
    const { transactions, settings } = this.#deps
    const client = await transactions.client()
    if (this.#isClosed)
      throw new KafkaError(ErrorCode.NOT_COORDINATOR, 'Another broker has taken over')
    return client.init(
      transactionalId,
      Math.min(TIMEOUT_MS, settings.broker.transactionTimeoutMaxMs),
    )
  }
}
