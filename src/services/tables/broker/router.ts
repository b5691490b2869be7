// Runs an operation on a replica of a table's partition. `define` serves the operation to other
// brokers and returns the function that calls it.
//
// The first attempt is cheap: the operations of one turn travel to each broker as one call, and
// none of them waits long, because it would delay the others. If that attempt fails without an
// effect, the operation goes alone through ClusterLog, which waits for failovers.
import { ErrorCode } from '../../../base/error-codes.ts'
import {
  KafkaError,
  OperatingError,
  isClosed,
  type OperatingErrorKind,
} from '../../../base/errors.ts'
import { KiB, MiB } from '../../../base/units.ts'
import { TARGET } from '../../../broker/cluster-log/methods.ts'
import { hasCode, type Target } from '../../../broker/cluster-log/partition-lookup.ts'
import { failureOf, type PeerMethod } from '../../../peer/calls.ts'
import { peerMethod, type MethodId } from '../../../peer/methods.ts'
import type { Field, Input } from '../../../wire/schema.ts'
import type { Table } from '../core/entry.ts'
import type { Consistency, TableCall } from '../ports/tables.ts'
import type { Attempt, TablesDeps } from './context.ts'
import type { TableReplica } from './replica.ts'
import type { TableReplicas } from './replicas.ts'

/** How long the first attempt and the later ones wait for an index or a lock. */
const FIRST_WAIT_MS = 100
const LAST_WAIT_MS = 5000
/** The time limit of a shared call. It exceeds that of a commit. */
const CALL_MS = 15_000
/** Time for a replaced leader to report the outcome of a write. */
const REPLACED_GRACE_MS = 500
/**
 * Limits of a shared call. A larger request goes alone, and so does a response beyond the limit.
 */
const ITEMS_MAX = 256
const REQUEST_BYTES_MAX = 64 * KiB
const RESPONSES_BYTES_MAX = 8 * MiB

/** An operation on one partition. `Q` and `R` must be the decoded forms of its fields. */
export interface TableOperation<Q, R> {
  readonly method: MethodId
  /** A `query` obeys the call's consistency. The others run on the leader. */
  readonly kind: 'query' | 'write' | 'idempotent write'
  readonly request: readonly Field[]
  readonly response: readonly Field[]
  /** The approximate size of a message. Only operations that have it share calls. */
  readonly sizes?: { request(request: Q): number; response(response: R): number }
  run(replica: TableReplica, request: Q, attempt: Attempt): Promise<R>
}

/** One partition of a table. */
export interface Destination {
  readonly table: Table
  readonly partition: number
}

interface Options extends Pick<TableCall, 'consistency' | 'signal'> {
  /** Fails with `retry` in place of the last attempt. */
  readonly isOnce?: boolean
}

/** Runs an operation. Errors are those of the Tables port. */
export type Invoke<Q, R> = (to: Destination, request: Q, call: Options) => Promise<R>

interface Item<Q> extends Target {
  readonly isAny: boolean
  readonly isLast: boolean
  readonly request: Q
}

interface Result<R> {
  /** Empty, `kafka`, or the kind of an OperatingError. */
  readonly failure: string
  readonly code: number
  readonly message: string
  readonly response: R
}

type Method<Q, R> = PeerMethod<{ items: readonly Item<Q>[] }, { results: readonly Result<R>[] }>

interface Pending<Q, R> {
  readonly item: Item<Q>
  resolve(response: R): void
  reject(error: unknown): void
}

interface Route<Q, R> {
  readonly operation: TableOperation<Q, R>
  readonly method: Method<Q, R>
  /** This turn's operations, by broker. */
  readonly outboxes: Map<number, Pending<Q, R>[]>
}

/** Sends table operations to replicas. */
export class TableRouter {
  readonly #deps: TablesDeps
  readonly #replicas: TableReplicas
  /** One check for each shared call in flight. */
  readonly #watchers = new Set<() => void>()

  constructor(deps: TablesDeps, replicas: TableReplicas) {
    this.#deps = deps
    this.#replicas = replicas
  }

