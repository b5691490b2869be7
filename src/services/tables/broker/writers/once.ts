// Applies a put or delete at most once, however often and by whichever way it arrives: from the
// intake, from a gateway, or from both. Its record gets a batch of its own from a single-use
// producer, and the log remembers that producer through failovers and restarts.
//
// A gateway's copy may stall on its way, while the gateway acknowledges the write from the intake
// and the client writes again. The leader therefore refuses a copy that is late.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../../base/errors.ts'
import { hasCode } from '../../../../broker/cluster-log/partition-lookup.ts'
import { NO_CONFIGS } from '../../../../cluster/image.ts'
import { LogLimiter } from '../../../../flow/log-limiter.ts'
import type { Appended } from '../../../../ports/upstream.ts'
import type { StoredWrite } from '../../core/conflicts/stored-write.ts'
import { checkChanges, decide, isBlind } from '../../core/decide.ts'
import type { Table } from '../../core/entry.ts'
import { partitionOf } from '../../core/record.ts'
import { SENT_AGE_MS_MAX } from '../../ports/tables.ts'
import type { Change, TableCall, Written } from '../../ports/tables.ts'
import type { Attempt, TablesDeps } from '../context.ts'
import * as fields from '../fields.ts'
import type { TableReplica } from '../replica.ts'
import type { Invoke, TableRouter } from '../router.ts'

/** The errors that a drained write causes itself. After any other it stays in the intake. */
const OWN_FAULTS = [
  ErrorCode.INVALID_RECORD,
  ErrorCode.MESSAGE_TOO_LARGE,
  ErrorCode.OPERATION_NOT_ATTEMPTED,
  ErrorCode.POLICY_VIOLATION,
]

interface OnceRequest {
  readonly change: fields.WireChange
  readonly producerId: number
  /** -1 unless the write comes from the intake. */
  readonly acceptedMs: number
  /** -1 unless the call has a `sentMs`. Older brokers ignore it. */
  readonly sentMs: number
}

/** Writes that may be repeated. */
export class OnceWrites {
  readonly #write: Invoke<OnceRequest, Appended>

  readonly #deps: TablesDeps
  readonly #warnings = new LogLimiter({ linesMax: Infinity })

  constructor(deps: TablesDeps, router: TableRouter) {
    this.#deps = deps
    this.#write = router.define<OnceRequest, Appended>({
      method: ['WriteTableOnce', 140, 'forward'],
      kind: 'idempotent write',
      request: [
        ['change', 'struct', { fields: fields.CHANGE }],
        ['producerId', 'int64'],
        ['acceptedMs', 'int64'],
        ['sentMs', 'int64', { tag: 0, default: -1 }],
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
      const appended = await this.#send(table, {}, { ...write, change })
      if (!appended.isDuplicate && appended.endOffset > appended.baseOffset)
        this.#warn(table, write)
      return appended
    } catch (error) {
      if (hasCode(error, ErrorCode.OPERATION_NOT_ATTEMPTED) && this.#mayWarn(table)) {
        const fields = { table: table.name }
        this.#deps.ports.telemetry.log('warn', 'a put waits in the intake for a merge', fields)
      }
      if (!(error instanceof KafkaError) || hasCode(error, ...OWN_FAULTS)) throw error
      throw new OperatingError('retry', error.message, error)
    }
  }

  /** Reports a put that has won although the table may have forgotten a later delete. */
  #warn(table: Table, { change, acceptedMs }: StoredWrite): void {
    if (table.conflicts !== 'last-write-wins' || change.kind !== 'put') return
    const { member, settings, ports } = this.#deps
    const configs = member.image().topicById(table.id)?.configs ?? NO_CONFIGS
    const ageMs = ports.clock.wallMs() - acceptedMs
    if (ageMs <= Math.max(settings.topic(configs).deleteRetentionMs, table.historyMs)) return
    if (!this.#mayWarn(table)) return
    ports.telemetry.log('warn', 'old puts from the intake may revive deleted keys', {
      table: table.name,
      ageMs,
      advice: 'keep delete.retention.ms above the longest outage of a store',
    })
  }

  #mayWarn(table: Table): boolean {
    return this.#warnings.admits(this.#deps.ports.clock.monotonicMs(), table.id)
  }

  #send(table: Table, call: Partial<TableCall>, write: StoredWrite): Promise<Appended> {
    const to = { table, partition: partitionOf(write.change.key, table.partitions) }
    const { sentMs = -1 } = call
    return this.#write(to, { ...write, sentMs, change: fields.packChange(write.change) }, call)
  }
}

function checkAge(ageMs: number): void {
  if (Math.abs(ageMs) <= SENT_AGE_MS_MAX) return
  const text = `The write was sent ${ageMs} ms before the leader's time: send it again`
  throw new KafkaError(ErrorCode.INVALID_TIMESTAMP, text)
}

function writeHere(held: TableReplica, request: OnceRequest, attempt: Attempt): Promise<Appended> {
  const change = fields.unpackChange(request.change)
  const acceptedMs = request.acceptedMs < 0 ? undefined : request.acceptedMs
  const sentMs = request.sentMs < 0 ? undefined : request.sentMs
  const options = { producerId: request.producerId, producerEpoch: 0, baseSequence: 0 }
  const batch = { ...options, lastOffsetDelta: 0, transactional: false, maxTimestamp: -1 }
  return held.writeQueue.submit<Appended>(
    {
      keys: [change.key],
      isBlind: acceptedMs === undefined && isBlind([change], held.table),
      bytes: fields.bytesOf([request.change]),
      batch: { options, isFromIntake: acceptedMs !== undefined },
      decide(situation) {
        const original = held.replica.log.state.producers.check(batch, false)
        if (original.duplicate) {
          const { baseOffset, endOffset } = original
          return { rows: [], result: { baseOffset, endOffset, isDuplicate: true } }
        }
        if (sentMs !== undefined) checkAge(situation.nowMs - sentMs)
        const { rows } = decide([change], { ...situation, acceptedMs, sentMs })
        const { revision: baseOffset } = situation
        const endOffset = baseOffset + rows.length
        return { rows, result: { baseOffset, endOffset, isDuplicate: false } }
      },
    },
    attempt,
  )
}
