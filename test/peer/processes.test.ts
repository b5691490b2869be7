// The order of a broker's processes, including those of a version that does not name them.
import { expect, test } from 'vitest'
import { ANONYMOUS, Processes } from '../../src/peer/processes.ts'

const [OLD, NEW] = [
  { incarnation: 'old', brokerEpoch: 5 },
  { incarnation: 'new', brokerEpoch: 9 },
]

test('late metadata does not bring a replaced process back', () => {
  const processes = new Processes()
  expect(processes.meet(1, NEW)).toBe(true)
  expect(processes.note(1, OLD)).toBe(false)
  expect(processes.isReplaced(1, OLD, true)).toBe(true)
  expect(processes.isReplaced(1, NEW, true)).toBe(false)
  expect(processes.isReplaced(2, OLD, true)).toBe(false)
})

test('a link from before a registration ends with its process, and a newcomer may connect', () => {
  const processes = new Processes()
  processes.note(1, OLD)
  processes.note(1, NEW)
  const replaced = ['old', 'new', 'newer'].map((incarnation) =>
    processes.isReplaced(1, { incarnation, brokerEpoch: -1 }, false),
  )
  expect(replaced).toEqual([true, false, false])
})

test('an anonymous process replicates unless the registered one has named itself', () => {
  const processes = new Processes()
  processes.note(1, NEW)
  expect(processes.isReplaced(1, ANONYMOUS, true)).toBe(false)
  processes.meet(1, NEW)
  expect(processes.isReplaced(1, ANONYMOUS, true)).toBe(true)
  // After a rollback it registers again.
  expect(processes.isReplaced(1, ANONYMOUS, false)).toBe(false)
  processes.note(1, { incarnation: 'rolled back', brokerEpoch: 12 })
  expect(processes.isReplaced(1, ANONYMOUS, true)).toBe(false)
})
