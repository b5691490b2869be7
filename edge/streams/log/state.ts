// The state of a stream, folded from its log. `apply` defines the meaning of each entry, so all
// gateways compute the same state. It rejects nothing, because the writer has already checked the
// entry with rules.ts.
//
//   absent ──created──▶ open ──closed──▶ closed
//                         └────deleted────┴──▶ gone while it has forks, then absent
import { assert } from '../../../src/base/assert.ts'
import { PersistentMap } from '../../../src/cluster/persistent-map.ts'
import type { Created, Entry, ProducerMark } from './entries.ts'
import { timeOf } from '../times.ts'

/** The last append of a producer. */
export interface ProducerState {
  readonly epoch: number
  readonly seq: number
  /** Offset of that entry. Producers with the lowest offsets are evicted first. */
  readonly offset: number
}

/** A stream as of an offset of its log. Immutable. */
export interface StreamState {
  /** Exclusive end offset of the applied entries. */
  readonly next: number
  /** Sequence of the next record that a gateway appends. */
  readonly sequence: number
  readonly created: Created | null
  /** Exclusive end of its last message, an offset; 0 while there is none. */
  readonly tail: number
  /** The producer that closed the stream. Null while it is open. */
  readonly closed: { readonly by: ProducerMark | null } | null
  /** Deletion time, or null. */
  readonly deletedMs: number | null
  /** Time of the last write or TTL renewal. */
  readonly touchedMs: number
  /** The largest `Stream-Seq` so far, for all writers together. */
  readonly seq: string | null
  readonly producers: PersistentMap<string, ProducerState>
  /** Creation time of each fork, by topic id. */
  readonly forks: PersistentMap<string, number>
  /** Offset of the last summary; -1 while there is none. */
  readonly summary: number
  /** Record bytes since that summary. */
  readonly bytes: number
}

/** Maximum producers per stream. Beyond it, the idlest sixteenth is evicted. */
export const PRODUCERS_MAX = 4096

/** The stream of an empty topic. */
export const EMPTY_STATE: StreamState = {
  next: 0,
  sequence: 0,
  created: null,
  tail: 0,
  closed: null,
  deletedMs: null,
  touchedMs: 0,
  seq: null,
  producers: PersistentMap.empty(),
  forks: PersistentMap.empty(),
  summary: -1,
  bytes: 0,
}

/** Returns the state after `entry`, which must be the next entry of the log. */
export function apply(before: StreamState, entry: Entry): StreamState {
  const { note, end, offset, timestampMs } = entry
  const touchedMs = Math.max(before.touchedMs, timestampMs)
  const state = { ...before, next: end, bytes: before.bytes + entry.bytes }
  if (note.is === 'summary') return { ...state, summary: offset, bytes: 0 }
  if (note.is === 'created') {
    return before.created === null ? { ...state, created: note, touchedMs } : state
  }
  if (before.deletedMs !== null) {
    return note.is === 'released' ? { ...state, forks: without(before, note.by) } : state
  }
  switch (note.is) {
    case 'data': {
      if (before.closed !== null) return state
      const tail = entry.messages.length === 0 ? before.tail : end
      const closed = note.closes === true ? { by: note.producer ?? null } : null
      const producers = withProducer(before, note.producer, offset)
      return { ...state, tail, closed, producers, seq: note.seq ?? before.seq, touchedMs }
    }
    case 'closed': {
      const closed = before.closed ?? { by: note.producer ?? null }
      return { ...state, closed, producers: withProducer(before, note.producer, offset), touchedMs }
    }
    case 'read':
      return { ...state, touchedMs }
    case 'forked': {
      const forks = before.forks.draft()
      forks.set(note.by, timestampMs)
      return { ...state, forks: forks.freeze() }
    }
    case 'released':
      return { ...state, forks: without(before, note.by) }
    case 'deleted':
      return { ...state, deletedMs: timestampMs }
  }
}

function without({ forks }: StreamState, fork: string): StreamState['forks'] {
  const draft = forks.draft()
  draft.delete(fork)
  return draft.freeze()
}

