// Atomic lists of changes. The changes of one partition are one proposal to its leader's write
// queue.
import { OperatingError, asError } from '../../../../base/errors.ts'
import { NO_CONFIGS } from '../../../../cluster/image.ts'
import { formerIds } from '../../../../cluster/successors.ts'
import type { Appended } from '../../../../ports/upstream.ts'
import { buildBatch } from '../../../../record/builder.ts'
import { rebindContext } from '../../core/conflicts/context.ts'
import { isUnconditional } from '../../core/conflicts/modes.ts'
import { decodeWrite, producerOf } from '../../core/conflicts/stored-write.ts'
import { checkChanges, decide, invalid, isBlind } from '../../core/decide.ts'
import type { Table } from '../../core/entry.ts'
import { partitionOf } from '../../core/record.ts'
import { divide, roomOf } from '../../core/sizes.ts'
import type { Change, TableCall, Written } from '../../ports/tables.ts'
import { isRefusal, type TablesDeps } from '../context.ts'
import * as fields from '../fields.ts'
import { Gathering } from '../gathering.ts'
import type { Destination, Invoke, TableRouter } from '../router.ts'
import { Batches } from './batches.ts'
import { OnceWrites } from './once.ts'

/** A larger change goes alone, so that a joint write fits a shared call. */
const JOINT_BYTES_MAX = 1000

interface WriteRequest {
  /** Whether the changes are blind, and come from several callers. See `Gathering`. */
  readonly isJoint: boolean
  readonly changes: readonly fields.WireChange[]
}

/** Writes to tables. */
export class Writes {
  readonly #write: Invoke<WriteRequest, Written>
  readonly #deps: TablesDeps
  readonly #batches: Batches
  readonly #once: OnceWrites
  readonly #gathering: Gathering<fields.WireChange, Written>

