// Appends to one stream with optimistic concurrency. A caller supplies a function from the state to
// new entries. The log accepts a batch only if no other gateway appended since that state;
// otherwise the writer refreshes and calls the function again.
//
// Writes that arrive while a batch is in flight share the next batch. A write is rejected only
// against a freshly read state.
import type { GatewayDeps } from '../../deps.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { buildBatch, type NewRecord } from '../../../src/record/builder.ts'
import { recordsOf, type BatchNote, type Entry, type NewEntry } from './entries.ts'
import { Follower, PARTITION, sequenceAfter, type StreamTopic } from './follower.ts'
import { isTopicMissing, isOvertaken, isOutcomeUnknown } from './failures.ts'
import { apply, EMPTY_STATE, summaryOf, type StreamState } from './state.ts'

/** Returns the entries to append, or none. It may be called again with a newer state. */
export type Decide = (state: StreamState) => readonly NewEntry[]

interface PendingWrite {
  readonly decide: Decide
  readonly done: (state: StreamState) => void
  readonly fail: (error: unknown) => void
}

/** A batch that is ready to send, with the result of each write in it. */
interface Draft {
  readonly from: StreamState
  readonly records: readonly NewRecord[]
  readonly state: StreamState
  /** The state after each write. */
  readonly ends: readonly (readonly [PendingWrite, StreamState])[]
  /** Whether a write produced no entries. That result needs a fresh state. */
  readonly hasRefusal: boolean
}

/** Maximum bytes of a shared batch. A larger request gets its own batch. */
const BATCH_BYTES = 1024 * 1024
/** Maximum overhead of a record and of an entry. */
const RECORD_BYTES = 16
const ENTRY_BYTES = 64
/** Requests that may wait for one stream. */
const PENDING_MAX = 10_000
/** Maximum attempts after conflicts with other gateways. */
const ATTEMPTS_MAX = 100
/** Maximum wait for a conflicting batch to become readable. */
const CONFLICT_WAIT_MS = 5_000
/** Maximum sends of a batch whose outcome is unknown. The log deduplicates them. */
const SENDS_MAX = 3
/**
 * Maximum age of a state before a write refreshes it. It must be below the log's producer expiry,
 * because the producer state is what rejects a stale batch.
 */
const STATE_AGE_MS_MAX = 10_000
/** A summary is due after this many record bytes, and this multiple of its own size. */
const SUMMARY_BYTES = 1024 * 1024
const SUMMARY_SHARE = 16

const bytesOf = ({ messages }: NewEntry): number =>
  messages.reduce((sum, message) => sum + message.length + RECORD_BYTES, ENTRY_BYTES)

/** Reads and writes one stream. */
export class StreamLog {
  readonly follower: Follower
  readonly #deps: GatewayDeps
  /** A random id. With the draft number it forms the nonce of a batch. */
  readonly #writerId: string
  #drafts = 0
  readonly #pending: PendingWrite[] = []
  #running = false
  /** Number of writes in the batch in flight. */
  #inFlight = 0
  /** Nonce of the batch in flight, and the offset at which the follower saw it. */
  #sentNonce = ''
  #landedAt = -1
  #summaryBytes = 0