  /** Call it after every change of the image. */
  changed(): void {
    for (const check of [...this.#watchers]) check()
  }

  /** Returns a table by name, if this broker's image has it. */
  known(name: string): Table | undefined {
    return this.#replicas.table(this.#deps.member.image().topicByName(name)?.id ?? '')
  }

  /** Returns a table by name. Throws UNKNOWN_TOPIC_OR_PARTITION. */
  async table(name: string): Promise<Table> {
    const { member, log } = this.#deps
    const known = this.known(name)
    if (known !== undefined) return known
    await log.fresh.catchUp()
    // A stopping broker has forgotten its tables.
    log.waits.check(undefined)
    const table = this.known(name)
    if (table === undefined) throw noTable(member.image().topicByName(name) !== undefined)
    return table
  }

  define<Q, R>(operation: TableOperation<Q, R>): Invoke<Q, R> {
    const item: Field[] = [
      ...TARGET,
      ['isAny', 'bool'],
      ['isLast', 'bool'],
      ['request', 'struct', { fields: operation.request }],
    ]
    const result: Field[] = [
      ['failure', 'string'],
      ['code', 'int16'],
      ['message', 'string'],
      ['response', 'struct', { fields: operation.response }],
    ]
    const method: Method<Q, R> = peerMethod(
      operation.method,
      [['items', '[]struct', { fields: item }]],
      [['results', '[]struct', { fields: result }]],
    )
    this.#deps.member.peers.handle(method, ({ items }) => this.#serve(operation, items))
    const route = { operation, method, outboxes: new Map() }
    return ({ table, partition }, request, call) => {
      const isAny = operation.kind === 'query' && call.consistency === 'any'
      const first = { topicId: table.id, partition, isAny, isLast: false, request }
      return this.#invoke<Q, R>(route, first, call).catch((error: unknown) => {
        const isBusy = error instanceof OperatingError && error.kind === 'full'
        throw isBusy ? new OperatingError('retry', error.message) : error
      })
    }
  }

