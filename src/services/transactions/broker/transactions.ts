// The entrance to transactions, and the only part of them that every broker loads. It keeps the
// gate, which is the feature `transaction.version`. It loads the service once the coordinators'
// topic exists or a client asks for it.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { NO_TRANSACTION } from '../../../broker/append/admission.ts'
import { onDemand, type OnDemand } from '../../../broker/assembly/on-demand.ts'
import type { TransactionCheck } from '../../../broker/policies/appends.ts'
import { TRANSACTION_FEATURE } from '../../../cluster/decide/features.ts'
import { OFFSETS_TOPIC, TRANSACTIONS_TOPIC } from '../../../cluster/topic-name.ts'
import { lazy } from '../../../flow/lazy.ts'
import type { Partition, Refusal } from '../../../replication/partition.ts'
import type { OverdueReport } from '../../../wire/cluster-admin.ts'
import type { CommitTransaction } from '../../groups/core/offset-service.ts'
import type { TransactionClient } from './client.ts'
import type { TransactionDeps } from './context.ts'
import type { Session } from './methods.ts'
import type { TransactionService } from './service.ts'

const code = lazy(() => import('./service.ts'))

/** Maximum names in a report of overdue transactions. */
const EXAMPLES_MAX = 5

/** The response to a transactional producer before the gate opens. Clients do not retry it. */
export const NOT_ENABLED: { readonly code: number; readonly message: string } = {
  code: ErrorCode.UNSUPPORTED_VERSION,
  message:
    'The cluster has not enabled transactions: upgrade all brokers, and finalize the feature ' +
    'transaction.version if auto.feature.upgrade.enable is off',
}

/** The transactions of one broker. */
export class Transactions implements TransactionCheck {
  /** Add it to the broker's services first. */
  readonly part: OnDemand<TransactionService>
  readonly #deps: TransactionDeps

  constructor(deps: TransactionDeps) {
    this.#deps = deps
    this.part = onDemand(deps.supervisor, {
      name: 'transactions',
      code,
      open: ({ startTransactions }) => startTransactions(deps),
      isNeeded: () => this.#isInUse,
    })
  }

  /** The level of `transaction.version` that clients see. At 0, transactions are refused. */
  get level(): number {
    return this.#deps.gates.level(TRANSACTION_FEATURE)
  }

  async start(): Promise<void> {
    this.#deps.partitions.policies.setTransactionCheck(this)
    if (this.#isInUse) await this.service()
  }

  /** Describes the transactions that have outlasted their timeout, or returns null. */
  overdue(): OverdueReport | null {
    const names = this.part.loaded()?.overdue() ?? []
    return names.length === 0
      ? null
      : { count: names.length, examples: names.slice(0, EXAMPLES_MAX) }
  }

  get #isInUse(): boolean {
    return this.#deps.member.image().topicByName(TRANSACTIONS_TOPIC) !== undefined
  }

  /** In a cluster the image may lag, so a write gets a retriable error instead. */
  get #hasNoCoordinator(): boolean {
    return this.#deps.member.image().isAlone && !this.#isInUse
  }

  /** Returns the service. Loading it stores nothing. */
  service(): Promise<TransactionService> {
    return this.part.service()
  }

  /** Returns the broker's own transactional producer. Throws a KafkaError before the gate opens. */
  async client(): Promise<TransactionClient> {
    if (this.level === 0) throw new KafkaError(NOT_ENABLED.code, NOT_ENABLED.message)
    return (await this.service()).client
  }

  /**
   * Returns a session as the group coordinator needs it. With `adds`, as in version 2, a commit of
   * offsets adds their partition to the transaction.
   */
  forOffsets(
    { transactionalId, producerId, producerEpoch }: Session,
    adds: boolean,
  ): CommitTransaction {
    const verify = async (index: number): Promise<() => number> => {
      if (this.level === 0) return () => NOT_ENABLED.code
      const { verifier } = await this.service()
      const claim = { transactionalId, producerId, producerEpoch, adds }
      const decide = await verifier.guard(claim, OFFSETS_TOPIC, index)
      return () => {
        const code = decide()
        // The group's coordinator has not moved, so spare the client a lookup.
        const isRetry = code === ErrorCode.COORDINATOR_NOT_AVAILABLE
        return isRetry ? ErrorCode.COORDINATOR_LOAD_IN_PROGRESS : code
      }
    }
    return { producerId, producerEpoch, verify }
  }

  /** Before an append, asks the coordinator whether the batch's transaction is open. */
  prepare(to: Partition, batch: Uint8Array, id: string, version: number): Promise<unknown> | null {
    if (this.#hasNoCoordinator) return null
    const service = this.part.loaded()
    if (service !== null) return service.verifier.prepare(to, batch, id, version)
    return this.service().then(({ verifier }) => verifier.prepare(to, batch, id, version))
  }

  /** In the turn of the append, returns why the answer to `prepare` does not allow it, or null. */
  refusal(to: Partition, batch: Uint8Array, id: string, version: number): Refusal | null {
    const service = this.part.loaded()
    if (this.#hasNoCoordinator || service === null) return NO_TRANSACTION
    return service.verifier.refusal(to, batch, id, version)
  }
}
