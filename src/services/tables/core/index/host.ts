// Serves the calls of all indexes of a broker, normally on a thread of its own. Calls start in
// order. Long ones and background work continue in steps, one step a turn, so gets never queue
// behind them.
//
// The indexes share one budget of memory and one of connections. The connection that was unused
// for longest closes first.
import { must } from '../../../../base/assert.ts'
import { OperatingError } from '../../../../base/errors.ts'
import { MiB } from '../../../../base/units.ts'
import type { Cancel, Clock } from '../../../../ports/clock.ts'
import type { RecordTools } from '../../../../record/section.ts'
import type { SqlFiles } from '../../ports/sql.ts'
import type { IndexSettings, Update } from '../../ports/table-index.ts'
import { offer, type Bodies, type Call, type Post, type Reply } from './messages.ts'
import type { Steps } from './rows.ts'
import { CHANGE_BYTES, Session } from './session.ts'

/** The limits of all indexes together. */
export const HOST_LIMITS = {
  /** Each connection has two file descriptors. */
  connectionsMax: 512,
  cacheBytes: 48 * MiB,
  uncommittedBytesMax: 16 * MiB,
  commitMs: 1000,
  /** How long a deleted value may stay in a WAL. */
  walMs: 60_000,
}

/** Dependencies of an IndexHost. */
export interface HostDeps extends RecordTools {
  readonly files: SqlFiles
  readonly clock: Clock
  readonly post: Post<Reply>
}

type Chore = 'commit' | 'truncateWal'

interface Slot {
  readonly session: Session
  /** Calls that have seen fewer failures were made before the caller knew of the last one. */
  failures: number
  /** The jobs without a call that the index has. */
  readonly queued: Set<Chore | 'step'>
}

/** A long call, or background work if it has no id. */
interface Job {
  readonly id: number | null
  readonly slot: Slot
  readonly steps: Iterator<void, unknown>
}

const retry = (why: string): OperatingError =>
  new OperatingError('retry', `Cannot use the index of a table: ${why}`)

const isSteps = (value: unknown): value is Steps<unknown> =>
  typeof value === 'object' && value !== null && 'next' in value

/** The indexes of one broker. An exception other than an OperatingError is a bug, and escapes. */
export class IndexHost {
  readonly #deps: HostDeps
  readonly #limits: typeof HOST_LIMITS
  readonly #slots = new Map<string, Slot>()
  /** In the order of their last use. */
  readonly #connected = new Set<Slot>()
  readonly #timers = new Map<Chore, Cancel>()
  #jobs: Job[] = []
  #replies: Reply[] = []
  #isScheduled = false
  #cacheBytes = 0
  /** The bytes applied since the last `#limitUncommitted`. */
  #appliedBytes = 0

  constructor(deps: HostDeps, limits: Partial<typeof HOST_LIMITS> = {}) {
    this.#deps = deps
    this.#limits = { ...HOST_LIMITS, ...limits }
  }