  async #invoke<Q, R>(route: Route<Q, R>, item: Item<Q>, { signal, isOnce }: Options): Promise<R> {
    const { operation, method } = route
    const { log, member } = this.#deps
    log.waits.check(signal)
    let unknownOutcome: OperatingError | null = null
    for (const id of this.#candidates(item)) {
      try {
        if (id === member.peers.selfId) return await this.#run(operation, item)
        const bytes = operation.sizes?.request(item.request) ?? Infinity
        if (bytes <= REQUEST_BYTES_MAX) return await this.#share(route, id, item)
        if (item.isAny)
          return await new Promise((resolve, reject) =>
            this.#send(route, id, [{ item, resolve, reject }]),
          )
      } catch (error) {
        if (!mayRepeat(error, operation.kind)) throw error
        const isUnknown = error instanceof OperatingError && error.kind === 'fenced'
        if (isUnknown && operation.kind !== 'query') unknownOutcome = error
      }
    }
    if (isOnce === true)
      throw unknownOutcome ?? new OperatingError('retry', 'The attempt has failed')
    const last = { ...item, isLast: true }
    const { clock } = this.#deps.ports
    const call = { ...(signal && { signal }), deadlineMs: clock.monotonicMs() + CALL_MS }
    const routed = log.route({ topicId: item.topicId, partition: item.partition }, call, {
      kind: operation.kind,
      local: () => this.#run(operation, last),
      remote: async (send) => {
        const { results } = await send(method, { items: [last] as Input<Item<Q>>[] })
        return responseOf(results[0])
      },
    })
    return routed.catch((error: unknown) => {
      throw unknownOutcome ?? error
    })
  }

  /** The brokers for a first attempt: the leader, or all live replicas with the nearest first. */
  #candidates({ topicId, partition, isAny }: Item<unknown>): readonly number[] {
    const { member } = this.#deps
    const image = member.image()
    const { leader = -1, copyset = [] } = image.partition(topicId, partition) ?? {}
    if (!isAny) return leader < 0 ? [] : [leader]
    const rank = (id: number): number => (id === member.peers.selfId ? 0 : id === leader ? 1 : 2)
    return copyset
      .filter((id) => rank(id) === 0 || image.isLive(id))
      .sort((a, b) => rank(a) - rank(b))
  }

  async #run<Q, R>(operation: TableOperation<Q, R>, item: Item<Q>): Promise<R> {
    const { isAny, isLast } = item
    const found = this.#replicas.find(item)
    // Opening also gives priority to a replica that waits for its turn in a large failover.
    const isReady = found !== undefined && (isAny || found.replica.view.isOpen)
    const replica = isReady ? found : await this.#replicas.open(item)
    const consistency: Consistency = isAny ? 'any' : 'linearizable'
    const deadlineMs =
      this.#deps.ports.clock.monotonicMs() + (isLast ? LAST_WAIT_MS : FIRST_WAIT_MS)
    return operation.run(replica, item.request, { consistency, deadlineMs, isLast })
  }

  async #serve<Q, R>(
    operation: TableOperation<Q, R>,
    items: readonly Item<Q>[],
  ): Promise<{ results: readonly Result<R>[] }> {
    let bytes = 0
    const serve = async (item: Item<Q>): Promise<Partial<Result<R>>> => {
      try {
        const response = await this.#run(operation, item)
        const isFull = operation.kind === 'query' && bytes > RESPONSES_BYTES_MAX
        bytes += operation.sizes?.response(response) ?? 0
        return isFull ? { failure: 'retry' } : { response }
      } catch (error) {
        if (error instanceof OperatingError) return { failure: error.kind, message: error.message }
        if (!(error instanceof KafkaError)) throw error
        return { failure: 'kafka', code: error.code, message: error.message }
      }
    }
    // Only other brokers call this, and the encoder fills in the missing fields.
    return { results: (await Promise.all(items.map(serve))) as Result<R>[] }
  }

  #share<Q, R>(route: Route<Q, R>, to: number, item: Item<Q>): Promise<R> {
    const { outboxes } = route
    if (outboxes.size === 0) {
      this.#deps.ports.clock.turn(() => {
        for (const [id, outbox] of outboxes) {
          while (outbox.length > 0) this.#send(route, id, outbox.splice(0, ITEMS_MAX))
        }
        outboxes.clear()
      })
    }
    const outbox = outboxes.get(to) ?? []
    outboxes.set(to, outbox)
    return new Promise((resolve, reject) => outbox.push({ item, resolve, reject }))
  }

  /**
   * Makes one call. An operation ends early if its broker is replaced, because that may be hung.
   */
  #send<Q, R>({ operation, method }: Route<Q, R>, to: number, sent: Pending<Q, R>[]): void {
    const { member, ports } = this.#deps
    const isWrite = operation.kind !== 'query'
    const lost = (isSent: boolean): OperatingError =>
      isWrite && isSent
        ? new OperatingError(
            'fenced',
            `Broker ${to} did not respond, but may have applied the write`,
          )
        : new OperatingError('retry', `Broker ${to} is unavailable: try again later`)
    const cancels: (() => void)[] = []
    let waiting = sent
    const check = (): void => {
      const replaced = waiting.filter(({ item }) => !this.#candidates(item).includes(to))
      if (replaced.length === 0) return
      waiting = waiting.filter((one) => !replaced.includes(one))
      const end = (): void => replaced.forEach((one) => one.reject(lost(true)))
      if (isWrite) cancels.push(ports.clock.after(REPLACED_GRACE_MS, end))
      else end()
    }
    this.#watchers.add(check)
    check()
    const items = sent.map(({ item }) => item)
    void member.peers
      .call(method, to, { items }, { timeoutMs: CALL_MS })
      .then(
        ({ results }) => {
          for (const [at, one] of sent.entries()) {
            const result = results[at]
            if (result?.failure === '') one.resolve(result.response)
            else one.reject(errorOf(result))
          }
        },
        (error: unknown) => {
          // This broker's own shutdown ends calls that it has sent.
          const isUnsent =
            error instanceof OperatingError && failureOf(error) !== 'unanswered' && !isClosed(error)
          for (const one of sent) one.reject(lost(!isUnsent))
        },
      )
      .finally(() => {
        this.#watchers.delete(check)
        for (const cancel of cancels) cancel()
      })
  }
}

/** Builds the error for a name that is no table. */
export const noTable = (isTopic: boolean): KafkaError =>
  new KafkaError(
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    isTopic
      ? 'This topic is no table: set cleanup.policy=compact and table.enable=true'
      : 'There is no table of this name: create it first',
  )

/** Whether a first attempt has failed in a way that a later one may not. */
function mayRepeat(error: unknown, kind: TableOperation<never, never>['kind']): boolean {
  if (error instanceof OperatingError) {
    return error.kind === 'fenced' ? kind !== 'write' : error.kind !== 'full'
  }
  return hasCode(error, ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.LEADER_NOT_AVAILABLE)
}

function errorOf(result: Result<unknown> | undefined): Error {
  if (result === undefined) return new OperatingError('fenced', 'A broker has omitted a result')
  const { failure, code, message } = result
  return failure === 'kafka'
    ? new KafkaError(code, message)
    : new OperatingError(failure as OperatingErrorKind, message)
}

function responseOf<R>(result: Result<R> | undefined): R {
  if (result?.failure !== '') throw errorOf(result)
  return result.response
}