  /** `state` must belong to the same topic and may be stale. */
  constructor(deps: GatewayDeps, topic: StreamTopic, state: StreamState = EMPTY_STATE) {
    this.#deps = deps
    this.#writerId = deps.crypto.uuid()
    this.follower = new Follower(deps, topic, state, ({ nonce }, offset) => {
      if (nonce === this.#sentNonce) this.#landedAt = offset
    })
  }

  /** Appends the entries from `decide`. Resolves with the state directly after them. */
  write(decide: Decide): Promise<StreamState> {
    if (this.#pending.length >= PENDING_MAX) {
      const text = 'Too many requests wait for this stream: send it again later'
      return Promise.reject(new OperatingError('retry', text))
    }
    return new Promise((done, fail) => {
      this.#pending.push({ decide, done, fail })
      if (!this.#running) void this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#running = true
    while (this.#pending.length > 0) {
      try {
        const { clock } = this.#deps
        const isStale = clock.monotonicMs() - this.follower.checkedMs > STATE_AGE_MS_MAX
        if (isStale || this.follower.isHeld) await this.follower.settle()
        await this.#writeBatch()
      } catch (error) {
        // Fail only the writes in flight. If the stream could not be read, fail all of them.
        const count = this.#inFlight === 0 ? this.#pending.length : this.#inFlight
        this.#inFlight = 0
        for (const write of this.#pending.splice(0, count)) write.fail(error)
      }
    }
    this.#running = false
  }

  /** Completes the oldest pending writes with one batch. */
  async #writeBatch(): Promise<void> {
    let isFresh = false
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const note = {
        nonce: `${this.#writerId}.${String(++this.#drafts)}`,
        summary: this.follower.state.summary,
      }
      const draft = this.#draft(note)
      if (draft.hasRefusal && !isFresh) {
        await this.follower.settle()
        isFresh = true
        continue
      }
      this.#inFlight = draft.ends.length
      const shift = draft.records.length === 0 ? 0 : await this.#append(draft, note.nonce)
      this.#inFlight = 0
      if (shift === null) {
        await this.follower.settle()
        isFresh = true
        continue
      }
      if (shift === 0) this.follower.adopt(draft.state)
      this.#pending.splice(0, draft.ends.length)
      for (const [write, state] of draft.ends) {
        write.done(shift === 0 ? state : { ...state, tail: state.tail + shift })
      }
      if (shift !== 0) await this.follower.settle()
      return
    }
    throw new OperatingError('retry', 'Too many concurrent writers on this stream: retry later')
  }

  /** Decides the pending writes in order until the batch is full. */
  #draft(batch: BatchNote): Draft {
    const from = this.follower.state
    const nowMs = this.#deps.clock.wallMs()
    const records: NewRecord[] = []
    const ends: [PendingWrite, StreamState][] = []
    let state = from
    let hasRefusal = false
    let bytes = 0
    const add = (entry: NewEntry): void => {
      const entryRecords = recordsOf(entry, nowMs, records.length === 0 ? batch : null)
      const size = bytesOf(entry)
      const offset = state.next
      const end = offset + entryRecords.length
      const placed: Entry = { ...entry, offset, end, timestampMs: nowMs, bytes: size }
      // A spread could exceed the argument limit.
      for (const record of entryRecords) records.push(record)
      bytes += size
      state = apply(state, placed)
    }
    if (state.bytes > Math.max(SUMMARY_BYTES, SUMMARY_SHARE * this.#summaryBytes)) {
      const note = { is: 'summary', of: summaryOf(state) } as const
      this.#summaryBytes = JSON.stringify(note).length
      add({ note, messages: [] })
    }
    for (const write of this.#pending) {
      const entries = write.decide(state)
      const size = entries.reduce((sum, entry) => sum + bytesOf(entry), 0)
      // An oversized write gets its own batch, so it cannot fail the others.
      if (ends.length > 0 && bytes + size > BATCH_BYTES) break
      if (entries.length === 0) hasRefusal = true
      for (const entry of entries) add(entry)
      ends.push([write, state])
    }
    const sequence = sequenceAfter(from.sequence, records.length)
    return { from, records, state: { ...state, sequence }, ends, hasRefusal }
  }

  /**
   * Sends a draft. Returns the number of offsets that Kafka clients inserted before it, or null if
   * another gateway appended first.
   */
  async #append({ from, records }: Draft, nonce: string): Promise<number | null> {
    const { upstream } = this.#deps
    const options = {
      producerId: this.follower.producer,
      producerEpoch: 0,
      baseSequence: from.sequence,
    }
    const batch = buildBatch(records, options, this.#deps)
    const { name, localId } = this.follower.topic
    const place = { topic: name, partition: PARTITION, expectedId: localId }
    this.#sentNonce = nonce
    this.#landedAt = -1
    let lost: unknown = null
    for (let sends = 1; ; sends++) {
      try {
        const { baseOffset, isDuplicate } = await upstream.append(place, batch)
        if (!isDuplicate) return baseOffset - from.next
        break
      } catch (error) {
        if (isOvertaken(error)) break
        // A failed retry does not show that the earlier send failed.
        if (!isOutcomeUnknown(error)) throw lost ?? error
        if (sends === SENDS_MAX) throw error
        lost = error
      }
    }
    try {
      // The nonce in the log shows whether the winning batch is this one.
      await this.follower.waitPast(from.next, CONFLICT_WAIT_MS)
      await this.follower.settle()
    } catch (error) {
      if (isTopicMissing(error)) throw error
      throw new OperatingError(
        'fenced',
        'The append may have succeeded: read the stream to check',
        error,
      )
    }
    return this.#landedAt < 0 ? null : this.#landedAt - from.next
  }
}
