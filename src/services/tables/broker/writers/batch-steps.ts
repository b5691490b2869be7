// The two things that a batch across partitions asks of a partition's leader. Both go through its
// write queue, so they are ordered with all other writes and wait for the locks of other
// transactions.
import { PRODUCE_VERSION } from '../../../../broker/append/admission.ts'
import { buildBatch } from '../../../../record/builder.ts'
import type { Field } from '../../../../wire/schema.ts'
import type { Session } from '../../../transactions/broker/methods.ts'
import { decide } from '../../core/decide.ts'
import type { Table } from '../../core/entry.ts'
import { ABSENT, type Change, type Written } from '../../ports/tables.ts'
import { openLeader } from '../barrier.ts'
import type { Attempt, TablesDeps } from '../context.ts'
import * as fields from '../fields.ts'
import type { TableReplica } from '../replica.ts'
import type { Invoke, TableRouter } from '../router.ts'

/** The changes of a batch in one partition. */
export interface Part {
  readonly table: Table
  readonly partition: number
  readonly changes: readonly Change[]
}

/** The outcome of checks. */
export interface Verdict extends Written {
  /** The revision of each key's last record, which may be a deletion. */
  readonly versions: readonly number[]
}

interface Changes {
  readonly changes: readonly fields.WireChange[]
}

const CHANGES: Field = ['changes', '[]struct', { fields: fields.CHANGE }]
const SIZES = {
  request: ({ changes }: Changes): number => fields.bytesOf(changes),
  response: fields.writtenBytes,
}

/** Sends the steps of batches to leaders, and serves them. */
export class BatchSteps {
  readonly #deps: TablesDeps
  readonly #lock: Invoke<Changes & Session, Written>
  readonly #check: Invoke<Changes & { readonly waitMs: number }, Verdict>

  constructor(deps: TablesDeps, router: TableRouter) {
    this.#deps = deps
    this.#lock = router.define<Changes & Session, Written>({
      method: ['LockTableKeys', 142, 'forward'],
      kind: 'write',
      request: [
        CHANGES,
        ['transactionalId', 'string'],
        ['producerId', 'int64'],
        ['producerEpoch', 'int16'],
      ],
      response: fields.WRITTEN,
      sizes: SIZES,
      run: (replica, request, attempt) => this.#lockHere(replica, request, attempt),
    })
    this.#check = router.define<Changes & { readonly waitMs: number }, Verdict>({
      method: ['CheckTableKeys', 143, 'forward'],
      kind: 'query',
      request: [CHANGES, ['waitMs', 'float64']],
      response: [...fields.WRITTEN, ['versions', '[]int64']],
      sizes: SIZES,
      run: (replica, request, attempt) => {
        const deadlineMs = deps.ports.clock.monotonicMs() + request.waitMs
        const timed = request.waitMs < 0 ? attempt : { ...attempt, deadlineMs, isLast: true }
        return checkHere(replica, request, timed)
      },
    })
  }

  /** Decides the changes, and appends their rows in the session's transaction. */
  lock(part: Part, session: Session): Promise<Written> {
    return this.#lock(part, { ...session, changes: part.changes.map(fields.packChange) }, {})
  }

  /** Evaluates only the conditions of the changes. Throws `retry` if a key stays locked. */
  check(part: Part, waitMs = -1): Promise<Verdict> {
    const changes = part.changes.map(({ key, ifRevision }) =>
      fields.packChange({ kind: 'check', key, ifRevision }),
    )
    return this.#check(part, { changes, waitMs }, {})
  }

  async #lockHere(
    { writeQueue, replica }: TableReplica,
    request: Changes & Session,
    attempt: Attempt,
  ): Promise<Written> {
    const { transactions, ports } = this.#deps
    const { transactionalId: id, producerId, producerEpoch } = request
    const changes = request.changes.map(fields.unpackChange)
    const options = { producerId, producerEpoch, baseSequence: 0, transactional: true }
    const empty = buildBatch([], { ...options, lastOffsetDelta: 0 }, ports)
    await transactions.prepare(openLeader(replica), empty, id, PRODUCE_VERSION)
    return writeQueue.submit(
      {
        keys: changes.map(({ key }) => key),
        isBlind: false,
        bytes: fields.bytesOf(request.changes),
        decide: (situation) => decide(changes, situation),
        batch: { options, transactionalId: id },
      },
      attempt,
    )
  }
}

function checkHere(
  { writeQueue }: TableReplica,
  request: Changes,
  attempt: Attempt,
): Promise<Verdict> {
  const changes = request.changes.map(fields.unpackChange)
  return writeQueue.submit(
    {
      keys: changes.map(({ key }) => key),
      isBlind: false,
      bytes: fields.bytesOf(request.changes),
      decide(situation) {
        const versions = situation.lastRows.map((row) => row?.revision ?? ABSENT)
        return { rows: [], result: { ...decide(changes, situation).result, versions } }
      },
    },
    attempt,
  )
}
