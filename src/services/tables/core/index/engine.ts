// Implements the TableEngine port by sending calls to an IndexHost. The calls of one turn travel as
// one message. If the host's thread dies, its calls fail with `retry`, and the next call starts
// another. An index that has lost confirmed updates then reports `corrupt`.
import { assert } from '../../../../base/assert.ts'
import { OperatingError } from '../../../../base/errors.ts'
import { KiB, MiB } from '../../../../base/units.ts'
import type { Clock } from '../../../../ports/clock.ts'
import type { IndexSettings, TableEngine, TableIndex } from '../../ports/table-index.ts'
import { decodeBody } from './body.ts'
import { offer, pack, unpack, type Bodies, type Call, type Post, type Reply } from './messages.ts'

/** The limit of the calls that wait or run. Beyond it, calls fail with `retry`. */
const QUEUED_BYTES_MAX = 64 * MiB
/** A call counts this much besides its bytes, which also limits the number of calls. */
const CALL_BYTES = 2 * KiB
/** The pause between the death of a host and the start of the next. */
const RESTART_MS = 1000

/** The way to a running host. */
export interface HostConnection {
  readonly post: Post<Call>
  close(): Promise<unknown>
}

/** Starts a host. It calls `onDeath` at most once, and `onReplies` never after that. */
export type StartHost = (
  onReplies: (replies: readonly Reply[]) => void,
  onDeath: (cause: unknown) => void,
) => HostConnection

/** What a new host must know of an open index. */
interface Opened {
  readonly name: string
  settings: IndexSettings | null
  /** The highest offset that the host has confirmed. */
  offset: number
  failures: number
}

interface Waiting {
  readonly call: Call
  readonly opened: Opened | null
  readonly bytes: number
  resolve(value: never): void
  reject(error: Error): void
}

const closed = (): OperatingError => new OperatingError('closed', 'The index of a table has closed')
/** A view would be cloned with its whole buffer, and later than its owner allows. */
const copy = (bytes: Uint8Array | null): Uint8Array | null => bytes && new Uint8Array(bytes)

/** The main thread's side. No host starts before the first call. */
export class IndexEngine implements TableEngine {
  readonly #clock: Clock
  readonly #start: StartHost
  readonly #opened = new Map<string, Opened>()
  readonly #waiting = new Map<number, Waiting>()
  #connection: HostConnection | null = null
  #calls: Call[] = []
  #transfer: ArrayBuffer[] = []
  #queuedBytes = 0
  #nextId = 0
  #startMs = -Infinity
  #closing: Promise<void> | null = null

  constructor(clock: Clock, start: StartHost) {
    this.#clock = clock
    this.#start = start
  }

