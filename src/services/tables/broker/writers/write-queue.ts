// The leader's writes to one partition. The queue decides them in groups and in arrival order:
//
//   one read of the index ▶ the log beyond the index ▶ decide ▶ one batch ▶ one commit
//
// A decision sees the whole log, with records of Kafka producers and appends that have timed out.
// The last look at the log and the append happen in one turn, and the next group does not wait for
// the commit. A result is sent once everything that it has seen is committed. If its group has
// appended nothing, a quorum confirms the leader instead.
//
// An expired row gets its tombstone before any decision relies on its absence. No clock can then
// bring it back. A write to a key of an open transaction waits for the marker.
import { assert } from '../../../../base/assert.ts'
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../../../base/errors.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { MiB } from '../../../../base/units.ts'
import type { Origin } from '../../../../broker/append/admission.ts'
import { hasCode } from '../../../../broker/cluster-log/partition-lookup.ts'
import type { Cancel } from '../../../../ports/clock.ts'
import { buildBatch, type BatchOptions } from '../../../../record/builder.ts'
import { HEADER_BYTES } from '../../../../record/header.ts'
import type { Partition } from '../../../../replication/partition.ts'
import type { Replica } from '../../../../replication/replica.ts'
import { expiryTombstoneOf, type Decision, type Situation } from '../../core/decide.ts'
import type { Table } from '../../core/entry.ts'
import { checkSituation } from '../../core/invariants.ts'
import { expiryOf, keyId, recordOf, type NewRow } from '../../core/record.ts'
import { RECORD_OVERHEAD_BYTES, roomOf, sizeOf } from '../../core/sizes.ts'
import type { Row } from '../../ports/table-index.ts'
import type { Applier, ApplierDeps } from '../applier.ts'
import { notLeading, openLeader, type Barrier } from '../barrier.ts'
import { isExpected, timeUp, type Attempt } from '../context.ts'
import { KeyStates } from './key-states.ts'

/** Limits on the unanswered writes of one partition. */
export const WRITES_MAX = 4096
const WRITE_BYTES_MAX = 32 * MiB
/** A group reads at most this many keys, or those of its first write. */
const GROUP_KEYS_MAX = 1000
/** Writes wait while the index lacks more offsets than this, because reads wait for it too. */
export const LAG_MAX = 20_000
/** The time limit of a commit. */
const COMMIT_MS = 10_000

/** An atomic write to one partition. */
export interface Proposal<T> {
  /** `Situation.rows` has one item for each. */
  readonly keys: readonly Uint8Array[]
  /** Whether `decide` ignores the rows. The write queue then need not read them. */
  readonly isBlind: boolean
  /** The memory that the proposal holds. */
  readonly bytes: number
  /** The number of writes that it joins, for the metrics. Defaults to 1. */
  readonly count?: number
  /** Pure, and may run more than once. A thrown KafkaError is a result, like a failed condition. */
  decide(situation: Situation): Decision<T>
  /** Gives the rows a batch of their own, such as that of a transaction. */
  readonly batch?: Origin & { readonly options: BatchOptions }
}

/** The parts of a replica that its write queue uses. */
export interface WriteQueueParts {
  readonly replica: Replica
  readonly applier: Applier
  readonly barrier: Barrier
  readonly table: Table
}

interface Write {
  readonly proposal: Proposal<unknown>
  readonly attempt: Attempt
  resolve(result: unknown): void
  reject(error: unknown): void
}

/** The decided writes of one batch. */
interface Group {
  readonly rows: NewRow[]
  readonly outcomes: { readonly write: Write; readonly hasRows: boolean; answer(): void }[]
  bytes: number
}

/** Orders and decides the writes of one replica while it leads. */
export class WriteQueue {
  readonly #deps: ApplierDeps
  readonly #parts: WriteQueueParts
  #queue: Write[] = []
  #count = 0
  #bytes = 0
  #isRunning = false

  constructor(deps: ApplierDeps, parts: WriteQueueParts) {
    this.#deps = deps
    this.#parts = parts
  }

  /** Resolves once the decision is committed. Only after `fenced` may it have had an effect. */
  submit<T>(proposal: Proposal<T>, attempt: Attempt): Promise<T> {
    if (this.#count >= WRITES_MAX || this.#bytes >= WRITE_BYTES_MAX) {
      this.#deps.metrics.refused.value++
      const text = `Too many writes wait for a partition of ${this.#parts.table.name}: retry later`
      return Promise.reject(new OperatingError('full', text))
    }
    this.#count++
    this.#bytes += proposal.bytes
    return new Promise<T>((resolve, reject) => {
      this.#enqueue({ proposal, attempt, resolve, reject })
    }).finally(() => {
      this.#count--
      this.#bytes -= proposal.bytes
    })
  }

  #enqueue(write: Write): void {
    this.#queue.push(write)
    if (this.#isRunning) return
    this.#isRunning = true
    this.#deps.supervisor.watch('write to a table', this.#run())
  }

