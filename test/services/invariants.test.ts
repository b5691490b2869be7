// Each invariant of a service refuses a change that breaks it. All other tests show that the
// services keep them.
import { expect, test } from 'vitest'
import * as queues from '../../src/services/queues/core/invariants.ts'
import { FRESH, type Mark } from '../../src/services/queues/core/spans.ts'
import { tombstoneOf, type Situation } from '../../src/services/tables/core/decide.ts'
import type { Table } from '../../src/services/tables/core/entry.ts'
import { checkSituation } from '../../src/services/tables/core/invariants.ts'
import * as transactions from '../../src/services/transactions/core/invariants.ts'
import type { Transaction } from '../../src/services/transactions/core/state.ts'

const OPEN: Transaction = {
  status: 'Ongoing',
  producerId: 7,
  producerEpoch: 3,
  previousProducerId: -1,
  nextProducerId: -1,
  timeoutMs: 1000,
  partitions: new Map([['orders', new Set([0, 1])]]),
  startedMs: 5,
  updatedMs: 5,
  version: 2,
}

test.for<[string, Partial<Transaction>, Partial<Transaction>]>([
  ['A decision completes', { status: 'PrepareCommit' }, { status: 'PrepareAbort' }],
  ['A decision is final', { status: 'PrepareAbort' }, { status: 'CompleteCommit' }],
  ['An open transaction ends by a decision', {}, { status: 'Empty' }],
  ['An open transaction keeps its producer', {}, { producerEpoch: 4 }],
  ['A transaction loses no partition', {}, { partitions: new Map([['orders', new Set([0])]]) }],
  ['Only an open transaction commits', { status: 'Empty' }, { status: 'PrepareCommit' }],
  ['An epoch never falls', { status: 'Empty' }, { producerEpoch: 2 }],
  ['The stamp rises', {}, { status: 'PrepareAbort' }],
])('transactions: %s', ([message, before, after]) => {
  const change = () => transactions.checkChange({ ...OPEN, ...before }, { ...OPEN, ...after })
  expect(change).toThrow(message)
})

const HELD = { state: 'acquired', holder: 'a', deliveries: 1 } as const

test.for<[string, Partial<Mark>, Partial<Mark>]>([
  ['A record that is done stays done', { state: 'acknowledged' }, {}],
  ['A discarded record is not delivered', { state: 'archiving' }, HELD],
  ['Only an acquired record has a holder', HELD, { ...HELD, state: 'available' }],
  ['A lock keeps its holder', HELD, { ...HELD, holder: 'b' }],
  ['Only an acquired record is accepted', {}, { state: 'acknowledged' }],
  ['A delivery counts once', { deliveries: 1 }, HELD],
  ['Only a lock takes a delivery back', { state: 'delayed', deliveries: 1 }, {}],
])('queues: %s', ([message, before, after]) => {
  const change = () => queues.checkChange({ ...FRESH, ...before }, { ...FRESH, ...after })
  expect(change).toThrow(message)
})

const ROW = { ...tombstoneOf(Uint8Array.of(1), 0), revision: 4, value: Uint8Array.of(2) }

test.for<[string, Partial<Situation>]>([
  ['Each key has been read', { rows: [], lastRows: [] }],
  ['The revisions of a key rise', { revision: 4 }],
  ['A live row is the newest of its key', { rows: [null] }],
  ['An expired row has its tombstone first', { nowMs: 100 }],
])('tables: %s', ([message, fault]) => {
  const table = { ttlMs: 100 } as Table
  const sound = { table, rows: [ROW], lastRows: [ROW], revision: 5, nowMs: 99, bytesMax: 1000 }
  checkSituation(sound, 1)
  expect(() => checkSituation({ ...sound, ...fault }, 1)).toThrow(message)
})