  constructor(deps: TablesDeps, router: TableRouter) {
    this.#deps = deps
    this.#batches = new Batches(deps, router)
    this.#once = new OnceWrites(deps, router)
    this.#write = router.define<WriteRequest, Written>({
      method: ['WriteTable', 121, 'forward'],
      kind: 'write',
      request: [
        ['isJoint', 'bool'],
        ['changes', '[]struct', { fields: fields.CHANGE }],
      ],
      response: fields.WRITTEN,
      sizes: { request: ({ changes }) => fields.bytesOf(changes), response: fields.writtenBytes },
      run({ writeQueue, table }, request, attempt) {
        const changes = request.changes.map(fields.unpackChange)
        return writeQueue.submit(
          {
            keys: changes.map(({ key }) => key),
            isBlind: isBlind(changes, table),
            bytes: fields.bytesOf(request.changes),
            count: request.isJoint ? changes.length : 1,
            decide: (situation) => decide(changes, situation),
          },
          request.isJoint ? { ...attempt, deadlineMs: -Infinity } : attempt,
        )
      },
    })
    this.#gathering = new Gathering(deps.ports.clock, {
      together: (to, changes) => this.#writeJointly(to, changes),
      alone: (to, change) => this.#write(to, { isJoint: false, changes: [change] }, {}),
      isWrite: true,
    })
  }

  /** Applies the broker's rules for records, such as a schema. Returns null if there are none. */
  judge(table: Table, changes: readonly Change[]): Promise<unknown> | null {
    if (changes.length === 0) return null
    const { member, partitions, ports } = this.#deps
    const recordOf = ({ kind, key, value }: Change) => ({
      key: kind === 'check' ? null : key,
      value: value?.bytes ?? null,
      timestampMs: 0,
    })
    return partitions.admission.judge(member.image().topicById(table.id), {
      batch: () => buildBatch(changes.map(recordOf), {}, ports),
      hasIncrements: changes.some(({ kind }) => kind === 'increment'),
    })
  }

  /** See `Tables.write`. The changes are judged. It may throw instead of rejecting. */
  write(table: Table, call: TableCall, sent: readonly Change[]): Promise<Written> {
    const changes = sent.map((change) => this.#rebound(table, change))
    checkChanges(changes, table)
    if (call.isAtomic === false) return this.#writeApart(table, call, changes)
    const [only] = changes
    if (call.requestId !== undefined && changes.length === 1 && only && isUnconditional(only)) {
      const producerId = producerOf(this.#deps.ports.crypto, call.requestId, sent[0] ?? only)
      return this.#once.write(table, call, only, producerId)
    }
    if (only && changes.length === 1 && call.signal === undefined && isBlind(changes, table)) {
      const change = fields.packChange(only)
      if (fields.bytesOf([change]) <= JOINT_BYTES_MAX) {
        return this.#gathering.add(table, partitionOf(only.key, table.partitions), change)
      }
    }
    const [partition, other] = new Set(changes.map(({ key }) => partitionOf(key, table.partitions)))
    if (partition === undefined) return Promise.resolve({ isApplied: true, results: [] })
    if (other !== undefined) return this.#batches.write(table, call, changes)
    const request = { isJoint: false, changes: changes.map(fields.packChange) }
    return this.#write({ table, partition }, request, call)
  }

  /** A context stays valid when a restore gives its table a new id. */
  #rebound({ id }: Table, change: Change): Change {
    if (change.context === undefined) return change
    return rebindContext({ id, formerIds: formerIds(this.#deps.member.image(), id) }, change)
  }

  /**
   * Writes to all partitions at once, without a transaction. A change that a partition might refuse
   * for good would leave a part that no repetition completes, so its batch is atomic after all.
   */
  async #writeApart(table: Table, call: TableCall, all: readonly Change[]): Promise<Written> {
    if (!all.every(isUnconditional)) {
      throw invalid('A batch that is not atomic takes only puts and deletes without conditions')
    }
    const { member, settings } = this.#deps
    const topic = settings.topic(member.image().topicById(table.id)?.configs ?? NO_CONFIGS)
    const room = roomOf(topic.messageBytesMax, topic.compressionType)
    const groups = Map.groupBy(all, ({ key }) => partitionOf(key, table.partitions))
    const parts = Array.from(groups.values(), (changes) => divide(changes, room))
    const atomic = { ...call, isAtomic: true }
    if (!isBlind(all, table) || !parts.every((part) => part !== null)) {
      return this.write(table, atomic, all)
    }
    const results = new Map<Change, Written['results'][number] | undefined>()
    const write = async (batches: readonly Change[][]): Promise<void> => {
      for (const changes of batches) {
        const written = await this.write(table, atomic, changes)
        for (const [at, change] of changes.entries()) results.set(change, written.results[at])
      }
    }
    const outcomes = await Promise.allSettled(parts.map(write))
    const errors = outcomes.flatMap((one) => (one.status === 'rejected' ? asError(one.reason) : []))
    const error = errors.find((one) => !isRefusal(one)) ?? errors[0]
    if (error === undefined) {
      return { isApplied: true, results: all.flatMap((change) => results.get(change) ?? []) }
    }
    if (results.size === 0 || !isRefusal(error)) throw error
    throw new OperatingError(
      'fenced',
      `Only part of the batch was written. ${error.message}`,
      error,
    )
  }

  async #writeJointly(to: Destination, changes: readonly fields.WireChange[]): Promise<Written[]> {
    const { isApplied, results } = await this.#write(
      to,
      { isJoint: true, changes },
      { isOnce: true },
    )
    return results.map((result) => ({ isApplied, results: [result] }))
  }

  /** Merges a put or delete from the intake. Returns null for a batch of produced records. */
  drain(table: Table, batch: Uint8Array): Promise<Appended> | null {
    const stored = decodeWrite(batch, this.#deps.ports)
    if (stored === null) return null
    const write = { ...stored, change: this.#rebound(table, stored.change) }
    const judging = this.judge(table, [write.change])
    return judging?.then(() => this.#once.drain(table, write)) ?? this.#once.drain(table, write)
  }
}
