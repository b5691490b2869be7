// Lists and aborts the transactions that this broker coordinates, and those that are open in the
// partitions that it leads. A live transaction is aborted by its coordinator, in all its
// partitions. The rights are those of the Kafka APIs for the same work (KIP-664).
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { attempt, demand, record, type Actor } from '../../../../broker/admin/actor.ts'
import { OFFSETS_TOPIC, isInternalTopic } from '../../../../cluster/topic-name.ts'
import type { ProducerDescription } from '../../../../log/state/producers.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import { LISTED_MAX, type Part } from '../../../groups/broker/admin/part.ts'
import { compareByPartition } from '../../../groups/core/progress.ts'
import type { OpenBranch } from '../../core/blockers.ts'
import type { Branch, Transaction } from '../../core/state.ts'
import type { HangingTransaction, LiveTransaction } from '../../ports/admin.ts'
import type { TransactionRow } from '../../ports/admin.ts'

const { TOPIC, TRANSACTIONAL_ID } = ResourceType

/** Maximum partitions in a row. */
const ROW_PARTITIONS_MAX = 20

/** A transaction in one partition. */
export type Open = OpenBranch & ProducerDescription

const ENDED = 'The transaction has ended or is decided, so it cannot be aborted any more'

function errorOf(code: number): KafkaError {
  const hasEnded =
    code === ErrorCode.INVALID_TXN_STATE || code === ErrorCode.CONCURRENT_TRANSACTIONS
  if (hasEnded) return new KafkaError(ErrorCode.INVALID_TXN_STATE, ENDED)
  return new KafkaError(code, `Cannot abort the transaction: ${errorName(code)}`)
}

/** The operations on transactions. */
export class TransactionAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Lists the transactions that have not ended, of the ids that the principal may describe. */
  async list(): Promise<Part<TransactionRow>> {
    const { access, transactions } = this.#actor
    const { runtime } = (await transactions.service()).coordinator
    const items: TransactionRow[] = []
    for (const shard of runtime.states()) {
      for (const id of shard.dueBefore(Infinity)) {
        if (items.length < LISTED_MAX && access.allows(Operation.DESCRIBE, TRANSACTIONAL_ID, id))
          items.push(this.#rowOf(id, shard.get(id) as Transaction))
      }
    }
    const searched = [...runtime.loaded().keys()].filter((at) => typeof runtime.at(at) !== 'number')
    return { items, searched }
  }

  /**
   * Lists the transactions that are open in the partitions that the principal may read. Those of a
   * mirror belong to its source.
   */
  open(): Open[] {
    const { access, partitions } = this.#actor
    const found: Open[] = []
    for (const { topic, index: partition, isOpen, log, rules } of partitions.open()) {
      if (rules.readOnly?.isCopy === true) continue
      const { producers } = log.state
      const { count, spans } = producers.parts.open
      if (!isOpen || count === 0 || !access.allows(Operation.READ, TOPIC, topic)) continue
      for (const { producerId, markerOffset } of spans) {
        const open = markerOffset < 0 ? producers.openTransaction(producerId) : null
        if (open === null || found.length === LISTED_MAX) continue
        found.push({ ...open, topic, partition, currentTxnStartOffset: open.transactionStart })
      }
    }
    return found
  }

  /**
   * Returns the branches that a coordinator here will end. With `confirms`, each coordinator first
   * proves that it still leads. Needs Alter on the cluster, or else Read on each topic.
   */
  async claim(branches: readonly Branch[], confirms: boolean): Promise<Part<Branch>> {
    const { access, transactions } = this.#actor
    const topics = access.allows(Operation.ALTER, ResourceType.CLUSTER) ? [] : branches
    for (const topic of new Set(topics.map((one) => one.topic))) {
      if (!access.allows(Operation.READ, TOPIC, topic))
        demand(this.#actor, Operation.READ, TOPIC, topic)
    }
    const { searched, known } = await (
      await transactions.service()
    ).coordinator.census(branches, confirms)
    return { searched, items: known.flatMap((at) => branches[at] ?? []) }
  }

  /** Aborts a transaction and fences its producer. Needs Write on the transactional id. */
  async abort({ transactionalId: id, startedMs }: LiveTransaction): Promise<void> {
    demand(this.#actor, Operation.WRITE, TRANSACTIONAL_ID, id)
    await this.#audited(`TransactionalId:${id}`, 'aborted', async () => {
      const { coordinator } = await this.#actor.transactions.service()
      const outcome = await coordinator.with(id, (shard) => shard.abort(id, startedMs))
      if (typeof outcome === 'number') throw errorOf(outcome)
      await coordinator.with(id, (shard) => shard.settled(id))
    })
  }

  /**
   * Writes an abort marker to one partition. This would tear a transaction that does not hang, so
   * the caller asks all coordinators first. Needs Alter on the cluster.
   */
  async abortHanging(hanging: HangingTransaction): Promise<void> {
    demand(this.#actor, Operation.ALTER)
    const { topic, partition, producerId, firstOffset } = hanging
    await this.#audited(`Topic:${topic}`, { partition, producerId, firstOffset }, async () => {
      if (isInternalTopic(topic) && topic !== OFFSETS_TOPIC)
        throw errorOf(ErrorCode.INVALID_TOPIC_EXCEPTION)
      const { markers } = await this.#actor.transactions.service()
      const leader = await this.#actor.leaders.byName(topic, partition)
      if (typeof leader === 'number') throw errorOf(leader)
      const open = leader.log.state.producers.openTransaction(producerId)
      if (open?.transactionStart !== firstOffset) throw errorOf(ErrorCode.INVALID_TXN_STATE)
      const coordinatorEpoch = Math.max(open.coordinatorEpoch, 0)
      const marker = { ...open, coordinatorEpoch, commit: false, version: 1, stamp: Infinity }
      const code = await markers.write({ ...marker, topic, partition })
      if (code !== ErrorCode.NONE) throw errorOf(code)
    })
  }

  async #audited(
    resource: string,
    content: object | string,
    work: () => Promise<void>,
  ): Promise<void> {
    await attempt(this.#actor, work(), resource, content)
    await record(this.#actor, () => [[resource, ErrorCode.NONE, content]])
  }

  #rowOf(transactionalId: string, state: Transaction): TransactionRow {
    const { access, clock } = this.#actor
    const { status, producerId, producerEpoch, timeoutMs, startedMs } = state
    const partitions = [...state.partitions]
      .filter(([topic]) => access.allows(Operation.DESCRIBE, TOPIC, topic))
      .flatMap(([topic, all]) => Array.from(all, (partition) => ({ topic, partition })))
      .sort(compareByPartition)
    const mayAbort =
      status === 'Ongoing' && access.allows(Operation.WRITE, TRANSACTIONAL_ID, transactionalId)
    return {
      transactionalId,
      state: status as TransactionRow['state'],
      producerId,
      producerEpoch,
      ageMs: Math.max(0, clock.wallMs() - startedMs),
      timeoutMs,
      partitions: partitions.slice(0, ROW_PARTITIONS_MAX),
      partitionCount: partitions.length,
      abort: mayAbort ? { transactionalId, startedMs } : null,
    }
  }
}
