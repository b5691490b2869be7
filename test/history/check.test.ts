// Plants each anomaly in a short history, next to the similar histories that are legal.
import { expect, test } from 'vitest'
import { ANOMALIES, type Anomaly } from './anomalies.ts'
import { checkHistory } from './check.ts'
import { History } from './history.ts'
import type { Action, Operation, SeenRecord } from './history.ts'

type Step = Action & Partial<Pick<Operation, 'client' | 'partition' | 'outcome' | 'completedAt'>>

/** One letter per offset. A dot is a hole. */
const recordsOf = (text: string): SeenRecord[] =>
  Array.from(text, (value, offset) => ({ offset, value })).filter(({ value }) => value !== '.')
const send = (value: string, offset: number, more: object = {}): Step => ({
  kind: 'send',
  value,
  offset,
  ...more,
})
const poll = (text: string, more: object = {}): Step => ({
  kind: 'poll',
  records: recordsOf(text),
  ...more,
})
const final = (text: string): Step => ({ kind: 'final-read', records: recordsOf(text) })
const watermark = (offset: number, epoch: number): Step => ({ kind: 'watermark', offset, epoch })
const commit = (offset: number, more: object = {}): Step => ({
  kind: 'commit',
  group: 'g',
  offset,
  ...more,
})
const committed = (offset: number): Step => ({ kind: 'committed', group: 'g', offset })
const LOSS: Step = { kind: 'declared-loss' }
const UNKNOWN = { outcome: 'unknown' }
const SLOW = { completedAt: 99 }
const ABC = [send('a', 0), send('b', 1), send('c', 2)]
const SAME_KEY = [send('a', 0, { key: 'k' }), send('b', 1, { key: 'k' })]
const DELETED = [send('a', 0, { key: 'k' }), send('b', 1, { key: 'k', isTombstone: true })]

const T = { transaction: 'T' }
const U = { transaction: 'U' }
const FAILED = { outcome: 'fail' }
const end = (more: object = {}): Step => ({ kind: 'end', ...T, isCommit: true, ...more })
const stable = (offset: number, writer?: string): Step => ({
  kind: 'stable-offset',
  group: 'g',
  offset,
  ...(writer !== undefined && { writer }),
})
const init = (client: string, more: object = {}): Step => ({ kind: 'init', client, ...more })
const ABORT = end({ isCommit: false })
const CALM: Step = { kind: 'calm', blockedMsMax: 1.6 }
const STUCK = poll('', { stableEnd: 0 })
/** Transaction T writes to two partitions, or writes a record and an offset. */
const SPREAD = [send('a', 0, T), send('b', 0, { ...T, partition: 't-1' })]
const finals = (first: string, second: string): Step[] => [
  final(first),
  { ...final(second), partition: 't-1' },
]
const COPY = [send('a', 0, T), commit(5, T)]
const AB = [send('a', 0, T), send('b', 1, T), end()]

function anomaliesOf(steps: readonly Step[]): string[] {
  const base = { client: 'c', partition: 't-0', outcome: 'ok' } as const
  const history = steps.map((step, i) => ({ ...base, invokedAt: i, completedAt: i + 0.5, ...step }))
  return [...new Set(checkHistory(history.reverse()).map(({ kind }) => kind))]
}

