// Atomic batches across partitions. Each is a Kafka transaction, which a runner of HTTP
// transactions lends its producer to. The rows of an open transaction lock their keys, so the locks
// are in the log and survive a failover. If the runner dies, its successor aborts the transaction.
//
//   read the checks ▶ decide and lock each partition's writes ▶ validate the checks ▶ commit
//
// A batch locks its partitions in ascending order, each at once, so locks cannot deadlock. A check
// takes no lock, and is validated while all locks are held. Two batches may then wait for each
// other, so that wait is short and random, and the batch starts again after it. Checks in several
// partitions must be unchanged since the first read, which proves that they held at one moment.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { OperatingError, type KafkaError } from '../../../../base/errors.ts'
import { hasCode } from '../../../../broker/cluster-log/partition-lookup.ts'
import { withRetries } from '../../../../flow/backoff.ts'
import { PEER_RETRY } from '../../../../flow/retry-policies.ts'
import type { PeerMethod } from '../../../../peer/calls.ts'
import { peerMethod } from '../../../../peer/methods.ts'
import type { Attempt } from '../../../transactions/broker/http/runner.ts'
import type { Table } from '../../core/entry.ts'
import { partitionOf } from '../../core/record.ts'
import type { Change, TableCall, Written } from '../../ports/tables.ts'
import type { TablesDeps } from '../context.ts'
import * as fields from '../fields.ts'
import { noTable, type TableRouter } from '../router.ts'
import { BatchSteps, type Part, type Verdict } from './batch-steps.ts'

/** No attempt starts, and no attempt takes a further lock, after this time. */
const TRYING_MS = 5000
/** The longest wait for a lock during the validation. */
const VALIDATION_MS_MAX = 100
const TEMPORARY = [
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
]

interface BatchRequest {
  readonly table: string
  readonly topicId: string
  /** The partition of the runner. */
  readonly runner: number
  readonly changes: readonly fields.WireChange[]
}

const RUN: PeerMethod<BatchRequest, Written> = peerMethod(
  ['RunTableBatch', 141, 'forward'],
  [
    ['table', 'string'],
    ['topicId', 'string'],
    ['runner', 'int32'],
    ['changes', '[]struct', { fields: fields.CHANGE }],
  ],
  fields.WRITTEN,
)

/** The results that a batch has so far. */
type Results = Map<Change, Written['results'][number]>

/** Runs batches whose keys lie in several partitions. */
export class Batches {
  readonly #deps: TablesDeps
  readonly #steps: BatchSteps

  constructor(deps: TablesDeps, router: TableRouter) {
    this.#deps = deps
    this.#steps = new BatchSteps(deps, router)
    deps.member.peers.handle(RUN, async (request) => {
      const table = await router.table(request.table)
      if (table.id !== request.topicId) throw noTable(false)
      return this.#attempt(table, request.changes.map(fields.unpackChange), request.runner)
    })
  }

  /** See `Tables.write`. */
  write(table: Table, { signal }: TableCall, changes: readonly Change[]): Promise<Written> {
    const { ports, log, transactor } = this.#deps
    const { clock } = ports
    const deadlineMs = clock.monotonicMs() + TRYING_MS
    const call = { clock, random: () => ports.crypto.random(), deadlineMs }
    return withRetries(call, PEER_RETRY, async () => {
      log.waits.check(signal)
      try {
        const target = await (await transactor.service()).anyTarget()
        const request = { table: table.name, topicId: table.id, runner: target.partition }
        const forwarded = (): BatchRequest => {
          return { ...request, changes: changes.map(fields.packChange) }
        }
        return await log.route(
          target,
          {},
          {
            kind: 'single attempt',
            local: () => this.#attempt(table, changes, target.partition),
            remote: (send) => send(RUN, forwarded()),
          },
        )
      } catch (error) {
        if (!hasCode(error, ...TEMPORARY)) throw error
        throw new OperatingError('retry', (error as KafkaError).message, error)
      }
    })
  }

  async #attempt(table: Table, changes: readonly Change[], runner: number): Promise<Written> {
    const checks = partsOf(table, changes.filter(isCheck))
    const writes = partsOf(
      table,
      changes.filter((change) => !isCheck(change)),
    )
    const results: Results = new Map()
    const first = checks.length > 1 ? await this.#read(checks, results) : null
    const validate = async (waitMs?: number): Promise<boolean> => {
      const last = await this.#read(checks, results, waitMs)
      if (hasFailed(results)) return false
      if (first === null || first === last) return true
      throw new OperatingError('retry', 'The checked keys keep changing: retry later')
    }
    if (!hasFailed(results) && writes.length === 0) await validate()
    else if (!hasFailed(results)) {
      const { transactor, ports } = this.#deps
      const places = writes.map(({ partition }) => ({ topic: table.name, partition }))
      await (await transactor.service()).runnerOf(runner).lend(places, async (attempt) => {
        const isLocked = await this.#lock(table, writes, attempt, results)
        return isLocked && validate(ports.crypto.random() * VALIDATION_MS_MAX)
      })
    }
    const isApplied = !hasFailed(results)
    if (!isApplied) {
      const others = changes.filter((change) => results.get(change)?.isFailed !== true)
      await this.#read(partsOf(table, others), results)
    }
    return { isApplied, results: changes.flatMap((change) => results.get(change) ?? []) }
  }

  /** Returns false if a condition has failed. */
  async #lock(
    table: Table,
    parts: readonly Part[],
    { client, session, unavailable }: Attempt,
    results: Results,
  ): Promise<boolean> {
    const { clock } = this.#deps.ports
    const deadlineMs = clock.monotonicMs() + TRYING_MS
    const partitions = parts.map(({ partition }) => partition)
    await client.add(session, [{ topic: table.name, partitions }])
    for (const part of parts) {
      if (clock.monotonicMs() > deadlineMs) {
        throw new OperatingError('retry', 'The batch has waited too long for its keys')
      }
      try {
        note(results, part, await this.#steps.lock(part, session))
      } catch (error) {
        if (hasCode(error, ...TEMPORARY)) unavailable.push(`${table.name}-${part.partition}`)
        throw error
      }
      if (hasFailed(results)) return false
    }
    return true
  }

  /** Evaluates conditions. Returns a text that differs after any write to the keys. */
  async #read(parts: readonly Part[], results: Results, waitMs?: number): Promise<string> {
    const read = async (part: Part): Promise<[Part, Verdict]> => [
      part,
      await this.#steps.check(part, waitMs),
    ]
    const verdicts = await Promise.all(parts.map(read))
    for (const [part, verdict] of verdicts) note(results, part, verdict)
    return verdicts.flatMap(([, { versions }]) => versions).join()
  }
}

const isCheck = ({ kind }: Change): boolean => kind === 'check'

const hasFailed = (results: Results): boolean => [...results.values()].some((one) => one.isFailed)

/** Groups changes by partition, in ascending order. */
const partsOf = (table: Table, all: readonly Change[]): Part[] =>
  Array.from(
    Map.groupBy(all, ({ key }) => partitionOf(key, table.partitions)),
    ([partition, changes]) => ({ table, partition, changes }),
  ).sort((a, b) => a.partition - b.partition)

function note(results: Results, { changes }: Part, written: Written): void {
  for (const [at, result] of written.results.entries()) results.set(changes[at] as Change, result)
}
