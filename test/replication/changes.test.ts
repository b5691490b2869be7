// Tests which change of copyset or leader a leader asks for.
import { expect, test } from 'vitest'
import { planChange, type Observation } from '../../src/replication/changes.ts'
import { settledPlacement } from './support.ts'

const seen = (caughtUp: number[], unfit: number[] = [], stalling: number[] = []): Observation => ({
  caughtUp,
  stalling,
  isUnfit: (id) => unfit.includes(id),
})

test('Learners join together, unless one is down', () => {
  const growing = settledPlacement([1], { replicas: [1, 2, 3] })
  expect(planChange(growing, seen([1, 2]))).toBeNull()
  expect(planChange(growing, seen([1, 2, 3]))).toEqual({ copyset: [1, 2, 3], leader: 1 })
  expect(planChange({ ...growing, live: [1, 2] }, seen([1, 2]))?.copyset).toEqual([1, 2])
})

test('A member leaves only after its replacement has caught up', () => {
  const moving = settledPlacement([1, 2, 3], { replicas: [4, 2, 3] })
  expect(planChange(moving, seen([1, 2, 3]))).toBeNull()
  expect(planChange(moving, seen([1, 4]))).toBeNull()
  expect(planChange(moving, seen([1, 2, 4]))).toEqual({ copyset: [4, 2, 3], leader: 4 })
})

test('Leadership goes only to a fit replica that has caught up', () => {
  const wanted = settledPlacement([1, 2, 3], { wantedLeader: 3 })
  expect(planChange(wanted, seen([1, 2]))).toBeNull()
  expect(planChange(wanted, seen([1, 3]))?.leader).toBe(3)
  expect(planChange(wanted, seen([1, 2, 3], [1, 3]))?.leader).toBe(2)
  expect(planChange(wanted, seen([1, 2, 3], [1, 2, 3]))).toBeNull()
})

test('A strong copyset drops a stalling member but keeps a majority', () => {
  const strong = settledPlacement([1, 2, 3], { write: 3 })
  expect(planChange(strong, seen([1, 2, 3], [], [3]))?.copyset).toEqual([1, 2])
  expect(planChange(strong, seen([1, 2, 3], [], [2, 3]))).toBeNull()
})