const PLANTED: [Anomaly['kind'], string, Step[]][] = [
  ['lost', 'an acknowledged tail', [...ABC, final('ab')]],
  ['lost', 'a polled record', [send('a', 0, UNKNOWN), poll('a'), final('')]],
  ['lost', 'a send without an offset', [{ kind: 'send', value: 'a' }, final('')]],
  ['lost', 'a trim that went too far', [...ABC, { kind: 'trim', offset: 1 }, final('..c')]],
  ['lost', 'the newest record of a key', [...SAME_KEY, final('a')]],
  ['lost', 'a record sent after a declared loss', [LOSS, send('a', 0), final('')]],
  ['resurrected', 'a value without its tombstone', [...DELETED, final('a')]],
  ['unread', 'no final read', ABC],
  ['duplicate', 'a retry', [send('a', 1), final('aa')]],
  ['duplicate', 'a retry before a declared loss', [send('a', 1), LOSS, final('aa')]],
  ['inconsistent-offsets', 'a reused offset', [send('a', 0), LOSS, send('b', 0), final('b')]],
  ['aborted-read', 'a rejected record', [send('a', 0, { outcome: 'fail' }), final('a')]],
  ['phantom', 'a foreign record', [final('a')]],
  ['non-monotonic-send', 'a reordered pipeline', [send('a', 1, SLOW), send('b', 0), final('ba')]],
  ['non-monotonic-poll', 'a repeated record', [...ABC, poll('ab'), poll('.bc'), final('abc')]],
  ['skipped', 'a hole in a poll', [...ABC, poll('a.c'), final('abc')]],
  ['skipped', 'a hole between polls', [...ABC, poll('a'), poll('..c'), final('abc')]],
  ['real-time-order', 'two clients', [send('a', 1), send('b', 0, { client: 'd' }), final('ba')]],
  ['watermark-regress', 'a new leader', [watermark(5, 1), watermark(4, 2)]],
  ['watermark-regress', 'a quorum read', [...ABC, { kind: 'watermark', offset: 2 }, final('abc')]],
  ['lost-commit', 'an older offset', [commit(1), commit(2), committed(1)]],
  ['lost-commit', 'no offset', [commit(1), committed(-1)]],
  ['phantom-commit', 'a rejected commit', [commit(1, { outcome: 'fail' }), committed(1)]],
  ['aborted-read', 'an aborted transaction', [send('a', 0, T), ABORT, final('a')]],
  ['aborted-read', 'an abandoned transaction', [send('a', 0, T), poll('a'), final('')]],
  ['aborted-read', 'a refused commit', [send('a', 0, T), end(FAILED), final('a')]],
  ['aborted-read', 'a late commit', [send('a', 0, T), end(UNKNOWN), ABORT, final('a')]],
  ['torn', 'an acknowledged commit', [...SPREAD, end(), ...finals('a', '')]],
  ['torn', 'an unknown commit', [...SPREAD, end(UNKNOWN), ...finals('', 'b')]],
  ['torn', 'an offset without its records', [...COPY, end(UNKNOWN), stable(5, 'T'), final('')]],
  ['torn', 'two acknowledged outcomes', [send('a', 0, T), ABORT, end(), final('a')]],
  ['lost-transaction', 'a retried commit', [...SPREAD, end(UNKNOWN), end(), ...finals('', '')]],
  ['aborted-offset', 'an abort', [...COPY, ABORT, stable(5, 'T'), final('')]],
  ['lost-offset', 'records alone', [...COPY, end(UNKNOWN), poll('a'), stable(-1), final('a')]],
  ['lost-offset', 'an older one', [commit(1, T), end(), commit(2, U), end(U), stable(1, 'T')]],
  ['phantom-commit', 'another offset', [commit(1, T), end(), stable(2, 'T')]],
  ['premature-read', 'a record', [send('a', 0, T), poll('a'), end(), final('a')]],
  ['premature-read', 'an offset', [commit(1, T), stable(1, 'T'), end()]],
  ['inconsistent-offsets', 'an aborted record', [send('a', 0, T), send('b', 0), final('b')]],
  ['skipped', 'a committed record', [...AB, poll('.b', { from: 0 }), final('ab')]],
  ['non-monotonic-poll', 'a committed record', [...AB, poll('ab'), poll('a'), final('ab')]],
  ['cycle', 'a read of an own record', [...AB, poll('ab', T), final('ab')]],
  [
    'cycle',
    'two transactions',
    [send('a', 0, T), send('b', 1, U), end(), end(U), poll('a', U), poll('.b', T), final('ab')],
  ],
  ['fenced-commit', 'an acknowledged commit', [init('c'), init('d'), end()]],
  [
    'fenced-commit',
    'an unknown commit',
    [init('c'), send('a', 0, T), init('d'), end(UNKNOWN), final('a')],
  ],
  ['blocked', 'a hanging transaction', [send('a', 0, T), CALM, STUCK, STUCK, final('')]],
]

test.each(PLANTED)('checkHistory() reports %s for %s', (kind, _, steps) => {
  expect(anomaliesOf(steps)).toEqual([kind])
})