  async open(name: string): Promise<TableIndex> {
    assert(/^[\w.-]+$/.test(name), 'The name of an index is a file name')
    assert(!this.#opened.has(name), 'An index is opened once')
    const opened: Opened = { name, settings: null, offset: 0, failures: 0 }
    const opening = this.#send(null, 'open', [name, 0])
    this.#opened.set(name, opened)
    await opening.catch((error: unknown) => {
      this.#opened.delete(name)
      throw error
    })
    return this.#index(opened)
  }

  keepOnly(names: readonly string[]): Promise<void> {
    return this.#send(null, 'keepOnly', [[...names]])
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#close())
  }

  /** A failure leaves the files as a crash would. */
  async #close(): Promise<void> {
    if (this.#connection === null) return
    await this.#send(null, 'close', []).catch(() => undefined)
    await this.#connection?.close()
  }

  #index(opened: Opened): TableIndex {
    const read = <Value>(method: string, values: unknown[], bytes = 0): Promise<Value> =>
      this.#queuedBytes < QUEUED_BYTES_MAX
        ? this.#send(opened, method, values, bytes)
        : Promise.reject(new OperatingError('retry', 'Cannot read a table: too many calls wait'))
    const configure = (settings: IndexSettings): Promise<void> =>
      this.#send(opened, 'configure', [(opened.settings = settings)])
    return {
      status: () => read('status', []),
      configure,
      apply: ({ batches, from, to }) => {
        // The host must hear of a rejected update, because the calls behind it fail too.
        if (this.#queuedBytes >= QUEUED_BYTES_MAX) return this.#send(opened, 'apply', [null])
        const update = { batches: copy(batches), from, to: { offset: to.offset, epoch: to.epoch } }
        const applying = this.#send<undefined>(opened, 'apply', [update], batches.length)
        if (this.#calls.length > 0) offer(update.batches, this.#transfer)
        return applying
      },
      get: async (keys) => {
        const request = pack(keys)
        const { packed, locks } = await read<Bodies>('get', [request], request.length)
        const copies = unpack(request) as Uint8Array[]
        return unpack(packed).map((body, at) => ({
          row: body && decodeBody(copies[at] as Uint8Array, body),
          lockedBy: locks[at] ?? -1,
        }))
      },
      history: (key, span, limits) => read('history', [copy(key), span, limits]),
      scan: ({ from, to }, limits) => read('scan', [{ from: copy(from), to: copy(to) }, limits]),
      search: ({ range: { from, to }, after, ...rest }) => {
        const place = after && { term: copy(after.term), key: copy(after.key) }
        return read('search', [
          { ...rest, range: { from: copy(from), to: copy(to) }, after: place },
        ])
      },
      inspect: (step) => read('inspect', [step]),
      count: (...values) => read('count', values),
      expired: (...values) => read('expired', values),
      prune: (...values) => read('prune', values),
      reset: async () => {
        await Promise.all([
          this.#send(opened, 'reset', []),
          opened.settings && configure(opened.settings),
        ])
      },
      close: async () => {
        if (this.#opened.get(opened.name) !== opened) return
        const closing = this.#connection && this.#send(opened, 'close', [])
        this.#opened.delete(opened.name)
        await closing?.catch(() => undefined)
      },
    }
  }

  #send<Value>(opened: Opened | null, method: string, values: unknown[], size = 0): Promise<Value> {
    const isClosed = opened !== null && this.#opened.get(opened.name) !== opened
    if (isClosed || this.#closing !== null) return Promise.reject(closed())
    if (this.#connection === null && this.#clock.monotonicMs() < this.#startMs) {
      return Promise.reject(new OperatingError('retry', 'The thread of the tables is restarting'))
    }
    if (this.#connection === null) this.#connect()
    const call = this.#enqueue(opened, method, values)
    const bytes = CALL_BYTES + size
    this.#queuedBytes += bytes
    return new Promise((resolve, reject) => {
      this.#waiting.set(call.id, { call, opened, bytes, resolve, reject })
    })
  }

  #enqueue(opened: Opened | null, method: string, values: unknown[]): Call {
    const { name = '', failures = 0 } = opened ?? {}
    const call = { id: this.#nextId++, name, method, values, failures }
    if (this.#calls.push(call) > 1) return call
    this.#clock.turn(() => {
      const [calls, transfer] = [this.#calls, this.#transfer]
      this.#calls = []
      this.#transfer = []
      if (calls.length > 0) this.#connection?.post(calls, transfer)
    })
    return call
  }

  #connect(): void {
    this.#connection = this.#start(
      (replies) => replies.forEach((reply) => this.#settle(reply)),
      (cause) => {
        this.#connection = null
        this.#startMs = this.#clock.monotonicMs() + RESTART_MS
        this.#calls = []
        this.#transfer = []
        const message = `The thread of the tables has failed: ${String(cause)}`
        for (const id of this.#waiting.keys())
          this.#settle({ id, error: { kind: 'retry', message } })
      },
    )
    for (const opened of this.#opened.values()) {
      this.#enqueue(null, 'open', [opened.name, opened.offset])
      if (opened.settings !== null) this.#enqueue(opened, 'configure', [opened.settings])
    }
  }

  #settle({ id, value, error }: Reply): void {
    const waiting = this.#waiting.get(id)
    if (waiting === undefined) return
    this.#waiting.delete(id)
    this.#queuedBytes -= waiting.bytes
    const { call, opened } = waiting
    if (opened !== null && call.method === 'reset') opened.offset = 0
    if (opened !== null && call.method === 'apply') {
      if (error !== undefined) opened.failures = Math.max(opened.failures, call.failures + 1)
      else opened.offset = Math.max(opened.offset, value as number)
    }
    if (error !== undefined) waiting.reject(new OperatingError(error.kind, error.message))
    else waiting.resolve((call.method === 'apply' ? undefined : value) as never)
  }
}