  receive(calls: readonly Call[]): void {
    for (const call of calls) {
      const slot = this.#slots.get(call.name)
      const isDone = this.#attempt(call.id, () => {
        let value: unknown
        if (slot === undefined) this.#manage(call)
        else value = this.#serve(slot, call)
        if (slot === undefined || !isSteps(value)) this.#replies.push({ id: call.id, value })
        else this.#step({ id: call.id, slot, steps: value })
      })
      if (isDone || slot === undefined || call.method !== 'apply') continue
      slot.failures = Math.max(slot.failures, call.failures + 1)
    }
    this.#flush()
  }

  #manage({ method, values }: Call): undefined {
    const { files } = this.#deps
    if (method === 'open') {
      const [name, offset] = values as [string, number]
      const session = new Session(files, this.#deps, name)
      const slot = { session, failures: 0, queued: new Set<never>() }
      this.#slots.set(name, slot)
      if (offset > 0) this.#resume(slot, offset)
    } else if (method === 'keepOnly') {
      const kept = new Set([...(values[0] as string[]), ...this.#slots.keys()])
      for (const name of files.list()) if (!kept.has(name)) files.remove(name)
    } else {
      for (const cancel of this.#timers.values()) cancel()
      for (const name of [...this.#slots.keys()]) this.#close(name)
      files.close()
    }
  }

  /** An earlier thread has confirmed `offset`, and may have died before its commit. */
  #resume(slot: Slot, offset: number): void {
    let found = -1
    this.#attempt(null, () => {
      found = this.#connect(slot).use(({ rows }) => rows.state.applied.offset)
    })
    if (found < offset)
      slot.session.condemn('The index of a table has lost updates with its thread')
  }

  #serve(slot: Slot, { name, method, values, failures }: Call): unknown {
    if (method === 'close') {
      this.#close(name)
      return undefined
    }
    if (method === 'reset') {
      this.#abort(slot, retry('it has been reset'))
      slot.session.reset()
      return undefined
    }
    const session = this.#connect(slot)
    if (method === 'configure') {
      session.change(0, (database) => database.configure(values[0] as IndexSettings))
    } else if (failures < slot.failures) {
      session.use(() => undefined)
      throw retry('an earlier update has failed')
    } else if (method === 'apply') {
      return this.#apply(slot, values[0] as Update | null)
    } else if (method === 'prune') {
      return this.#prune(slot, values[0] as number)
    } else {
      const database = session.use((open) => open)
      const read = must(database.reads[method], 'The method exists')
      const value = session.use(() => read(...(values as never[])))
      this.#startBackground(slot)
      return isSteps(value) ? this.#guard(slot, database, value) : value
    }
    this.#wrote(slot)
    this.#startBackground(slot)
    return undefined
  }

  /** Returns the new offset. A null update has not fitted into the queue. */
  #apply(slot: Slot, update: Update | null): number {
    if (update === null) throw retry('too many calls are waiting')
    if (this.#appliedBytes >= this.#limits.uncommittedBytesMax / 2) this.#limitUncommitted()
    slot.session.change(update.batches.length + 1, ({ rows }) => rows.apply(update))
    slot.session.own(update.batches)
    this.#appliedBytes += update.batches.length + CHANGE_BYTES
    this.#wrote(slot)
    return update.to.offset
  }

  /** Commits at once if the chores have not kept up. */
  #limitUncommitted(): void {
    this.#appliedBytes = 0
    let bytes = 0
    for (const { session } of this.#connected) {
      if (bytes + session.uncommittedBytes > this.#limits.uncommittedBytesMax / 2) {
        this.#attempt(null, () => session.commit())
      } else bytes += session.uncommittedBytes
    }
  }

  /** Runs the steps of a read for as long as its connection lives. */
  *#guard(slot: Slot, database: unknown, steps: Steps<unknown>): Steps<unknown> {
    for (;;) {
      if (slot.session.database !== database) throw retry('its connection has closed')
      const next = this.#connect(slot).use(() => steps.next())
      if (next.done === true) return next.value
      this.#startBackground(slot)
      yield
    }
  }

  *#prune(slot: Slot, nowMs: number): Steps<void> {
    while (this.#connect(slot).write(({ rows }) => rows.prune(nowMs))) {
      this.#wrote(slot)
      yield
    }
  }

  #startBackground(slot: Slot): void {
    if (slot.queued.has('step') || slot.session.database?.isBusy !== true) return
    slot.queued.add('step')
    this.#jobs.push({ id: null, slot, steps: this.#background(slot) })
  }

  /** After a failure, the next call of the index starts it again. */
  *#background(slot: Slot): Steps<void> {
    try {
      while (this.#connect(slot).use((database) => database.isBusy)) {
        slot.session.write((database) => database.step())
        this.#wrote(slot)
        yield
      }
    } finally {
      slot.queued.delete('step')
    }
  }

  #step(job: Job): void {
    this.#attempt(job.id, () => {
      const { done, value } = job.steps.next()
      if (done !== true) this.#jobs.push(job)
      else if (job.id !== null) this.#replies.push({ id: job.id, value })
    })
  }

  /** Sends the replies, and schedules the next step. */
  #flush(): void {
    const replies = this.#replies
    this.#replies = []
    const transfer: ArrayBuffer[] = []
    for (const { value } of replies) offer((value as Partial<Bodies> | null)?.packed, transfer)
    if (replies.length > 0) this.#deps.post(replies, transfer)
    if (this.#isScheduled || this.#jobs.length === 0) return
    this.#isScheduled = true
    this.#deps.clock.turn(() => {
      this.#isScheduled = false
      const job = this.#jobs.shift()
      if (job !== undefined) this.#step(job)
      this.#flush()
    })
  }

  /** Returns false if `work` fails, and reports that to the call `id`. */
  #attempt(id: number | null, work: () => void): boolean {
    try {
      work()
      return true
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error
      if (id !== null)
        this.#replies.push({ id, error: { kind: error.kind, message: error.message } })
      return false
    }
  }

  /** Marks an index as used, and makes room for its connection. */
  #connect(slot: Slot): Session {
    const connected = this.#connected
    const isNew = !connected.delete(slot)
    connected.add(slot)
    if (!isNew) return slot.session
    const [oldest] = connected
    if (oldest !== undefined && connected.size > this.#limits.connectionsMax) this.#release(oldest)
    // Rounding to a power of two makes changes rare.
    const bytes = this.#limits.cacheBytes / 2 ** Math.ceil(Math.log2(connected.size))
    for (const { session } of bytes === this.#cacheBytes ? [slot] : connected) {
      this.#attempt(null, () => session.limit(bytes))
    }
    this.#cacheBytes = bytes
    return slot.session
  }

  #release(slot: Slot): void {
    this.#attempt(null, () => slot.session.commit())
    slot.session.disconnect()
    this.#connected.delete(slot)
  }

  #close(name: string): void {
    const slot = must(this.#slots.get(name), 'The index is open')
    this.#abort(slot, new OperatingError('closed', 'The index of a table has closed'))
    this.#release(slot)
    this.#slots.delete(name)
  }

  #abort(slot: Slot, { kind, message }: OperatingError): void {
    for (const { id, slot: owner } of this.#jobs) {
      if (owner === slot && id !== null) this.#replies.push({ id, error: { kind, message } })
    }
    this.#jobs = this.#jobs.filter((job) => job.slot !== slot)
    slot.queued.clear()
  }

  /** Arranges the commit of a change. */
  #wrote(slot: Slot): void {
    if (slot.session.fullness >= 1) this.#queue(slot, 'commit')
    this.#later('commit')
    this.#later('truncateWal')
  }

  #later(chore: Chore): void {
    if (this.#timers.has(chore)) return
    const { commitMs, walMs } = this.#limits
    const cancel = this.#deps.clock.after(chore === 'commit' ? commitMs : walMs, () => {
      this.#timers.delete(chore)
      for (const slot of this.#connected) this.#queue(slot, chore)
      this.#flush()
    })
    this.#timers.set(chore, cancel)
  }

  /** Each chore takes a turn of its own, so a call waits for one index at most. */
  #queue(slot: Slot, chore: Chore): void {
    if (slot.queued.has(chore)) return
    slot.queued.add(chore)
    const next = (): IteratorResult<void> => {
      slot.queued.delete(chore)
      if (!this.#attempt(null, () => slot.session[chore]())) this.#later(chore)
      return { done: true, value: undefined }
    }
    this.#jobs.push({ id: null, slot, steps: { next } })
  }
}