function withProducer(
  { producers }: StreamState,
  mark: ProducerMark | undefined,
  offset: number,
): StreamState['producers'] {
  if (mark === undefined) return producers
  const [id, epoch, seq] = mark
  const draft = producers.draft()
  draft.set(id, { epoch, seq, offset })
  const changed = draft.freeze()
  if (changed.size <= PRODUCERS_MAX) return changed
  const idle = [...changed.keys()].map((key) => [key, changed.get(key)?.offset ?? 0] as const)
  idle.sort(([, a], [, b]) => a - b)
  for (const [key] of idle.slice(0, PRODUCERS_MAX / 16)) draft.delete(key)
  return draft.freeze()
}

/** The status that clients see. A `gone` stream is deleted or expired but still has forks. */
export type StreamStatus = 'live' | 'gone' | 'absent'

/** Renewal interval in ms per second of TTL. */
const RENEWAL_MS_PER_SECOND = 125

/**
 * Expiry time in ms since 1970, or Infinity. A TTL is extended by one renewal interval, because
 * reads within that interval are not recorded.
 */
function expiryMs({ created, touchedMs }: StreamState): number {
  if (created === null) return Infinity
  if (created.ttl !== null) return touchedMs + created.ttl * (1000 + RENEWAL_MS_PER_SECOND)
  return created.expires === null ? Infinity : (timeOf(created.expires) ?? 0)
}

/** The status of the stream at `nowMs`. */
export function statusOf(state: StreamState, nowMs: number): StreamStatus {
  if (state.created === null) return 'absent'
  if (state.deletedMs === null && nowMs < expiryMs(state)) return 'live'
  return state.forks.size > 0 ? 'gone' : 'absent'
}

/** Interval in ms between TTL renewals. Infinity without a TTL. */
export const renewalIntervalMs = ({ created }: StreamState): number =>
  created === null || created.ttl === null ? Infinity : created.ttl * RENEWAL_MS_PER_SECOND

/** Whether a read at `nowMs` must renew the TTL. */
export const isRenewalDue = (state: StreamState, nowMs: number): boolean =>
  nowMs - state.touchedMs >= renewalIntervalMs(state)

/** The position after the last message. */
export const tailOf = ({ created, tail }: StreamState): number => (created?.base ?? 0) + tail

/** The JSON form of a state. It omits fields that follow from the summary's offset. */
interface Summary {
  readonly created: Created | null
  readonly tail: number
  readonly closed: StreamState['closed']
  readonly deletedMs: number | null
  readonly touchedMs: number
  readonly seq: string | null
  readonly producers: readonly (readonly [id: string, epoch: number, seq: number, at: number])[]
  readonly forks: readonly (readonly [id: string, madeMs: number])[]
}

/** The summary of a state, for the log. */
export function summaryOf(state: StreamState): unknown {
  const { created, tail, closed, deletedMs, touchedMs, seq, producers, forks } = state
  const marks = Array.from(producers.keys(), (id) => {
    const mark = producers.get(id)
    return [id, mark?.epoch ?? 0, mark?.seq ?? 0, mark?.offset ?? 0] as const
  })
  const references = Array.from(forks.keys(), (id) => [id, forks.get(id) ?? 0] as const)
  const lists = { producers: marks, forks: references }
  return { created, tail, closed, deletedMs, touchedMs, seq, ...lists } satisfies Summary
}

/** Restores the state from a summary entry. */
export function fromSummary(entry: Entry): StreamState {
  assert(entry.note.is === 'summary', 'A state is read from a summary')
  const { producers, forks, ...rest } = entry.note.of as Summary
  const marks = EMPTY_STATE.producers.draft()
  for (const [id, epoch, seq, offset] of producers) marks.set(id, { epoch, seq, offset })
  const ids = EMPTY_STATE.forks.draft()
  for (const [id, createdMs] of forks) ids.set(id, createdMs)
  const maps = { producers: marks.freeze(), forks: ids.freeze() }
  return { ...EMPTY_STATE, ...rest, ...maps, next: entry.end, summary: entry.offset }
}
