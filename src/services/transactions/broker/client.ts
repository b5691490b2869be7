// A transactional producer inside the broker, for gateways. It speaks version 2, and each call goes
// to the id's coordinator or the partition's leader and is repeated through a failover. It checks
// no rights. Errors are those of ClusterLog.
//
//   init ──▶ add (optional) ──▶ append, for each partition ──▶ end ──▶ the next session
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { WriteCall } from '../../../broker/cluster-log/cluster-log.ts'
import type { Target } from '../../../broker/cluster-log/partition-lookup.ts'
import type { PeerMethod } from '../../../peer/calls.ts'
import type { Appended, Call, Place } from '../../../ports/upstream.ts'
import type { TopicPartitions } from '../core/state.ts'
import type { TransactionDeps } from './context.ts'
import type { TransactionCoordinator } from './coordinator.ts'
import * as methods from './methods.ts'
import type { Continuation, Session } from './methods.ts'

/** Dependencies of TransactionClient. */
export interface ClientDeps extends TransactionDeps {
  readonly coordinator: TransactionCoordinator
  /** Creates the coordinators' topic if it is missing. Throws a KafkaError if that fails. */
  enable(): Promise<void>
}

/** Runs transactions on any broker's partitions. */
export class TransactionClient {
  readonly #deps: ClientDeps

  constructor(deps: ClientDeps) {
    this.#deps = deps
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    const { member, coordinator, log } = this.#deps
    member.peers.handle(methods.INIT, (request) => coordinator.init(request, request.timeoutMs))
    member.peers.handle(methods.END, (request) => this.#endHere(request))
    member.peers.handle(
      methods.APPEND,
      ({ batch, transactionalId, isPlaceholder, ...target }, _, signal) =>
        log.fresh.confirm(() =>
          log.appendHere(target, batch, { signal, transactionalId, isPlaceholder }),
        ),
    )
  }

  /** Starts a session. It fences the id's earlier sessions and aborts their transaction. */
  async init(transactionalId: string, timeoutMs: number, call: Call = {}): Promise<Session> {
    const request = { transactionalId, timeoutMs, producerId: -1, producerEpoch: -1 }
    return sessionOf(transactionalId, await this.#route(methods.INIT, request, call))
  }

  /** Adds partitions with one write. Otherwise each leader adds its own at the first append. */
  async add(session: Session, topics: readonly TopicPartitions[], call: Call = {}): Promise<void> {
    const request = { ...session, topics, adds: true }
    await this.#route(methods.INQUIRE, request, call)
  }

  /** Appends a transactional batch of the session. Sequences start at 0 in each transaction. */
  append(
    { transactionalId }: Session,
    to: Target | Place,
    batch: Uint8Array,
    call: WriteCall = {},
  ): Promise<Appended> {
    const { log } = this.#deps
    return log.write(to, batch, call, (staged) => ({
      kind: 'idempotent write',
      local: (target) =>
        log.appendHere(target, staged.batch, { ...call, ...staged, transactionalId }),
      remote: (send, target) => send(methods.APPEND, { ...target, ...staged, transactionalId }),
    }))
  }

  /**
   * Commits or aborts, and returns the session of the next transaction. It waits up to a second for
   * the markers, so a read that follows normally sees the outcome.
   */
  async end(session: Session, commit: boolean, call: Call = {}): Promise<Session> {
    const request = { ...session, commit }
    const next = await this.#route(methods.END, request, call)
    return sessionOf(session.transactionalId, next)
  }

  async #endHere(request: Session & { readonly commit: boolean }): Promise<Continuation> {
    const { coordinator } = this.#deps
    const id = request.transactionalId
    const next = await coordinator.end(request, request.commit, 2)
    if (next.code === ErrorCode.NONE) await coordinator.with(id, (shard) => shard.settled(id))
    return next
  }

  async #route<Q extends Session, R extends { readonly code: number }>(
    method: PeerMethod<Q, R>,
    request: Q,
    call: Call,
  ): Promise<R> {
    const { coordinator, log } = this.#deps
    await this.#deps.enable()
    const partition = coordinator.runtime.partitionFor(request.transactionalId)
    const target = { topicId: coordinator.topic?.id ?? '', partition }
    return log.atLeader(target, method, request, 'idempotent write', { ...call, check: checked })
  }
}

const sessionOf = (transactionalId: string, next: Continuation): Session => {
  return { transactionalId, producerId: next.producerId, producerEpoch: next.producerEpoch }
}

function checked<R extends { readonly code: number }>(response: R): R {
  const { code } = response
  if (code === ErrorCode.NONE) return response
  const isBusy = code === ErrorCode.CONCURRENT_TRANSACTIONS
  const text = `The transaction coordinator refuses the request: ${errorName(code)}`
  throw new KafkaError(isBusy ? ErrorCode.COORDINATOR_NOT_AVAILABLE : code, text)
}