  async #run(): Promise<void> {
    await nextTurn(this.#deps.ports.clock)
    while (this.#queue.length > 0) {
      const writes = this.#take()
      await this.#serve(writes).catch((error: unknown) => this.#fail(writes, error))
    }
    this.#isRunning = false
  }

  /** Rejects a group, or serves its writes one by one if their rows are too large together. */
  async #fail(writes: readonly Write[], error: unknown): Promise<void> {
    const isShared = writes.length > 1 && hasCode(error, ErrorCode.MESSAGE_TOO_LARGE)
    for (const write of writes) {
      if (isShared) await this.#serve([write]).catch((own: unknown) => this.#fail([write], own))
      else write.reject(error)
    }
    if (!isExpected(error)) this.#deps.supervisor.halt(asError(error))
  }

  /** Removes the next group from the queue. */
  #take(): Write[] {
    let count = 0
    let keys = 0
    for (const { proposal } of this.#queue) {
      keys += proposal.keys.length
      const locks = proposal.batch?.options.transactional === true
      if (count > 0 && keys > GROUP_KEYS_MAX) break
      count++
      // Later writes must find these rows as locks.
      if (locks) break
    }
    return this.#queue.splice(0, count)
  }

  /** Throws only before it has decided any write. */
  async #serve(writes: readonly Write[]): Promise<void> {
    const { replica, applier } = this.#parts
    await replica.leader?.pending
    const leader = openLeader(replica)
    const needsIndex = writes.some(({ proposal }) => !proposal.isBlind) || this.#hasLocks(leader)
    const end = leader.offsets.highWatermark - LAG_MAX
    // A build delays only the writes that need the index.
    const isBehind = applier.offset < end || !applier.isSound
    if (isBehind && (needsIndex || applier.progress === 1)) {
      this.#defer(writes, end, 'The index is catching up with the log')
      return
    }
    const keys = needsIndex ? writes.flatMap(({ proposal }) => proposal.keys) : []
    const states = new KeyStates(this.#parts, this.#deps.ports.compression, keys)
    if (needsIndex) await states.readIndex()
    for (;;) {
      if (openLeader(replica) !== leader) throw notLeading()
      const wait = leader.pending ?? this.#relief() ?? states.readLog()
      if (wait === null) break
      await wait
    }
    if (!needsIndex && this.#hasLocks(leader)) this.#queue.unshift(...writes)
    else for (let rest = writes; rest.length > 0;) rest = this.#decide(leader, rest, states)
  }

  /** Whether the log has an open transaction. */
  #hasLocks({ log }: Partition): boolean {
    return log.state.producers.parts.open.count > 0
  }

  #relief(): Promise<void> | null {
    const { store } = this.#parts.replica.host
    if (!store.pressed) return null
    const { log, ports } = this.#deps
    const untilMs = ports.clock.monotonicMs() + COMMIT_MS
    const subscribe = (wake: () => void): Cancel => {
      store.onRelief(wake)
      return () => undefined
    }
    return log.waits.until(untilMs, undefined, subscribe).then(() => {
      log.waits.check(undefined)
      if (ports.clock.monotonicMs() < untilMs) return
      throw new OperatingError('full', 'The broker is overloaded with writes: retry later')
    })
  }

  /** Queues the writes again once the index has reached `end`. */
  #defer(writes: readonly Write[], end: number, why: string): void {
    const { applier } = this.#parts
    for (const write of writes) {
      const { attempt } = write
      const isLate = this.#deps.ports.clock.monotonicMs() >= attempt.deadlineMs
      void Promise.resolve(!isLate && applier.reach(end, attempt.deadlineMs)).then((isReached) => {
        if (isReached) this.#enqueue(write)
        else write.reject(timeUp(attempt, `${why}: retry later`))
      })
    }
  }

  /** Appends one batch. Returns the writes that can be decided next, on the same states. */
  #decide(leader: Partition, writes: readonly Write[], states: KeyStates): readonly Write[] {
    const { table } = this.#parts
    const nowMs = this.#deps.ports.clock.wallMs()
    const base = leader.offsets.logEnd
    const group: Group = { rows: [], outcomes: [], bytes: HEADER_BYTES }
    const room = roomOf(leader.rules.maxBytes, leader.rules.compression)
    const add = (rows: readonly NewRow[]): boolean => {
      const bytes = rows.reduce((sum, row) => sum + sizeOf(row), group.bytes)
      const isFirst = group.rows.length + group.outcomes.length === 0
      if (!isFirst && bytes > room) return false
      group.bytes = bytes
      for (const row of rows) states.set(row, base + group.rows.push(row) - 1)
      return true
    }
    let own: Proposal<unknown>['batch']
    let taken = 0
    for (const write of writes) {
      const { proposal } = write
      const ids = states.isEmpty ? [] : proposal.keys.map(keyId)
      if (ids.some((id) => states.isLocked(id))) {
        this.#defer([write], states.from + 1, 'An open transaction has locked a key')
        taken++
        continue
      }
      const expired = ids.flatMap((id) => expiredRow(states.row(id), table, nowMs) ?? [])
      if (!expired.every((row) => add([expiryTombstoneOf(row, table, nowMs)]))) break
      this.#deps.metrics.expired.value += expired.length
      // The refusal of its batch must not reach other writes, even those without rows.
      if (proposal.batch !== undefined && group.rows.length + group.outcomes.length > 0) break
      const rows = ids.map((id) => states.row(id))
      const revision = base + group.rows.length
      const lastRows = ids.map((id) => states.lastRow(id))
      const bytesMax = leader.rules.maxBytes - HEADER_BYTES - RECORD_OVERHEAD_BYTES
      const outcome = outcomeOf(write, { table, rows, lastRows, revision, nowMs, bytesMax })
      if (!add(outcome.rows)) break
      group.outcomes.push({ write, hasRows: outcome.rows.length > 0, answer: outcome.answer })
      own = proposal.batch
      taken++
      if (own !== undefined) break
    }
    // A fenced table still takes a write from the intake, and so the expiry that precedes it.
    if (group.outcomes.length === 0 && writes[taken]?.proposal.batch?.isFromIntake === true)
      own = { options: {}, isFromIntake: true }
    const refusal = group.rows.length === 0 ? null : this.#append(leader, group, own)
    const rest = writes.slice(taken)
    if (refusal === null) this.#commit(leader, group)
    else for (const { write } of group.outcomes) write.reject(refusal)
    if (refusal === null && !this.#parts.replica.host.store.pressed) return rest
    // Without its tombstones the rest would be decided in the same way for ever.
    if (refusal !== null && taken === 0) for (const write of rest) write.reject(refusal)
    else this.#queue.unshift(...rest)
    return []
  }

  /** Returns the error if the leader has refused the batch. */
  #append(
    leader: Partition,
    { rows, outcomes }: Group,
    own: Proposal<unknown>['batch'],
  ): Error | null {
    const { logEnd } = leader.offsets
    const batch = buildBatch(rows.map(recordOf), own?.options ?? {}, this.#deps.ports)
    // A key must expire even if max.message.bytes has become too small for its tombstone.
    const isExempt = outcomes.length === 0 && batch.length > leader.rules.maxBytes
    const outcome = isExempt
      ? leader.appendOwn(batch)
      : this.#deps.partitions.admission.appendJudged(leader, batch, own)
    const { code, message, baseOffset, isDuplicate } = outcome
    if (code !== 0) return new KafkaError(code, message ?? `Cannot write: ${errorName(code)}`)
    if (isDuplicate) return new OperatingError('fenced', 'An earlier attempt has written the rows')
    assert(baseOffset === logEnd, 'Rows get the revisions that were decided')
    return null
  }

  #commit(leader: Partition, { rows, outcomes }: Group): void {
    if (outcomes.length === 0) return
    for (const { write } of outcomes) this.#deps.metrics.writes.value += write.proposal.count ?? 1
    const finish = (isSure: boolean): void => {
      const error = isSure ? null : notLeading()
      const unknown = isSure ? null : new OperatingError('fenced', UNKNOWN)
      for (const outcome of outcomes) {
        if (isSure) outcome.answer()
        else outcome.write.reject(outcome.hasRows ? unknown : error)
      }
    }
    const confirmed =
      rows.length > 0
        ? null
        : this.#parts.barrier.confirmedEnd().then(
            () => true,
            () => false,
          )
    const deadlineMs = this.#deps.ports.clock.monotonicMs() + COMMIT_MS
    leader.acknowledged(leader.offsets.logEnd, deadlineMs, (code) => {
      if (code !== ErrorCode.NONE || confirmed === null) finish(code === ErrorCode.NONE)
      else void confirmed.then((isSure) => finish(isSure && this.#parts.replica.leader === leader))
    })
  }
}

const UNKNOWN = 'The write was not confirmed and may still take effect: read the key to find out'

const expiredRow = (row: Row | null, { ttlMs }: Table, nowMs: number): Row | null =>
  row !== null && (expiryOf(row, ttlMs) ?? Infinity) <= nowMs ? row : null

/** Decides one write. A refusal is an outcome too, because it has read the keys. */
function outcomeOf(
  write: Write,
  situation: Situation,
): { readonly rows: readonly NewRow[]; readonly answer: () => void } {
  const { isBlind, keys } = write.proposal
  checkSituation(situation, isBlind ? 0 : keys.length)
  try {
    const { rows, result } = write.proposal.decide(situation)
    assert(rows.length <= keys.length, 'A decision writes at most one row for each key')
    return { rows, answer: () => write.resolve(result) }
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error
    return { rows: [], answer: () => write.reject(error) }
  }
}
