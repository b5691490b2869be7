// Decides whether a stream accepts an append. It checks closure, content type, producer epoch and
// sequence, and `Stream-Seq`, in that order. A verdict is valid only for the given state, so the
// writer asks again if the log has grown. This file knows no HTTP statuses.
import type { Data, Note, ProducerMark } from './entries.ts'
import { plainType } from '../content.ts'
import { statusOf, type StreamState } from './state.ts'

/** A client's append. An empty one only closes the stream. */
export interface AppendRequest {
  readonly type: string
  readonly isEmpty: boolean
  readonly producer: ProducerMark | null
  readonly seq: string | null
  readonly closes: boolean
}

/** The decision on an append. */
export type Verdict =
  /** Accepted: append an entry with this note. */
  | { readonly is: 'append'; readonly note: Note }
  /** A duplicate. `lastSeq` is the producer's last sequence, or null without a producer. */
  | { readonly is: 'repeat'; readonly lastSeq: number | null }
  | { readonly is: 'absent' | 'gone' | 'closed' | 'other-type' | 'old-seq' }
  | { readonly is: 'fenced'; readonly epoch: number }
  | { readonly is: 'epoch-start' }
  | { readonly is: 'gap'; readonly expected: number }

const isSame = (a: ProducerMark | null, b: ProducerMark): boolean =>
  a !== null && a.every((part, index) => part === b[index])

/** Checks epoch and sequence. Returns null if this is the producer's next message. */
function producerFault(state: StreamState, [id, epoch, seq]: ProducerMark): Verdict | null {
  const last = state.producers.get(id)
  if (last === undefined) return seq === 0 ? null : { is: 'gap', expected: 0 }
  if (epoch < last.epoch) return { is: 'fenced', epoch: last.epoch }
  if (epoch > last.epoch) return seq === 0 ? null : { is: 'epoch-start' }
  if (seq <= last.seq) return { is: 'repeat', lastSeq: last.seq }
  return seq === last.seq + 1 ? null : { is: 'gap', expected: last.seq + 1 }
}

/** Decides on `request` at `nowMs`. */
export function decideAppend(state: StreamState, request: AppendRequest, nowMs: number): Verdict {
  const status = statusOf(state, nowMs)
  if (status !== 'live') return { is: status }
  const { producer, seq, closes, isEmpty } = request
  if (state.closed !== null) {
    if (producer !== null && isSame(state.closed.by, producer)) {
      return { is: 'repeat', lastSeq: producer[2] }
    }
    return isEmpty && producer === null ? { is: 'repeat', lastSeq: null } : { is: 'closed' }
  }
  if (!isEmpty && plainType(request.type) !== plainType(state.created?.type ?? '')) {
    return { is: 'other-type' }
  }
  // Check the producer first: a retry has an old `Stream-Seq` and is not an error.
  const fault = producer === null ? null : producerFault(state, producer)
  if (fault !== null) return fault
  const mark = producer === null ? {} : { producer }
  if (isEmpty) return { is: 'append', note: { is: 'closed', ...mark } }
  if (seq !== null && state.seq !== null && seq <= state.seq) return { is: 'old-seq' }
  const note: Data = {
    is: 'data',
    ...mark,
    ...(seq === null ? {} : { seq }),
    ...(closes ? { closes } : {}),
  }
  return { is: 'append', note }
}