test('checkHistory() does not let an aborted record excuse the loss of its key', () => {
  const steps = [send('a', 0, { key: 'k' }), send('b', 1, { ...T, key: 'k' }), ABORT, final('')]
  expect(anomaliesOf(steps)).toEqual(['lost'])
})

test('Every anomaly has a planted history', () => {
  expect(new Set(PLANTED.map(([kind]) => kind))).toEqual(new Set(Object.keys(ANOMALIES)))
})

test.each<[string, Step[]]>([
  ['a seek', [...ABC, poll('abc'), poll('.b', { from: 1 }), final('abc')]],
  ['an unknown send that is absent', [send('a', 0, UNKNOWN), final('')]],
  ['an unknown send that is late', [send('a', 0, UNKNOWN), send('b', 0), final('ba')]],
  ['concurrent clients', [send('a', 1, SLOW), send('b', 0, { client: 'd' }), final('ba')]],
  ['a trim', [...ABC, { kind: 'trim', offset: 2, outcome: 'unknown' }, final('..c')]],
  ['compaction', [...SAME_KEY, poll('.b', { from: 0 }), final('.b')]],
  ['a tombstone that has not been compacted', [...DELETED, final('ab')]],
  ['an expired tombstone', [...DELETED, final('')]],
  ['a declared gap', [...ABC, LOSS, send('d', 5), poll('a....d'), final('a....d')]],
  ['declared reuse', [...ABC, { ...LOSS, reusesOffsets: true }, send('d', 1), final('ad')]],
  ['a deposed leader', [watermark(5, 2), watermark(4, 1)]],
  ['a late commit', [commit(1, UNKNOWN), commit(2), committed(1)]],
  ['a concurrent commit', [commit(1), commit(2, SLOW), committed(1), committed(2)]],
  ['an unknown commit that took effect', [...SPREAD, end(UNKNOWN), ...finals('a', 'b')]],
  ['an unknown commit without effect', [...SPREAD, end(UNKNOWN), ...finals('', '')]],
  ['a refused retry of a commit', [...SPREAD, end(UNKNOWN), end(FAILED), ...finals('a', 'b')]],
  ['a read during a commit', [send('a', 0, T), end(SLOW), poll('a'), final('a')]],
  [
    'a poll that passes aborted records',
    [send('a', 0, T), ABORT, send('b', 2), poll('..b', { from: 0 }), final('..b')],
  ],
  [
    'a tombstone that may have committed',
    [
      send('a', 0, { key: 'k' }),
      send('b', 1, { ...T, key: 'k', isTombstone: true }),
      end(UNKNOWN),
      final(''),
    ],
  ],
  ['an old offset during a commit', [...COPY, end(SLOW), stable(-1), stable(5, 'T'), final('a')]],
  ['a chain of reads', [...AB, poll('ab', U), send('c', 2, U), end(U), final('abc')]],
  ['a commit that races with a successor', [init('c'), init('d', SLOW), end()]],
  ['a retry after the successor', [init('c'), end(UNKNOWN), init('d'), end()]],
  ['a reader that waits within the timeout', [send('a', 0, T), CALM, STUCK, final('')]],
  ['a reader that waits for a new transaction', [CALM, STUCK, send('a', 0, T), STUCK, final('')]],
])('checkHistory() accepts %s', (_, steps) => {
  expect(anomaliesOf(steps)).toEqual([])
})

test('checkHistory() finds one lost record among 100,000 recorded operations', () => {
  const history = new History()
  const records = Array.from({ length: 50_000 }, (_, offset) => ({ offset, value: `v${offset}` }))
  for (const { offset, value } of records) {
    history.invoke('producer', 't-0', { kind: 'send', value }).ok({ offset })
    history.invoke('consumer', 't-0', { kind: 'poll' }).ok({ records: [{ offset, value }] })
  }
  records.splice(777, 1)
  history.invoke('reader', 't-0', { kind: 'final-read' }).ok({ records })
  expect(checkHistory(history.operations)).toEqual([
    { kind: 'lost', partition: 't-0', detail: 'v777 at 777' },
  ])
})
