// Runs the HTTP transactions whose keys belong to one partition, during one leader epoch.
//
//   look up the key ──▶ offsets ──▶ records ──▶ receipt ──▶ commit
//
// The offsets come first, so a worker that has lost a race writes no records. The receipt is
// appended only in this leader epoch, and the commit follows its acknowledgement. A deposed runner
// therefore cannot commit a key without its successor finding out.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../../base/errors.ts'
import { hasCode, type Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import { writeGeneration } from '../../../../cluster/links/retries.ts'
import { HTTP_TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import { Semaphore } from '../../../../flow/semaphore.ts'
import type { GroupOffset, Place } from '../../../../ports/upstream.ts'
import { buildBatch, inTransaction } from '../../../../record/builder.ts'
import { recordCount } from '../../../../record/header.ts'
import type {
  PlacedBatch,
  PlacedRange,
  Transaction,
  TransactionResult,
} from '../../ports/transactor.ts'
import type { TransactionClient } from '../client.ts'
import type { Session } from '../methods.ts'
import type { ConditionalOffsets, ConditionalOffsetsDeps } from './conditional-offsets.ts'
import { Producers, RUNNING_MAX, type Producer } from './producers.ts'
import { Receipts, copyOf, recordOf, type KeyedReceipt, type Receipt } from './receipts.ts'

/** Maximum number of transactions that wait for their turn, and their maximum wait. */
const QUEUED_MAX = 512
const QUEUED_MS_MAX = 10_000
/** How long the response waits for an abort, which releases the partitions' readers. */
const ABORT_WAIT_MS = 1_000

/** The errors that a request causes. Any other is temporary. */
const FINAL: readonly number[] = [
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.MESSAGE_TOO_LARGE,
  ErrorCode.CORRUPT_MESSAGE,
  ErrorCode.INVALID_RECORD,
  ErrorCode.INVALID_TIMESTAMP,
  ErrorCode.POLICY_VIOLATION,
  ErrorCode.OPERATION_NOT_ATTEMPTED,
  ErrorCode.INVALID_GROUP_ID,
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
  ErrorCode.OFFSET_METADATA_TOO_LARGE,
]

/** A partition with one of its leader epochs. */
export interface Term extends Target {
  readonly leaderEpoch: number
}

/** One attempt at a transaction. */
export interface Attempt {
  readonly client: TransactionClient
  readonly session: Session
  /** The partitions that have failed for a temporary reason. */
  readonly unavailable: string[]
}

const nameOf = ({ topic, partition }: Place): string => `${topic}-${partition}`

/** Runs transactions, at most one for each key at a time. */
export class Runner {
  readonly term: Term
  readonly #deps: ConditionalOffsetsDeps
  readonly #offsets: ConditionalOffsets
  readonly #producers: Producers
  readonly #receipts: Receipts
  readonly #turns = new Semaphore({ unitsMax: RUNNING_MAX, waitersMax: QUEUED_MAX })
  readonly #running = new Map<string, Promise<unknown>>()
  /** The partitions that aborts wait for. More transactions on them would use up the ids. */
  readonly #unavailable = new Set<readonly string[]>()

  constructor(deps: ConditionalOffsetsDeps, offsets: ConditionalOffsets, term: Term) {
    this.term = term
    this.#deps = deps
    this.#offsets = offsets
    this.#producers = new Producers(deps, term.partition)
    this.#receipts = new Receipts(deps, term)
  }

  start(): this {
    this.#producers.start()
    return this
  }

  close(): void {
    this.#producers.close()
  }

  /** Implements `Transactor.transact`. */
  run(transaction: Transaction): Promise<TransactionResult> {
    const { key } = transaction
    const queuedMs = this.#deps.ports.clock.monotonicMs()
    return this.#turns.with(1, async () => {
      while (this.#running.has(key)) await Promise.allSettled([this.#running.get(key)])
      this.#checkWait(queuedMs)
      const running = this.#runOnce(transaction).finally(() => this.#running.delete(key))
      this.#running.set(key, running)
      return running
    })
  }

  /**
   * Runs another service's transaction on `places`, without a receipt. It commits if `work` returns
   * true. After `fenced` it may have committed. After any other error it has not, and never will.
   */
  lend(places: readonly Place[], work: (attempt: Attempt) => Promise<boolean>): Promise<void> {
    const queuedMs = this.#deps.ports.clock.monotonicMs()
    return this.#turns.with(1, async () => {
      this.#checkWait(queuedMs)
      this.#checkAvailable(places)
      const client = await this.#deps.transactions.client()
      const producer = this.#producers.take()
      const unavailable: string[] = []
      let isCommitting = false
      try {
        const session = await this.#producers.sessionOf(producer)
        isCommitting = await work({ client, session, unavailable })
        if (isCommitting) this.#producers.release(producer, await client.end(session, true))
        else await this.#abort(producer, unavailable)
      } catch (error) {
        await this.#abort(producer, unavailable)
        if (!isCommitting) throw abortCause(error)
        throw new OperatingError('fenced', 'The batch may have committed: read its keys', error)
      }
    })
  }

  /** Stores the receipts of another cluster. They must fit in one batch. */
  async adopt(receipts: readonly KeyedReceipt[]): Promise<void> {
    const { log, ports } = this.#deps
    const copies = receipts.map(copyOf).filter((copy) => !this.#receipts.has(copy))
    if (copies.length === 0) return
    const records = copies.map((copy) => recordOf(copy.key, copy, ports.clock.wallMs()))
    const { leaderEpoch } = this.term
    await log.appendHere(this.term, buildBatch(records, {}, ports), { leaderEpoch })
    for (const copy of copies) this.#receipts.add(copy.key, copy)
  }

  #checkWait(queuedMs: number): void {
    if (this.#deps.ports.clock.monotonicMs() <= queuedMs + QUEUED_MS_MAX) return
    throw new OperatingError('retry', 'Too many transactions are waiting: retry later')
  }

  async #runOnce(transaction: Transaction): Promise<TransactionResult> {
    const known =
      (await this.#receipts.find(transaction.key)) ?? (await this.#receipts.findKept(transaction))
    if (known?.digest === transaction.digest)
      return { state: 'duplicate', ranges: known.ranges, conflicts: [] }
    if (known !== null) return { state: 'key reused', ranges: [], conflicts: [] }
    this.#checkAvailable(transaction.batches)
    const client = await this.#deps.transactions.client()
    const producer = this.#producers.take()
    const unavailable: string[] = []
    let receiptAt = -1
    try {
      const attempt = { client, session: await this.#producers.sessionOf(producer), unavailable }
      const conflicts = await this.#commitOffsets(attempt, transaction)
      if (conflicts.length > 0) {
        await this.#confirmTerm()
        await this.#abort(producer, unavailable)
        return { state: 'conflict', ranges: [], conflicts }
      }
      const image = this.#deps.member.image()
      const ranges = await this.#append(attempt, transaction.batches)
      const receipt = {
        digest: transaction.digest,
        ranges: ranges.map((one) => ({ ...one, generation: writeGeneration(image, one.topic) })),
      }
      receiptAt = await this.#appendReceipt(attempt, transaction.key, receipt)
      this.#producers.release(producer, await client.end(attempt.session, true))
      this.#receipts.add(transaction.key, receipt)
      return { state: 'committed', ranges, conflicts: [] }
    } catch (error) {
      if (receiptAt >= 0) this.#receipts.doubt(receiptAt)
      await this.#abort(producer, unavailable)
      throw receiptAt >= 0 ? unknownOutcome(error) : abortCause(error)
    }
  }

  #checkAvailable(places: readonly Place[]): void {
    const unavailable = new Set([...this.#unavailable].flat())
    const name =
      unavailable.size === 0 ? undefined : places.map(nameOf).find((one) => unavailable.has(one))
    if (name === undefined) return
    throw new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, `Partition ${name} is unavailable: retry`)
  }

  #commitOffsets(
    { session }: Attempt,
    { group, offsets }: Transaction,
  ): Promise<readonly GroupOffset[]> {
    return this.#offsets.commit({ ...session, group, offsets })
  }

  /** A conflict may stem from this very key, if a successor has committed it. */
  async #confirmTerm(): Promise<void> {
    const { topicId, partition, leaderEpoch } = this.term
    const leader = this.#deps.partitions.get(topicId, partition)
    if (leader?.leaderEpoch === leaderEpoch && ((await leader.confirm(Infinity)) ?? leader.isOpen))
      return
    throw new KafkaError(ErrorCode.NOT_COORDINATOR, 'Another broker has taken over')
  }

  async #append(
    { client, session, unavailable }: Attempt,
    batches: readonly PlacedBatch[],
  ): Promise<PlacedRange[]> {
    const distinct = new Map(batches.map((batch) => [nameOf(batch), batch])).values()
    const places = [...distinct, { topic: HTTP_TRANSACTIONS_TOPIC, partition: this.term.partition }]
    await client.add(
      session,
      places.map(({ topic, partition }) => ({ topic, partitions: [partition] })),
    )
    const appends = [...Map.groupBy(batches, nameOf)].map(async ([name, list]) => {
      const ranges: Promise<PlacedRange>[] = []
      let sequence = 0
      try {
        for (const { batch, ...place } of list) {
          const stamped = inTransaction(batch, session, this.#deps.ports.crypto, sequence)
          // If each append waits for an upload, one after the other would time out.
          const appending = client.append(session, place, stamped, { after: ranges.at(-1) })
          ranges.push(
            appending.then(({ baseOffset, endOffset }) => ({ ...place, baseOffset, endOffset })),
          )
          sequence += recordCount(batch, 0)
        }
        return await Promise.all(ranges)
      } catch (error) {
        if (!hasCode(error, ...FINAL)) unavailable.push(name)
        throw error
      }
    })
    return (await Promise.all(appends)).flat()
  }

  /** Returns the receipt's offset once it is acknowledged. */
  async #appendReceipt({ session }: Attempt, key: string, receipt: Receipt): Promise<number> {
    const { log, ports } = this.#deps
    const { transactionalId, ...producer } = session
    const record = recordOf(key, receipt, ports.clock.wallMs())
    const batch = buildBatch([record], { ...producer, baseSequence: 0, transactional: true }, ports)
    const { leaderEpoch } = this.term
    return (await log.appendHere(this.term, batch, { transactionalId, leaderEpoch })).baseOffset
  }

  async #abort(producer: Producer, unavailable: readonly string[]): Promise<void> {
    const { log, ports, supervisor } = this.#deps
    this.#unavailable.add(unavailable)
    const aborting = this.#producers
      .abort(producer)
      .finally(() => this.#unavailable.delete(unavailable))
    supervisor.watch('abort an HTTP transaction', aborting)
    if (log.waits.isClosed) return
    await log.waits.until(ports.clock.monotonicMs() + ABORT_WAIT_MS, undefined, (wake) => {
      aborting.then(wake, wake)
      return () => undefined
    })
  }
}

const unknownOutcome = (cause: unknown): OperatingError =>
  new OperatingError(
    'fenced',
    'The transaction may have committed: repeat the request to find out',
    cause,
  )

/** Returns the error of an aborted transaction. ClusterLog repeats it after a temporary one. */
function abortCause(error: unknown): unknown {
  const isTemporary =
    error instanceof OperatingError || (error instanceof KafkaError && !FINAL.includes(error.code))
  if (!isTemporary) return error
  const text = `The transaction was aborted, and a retry may succeed: ${asError(error).message}`
  return new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
}
