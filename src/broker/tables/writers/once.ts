// Applies a put or delete at most once, however often and by whichever way it arrives: from the
// intake, from a gateway, or from both. Its record gets a batch of its own from a single-use
// producer, and the log remembers that producer through failovers and restarts.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { Change, TableCall, Written } from '../../../ports/gateway/tables.ts'
import type { Appended } from '../../../ports/upstream.ts'
import type { StoredWrite } from '../../../table/conflicts/stored-write.ts'
import { checkChanges, decide, isBlind } from '../../../table/decide.ts'
import type { Table } from '../../../table/entry.ts'
import { partitionOf } from '../../../table/record.ts'
import { hasCode } from '../../cluster-log/partition-lookup.ts'
import type { Attempt } from '../context.ts'
import * as fields from '../fields.ts'
import type { TableReplica } from '../replica.ts'
import type { Invoke, TableRouter } from '../router.ts'

/** The errors that a drained write causes itself. After any other it stays in the intake. */
const OWN_FAULTS = [
  ErrorCode.INVALID_RECORD,
  ErrorCode.MESSAGE_TOO_LARGE,
  ErrorCode.OPERATION_NOT_ATTEMPTED,
]

interface OnceRequest {
  readonly change: fields.WireChange
  readonly producerId: number
  /** -1 unless the write comes from the intake. */
  readonly acceptedMs: number
}

/** Writes that may be repeated. */
export class OnceWrites {
  readonly #write: Invoke<OnceRequest, Appended>

  constructor(router: TableRouter) {
    this.#write = router.define<OnceRequest, Appended>({
      method: 'WriteTableOnce',
      kind: 'idempotent write',
      request: [
        ['change', 'struct', { fields: fields.CHANGE }],
        ['producerId', 'int64'],
        ['acceptedMs', 'int64'],
      ],
      response: [
        ['baseOffset', 'int64'],
        ['endOffset', 'int64'],
        ['isDuplicate', 'bool'],
      ],
      sizes: { request: ({ change }) => fields.bytesOf([change]), response: () => 32 },
      run: writeHere,
    })
  }

  /** Applies a client's write. A repetition gets the revision of the original. */
  async write(table: Table, call: TableCall, change: Change, producerId: number): Promise<Written> {
    const { baseOffset } = await this.#send(table, call, { change, producerId, acceptedMs: -1 })
    return { isApplied: true, results: [{ revision: baseOffset, isFailed: false, value: null }] }
  }

  /** Applies a write from the intake. The range is empty if it has lost against a later write. */
  async drain(table: Table, write: StoredWrite): Promise<Appended> {
    // The mode may have changed since the gateway read it.
    const context = table.conflicts === 'siblings' ? write.change.context : undefined
    const change = { ...write.change, context }
    checkChanges([change], table)
    try {
      return await this.#send(table, {}, { ...write, change })
    } catch (error) {
      if (!(error instanceof KafkaError) || hasCode(error, ...OWN_FAULTS)) throw error
      throw new OperatingError('retry', error.message, error)
    }
  }

  #send(table: Table, call: Pick<TableCall, 'signal'>, write: StoredWrite): Promise<Appended> {
    const to = { table, partition: partitionOf(write.change.key, table.partitions) }
    return this.#write(to, { ...write, change: fields.packChange(write.change) }, call)
  }
}

function writeHere(held: TableReplica, request: OnceRequest, attempt: Attempt): Promise<Appended> {
  const change = fields.unpackChange(request.change)
  const acceptedMs = request.acceptedMs < 0 ? undefined : request.acceptedMs
  const options = { producerId: request.producerId, producerEpoch: 0, baseSequence: 0 }
  const batch = { ...options, lastOffsetDelta: 0, transactional: false, maxTimestamp: -1 }
  return held.lane.submit<Appended>(
    {
      keys: [change.key],
      isBlind: acceptedMs === undefined && isBlind([change], held.table),
      bytes: fields.bytesOf([request.change]),
      batch: { options },
      decide(situation) {
        const original = held.replica.log.state.producers.check(batch, false)
        if (original.duplicate) {
          const { baseOffset, endOffset } = original
          return { rows: [], result: { baseOffset, endOffset, isDuplicate: true } }
        }
        const { rows } = decide([change], { ...situation, acceptedMs })
        const { revision: baseOffset } = situation
        const endOffset = baseOffset + rows.length
        return { rows, result: { baseOffset, endOffset, isDuplicate: false } }
      },
    },
    attempt,
  )
}
