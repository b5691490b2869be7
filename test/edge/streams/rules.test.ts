// Tests how log entries fold into stream state, and which operations each state allows.
import { describe, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import type { Entry, Note, ProducerMark } from '../../../edge/streams/log/entries.ts'
import { decideAppend, type AppendRequest } from '../../../edge/streams/log/rules.ts'
import {
  apply,
  fromSummary,
  EMPTY_STATE,
  PRODUCERS_MAX,
  statusOf,
  summaryOf,
  type StreamState,
} from '../../../edge/streams/log/state.ts'

const NOW = 1_700_000_000_000
const CREATED: Note = {
  is: 'created',
  path: 'a',
  type: 'text/plain; charset=utf-8',
  ttl: null,
  expires: null,
  fork: null,
  source: null,
  base: 0,
  pieces: [],
}

/** Applies `notes` one second apart and returns the state. A data note has one message. */
const after = (notes: readonly Note[], from: StreamState = EMPTY_STATE): StreamState =>
  notes.reduce((state, note, index) => {
    const messages = note.is === 'data' ? [new Uint8Array(1)] : []
    const timestampMs = NOW + index * 1000
    const { next: offset } = state
    return apply(state, { note, messages, offset, end: offset + 1, timestampMs, bytes: 70 })
  }, from)

const wish = (more: Partial<AppendRequest> = {}): AppendRequest => ({
  type: 'text/plain',
  isEmpty: false,
  producer: null,
  seq: null,
  closes: false,
  ...more,
})
const sent = (...producer: ProducerMark): Note => ({ is: 'data', producer })
const verdict = (notes: readonly Note[], more: Partial<AppendRequest> = {}): unknown =>
  decideAppend(after(notes), wish(more), NOW + 1000)

describe('decideAppend()', () => {
  const busy = [CREATED, sent('p', 2, 0), sent('p', 2, 1)]

  test.each<[string, ProducerMark, unknown]>([
    ['the next sequence', ['p', 2, 2], { is: 'append' }],
    ['a repeat', ['p', 2, 0], { is: 'repeat', lastSeq: 1 }],
    ['a gap', ['p', 2, 3], { is: 'gap', expected: 2 }],
    ['an old epoch', ['p', 1, 2], { is: 'fenced', epoch: 2 }],
    ['a new epoch', ['p', 3, 0], { is: 'append' }],
    ['a new epoch that does not begin', ['p', 3, 1], { is: 'epoch-start' }],
    ['a new producer', ['q', 9, 0], { is: 'append' }],
    ['a new producer that does not begin', ['q', 0, 1], { is: 'gap', expected: 0 }],
  ])('knows %s', (_, producer, expected) => {
    expect(verdict(busy, { producer })).toMatchObject(expected as object)
  })

  test('compares Stream-Seq as text, after the producer', () => {
    const notes: Note[] = [CREATED, { is: 'data', seq: '10', producer: ['p', 0, 0] }]
    expect(verdict(notes, { seq: '9' })).toMatchObject({ is: 'append' })
    expect(verdict(notes, { seq: '10' })).toEqual({ is: 'old-seq' })
    const repeat = { seq: '10', producer: ['p', 0, 0] } as const
    expect(verdict(notes, repeat)).toMatchObject({ is: 'repeat' })
  })

  test('reports a closed stream first, except to the producer that closed it', () => {
    const closed: Note[] = [CREATED, { is: 'data', closes: true, producer: ['p', 0, 0] }]
    expect(verdict(closed, { type: 'text/html' })).toEqual({ is: 'closed' })
    expect(verdict(closed, { producer: ['p', 0, 0] })).toEqual({ is: 'repeat', lastSeq: 0 })
    expect(verdict(closed, { producer: ['p', 0, 1] })).toEqual({ is: 'closed' })
    expect(verdict(closed, { isEmpty: true, closes: true })).toEqual({
      is: 'repeat',
      lastSeq: null,
    })
  })

  test('knows no stream before it is created or after it is deleted', () => {
    expect(verdict([])).toEqual({ is: 'absent' })
    expect(verdict([CREATED, { is: 'deleted' }])).toEqual({ is: 'absent' })
    const forked: Note[] = [CREATED, { is: 'forked', by: 'x' }, { is: 'deleted' }]
    expect(verdict(forked)).toEqual({ is: 'gone' })
    expect(verdict([...forked, { is: 'released', by: 'x' }])).toEqual({ is: 'absent' })
  })
})

describe('apply()', () => {
  test('lets nothing follow on the end', () => {
    const closed = after([CREATED, { is: 'data', closes: true }])
    expect(after([{ is: 'data' }], closed)).toMatchObject({ tail: closed.tail, next: 3 })
    const deleted = after([{ is: 'deleted' }], closed)
    expect(after([CREATED], deleted).deletedMs).toBe(deleted.deletedMs)
  })

  test('moves the end for messages alone', () => {
    const notes: Note[] = [CREATED, { is: 'data' }, { is: 'read' }, { is: 'closed' }]
    expect(after(notes)).toMatchObject({ tail: 2, next: 4, touchedMs: NOW + 3000 })
  })

  test('forgets the producers that were idle for longest', () => {
    const marks = Array.from({ length: PRODUCERS_MAX + 1 }, (_, id) => sent(String(id), 0, 0))
    const { producers } = after([CREATED, ...marks])
    expect(producers.size).toBe(PRODUCERS_MAX + 1 - PRODUCERS_MAX / 16)
    expect([producers.has('0'), producers.has(String(PRODUCERS_MAX))]).toEqual([false, true])
  })

  test('reaches the same state from a summary as from a full replay', () => {
    const notes: Note[] = [CREATED, sent('p', 2, 0), { is: 'forked', by: 'x' }, { is: 'deleted' }]
    for (const end of notes.keys()) {
      const whole = after(notes.slice(0, end + 1))
      const of: unknown = JSON.parse(JSON.stringify(summaryOf(whole)))
      const offset = whole.next
      const note = { is: 'summary', of } as const
      const times = { timestampMs: NOW, bytes: 500 }
      const entry: Entry = { note, messages: [], offset, end: offset + 1, ...times }
      const [long, short] = [apply(whole, entry), fromSummary(entry)]
      expect(summaryOf(short)).toEqual(summaryOf(long))
      expect([short.next, short.summary, short.bytes]).toEqual([offset + 1, offset, 0])
    }
  })
})

test('statusOf() ends a stream at its time, or when it was idle for long', () => {
  const created = must(after([CREATED]).created, 'created')
  const timed = after([{ ...created, expires: '2023-11-14T22:13:21Z' }])
  expect([statusOf(timed, NOW + 999), statusOf(timed, NOW + 1000)]).toEqual(['live', 'absent'])
  const idle = after([{ ...created, ttl: 8 }])
  expect([statusOf(idle, NOW + 8999), statusOf(idle, NOW + 9000)]).toEqual(['live', 'absent'])
})
