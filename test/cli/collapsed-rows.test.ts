// Tests the rows that `cluster status` and `cluster elect` print for internal topics.
import { expect, test } from 'vitest'
import { collapseInternal } from '../../src/cli/commands/cluster/shared.ts'

const OFFSETS = '__consumer_offsets'
const row = (topic: string, partition: number, state: string, down: number[]) => {
  return { topic, partition, state, leader: partition, epoch: 4, down, note: null }
}

test('collapseInternal() merges the partitions of an internal topic that share a state', () => {
  const kept = [row(OFFSETS, 0, 'offline', [1]), row('a', 0, 'late', []), row('a', 1, 'late', [])]
  const merged = [row(OFFSETS, 1, 'late', [10]), row(OFFSETS, 2, 'late', [2, 10])]
  expect(collapseInternal([...kept, ...merged], ['state'])).toEqual([
    ...kept,
    { ...row(OFFSETS, 1, 'late', [2, 10]), partition: '2 partitions', leader: 'various' },
  ])
})
