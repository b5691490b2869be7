// Tests the concurrency limit and failure handling of forEachConcurrent.
import { expect, test } from 'vitest'
import { forEachConcurrent } from '../../src/flow/for-each.ts'

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

test('forEachConcurrent() starts all tasks in order within the limit', async () => {
  const begun: number[] = []
  let running = 0
  let most = 0
  await forEachConcurrent([5, 0, 3, 1, 4, 2], 2, async (item) => {
    begun.push(item)
    most = Math.max(most, ++running)
    for (let i = 0; i < item; i++) await turn()
    running--
  })
  expect(begun).toEqual([5, 0, 3, 1, 4, 2])
  expect(most).toBe(2)
  expect(running).toBe(0)
})

test('forEachConcurrent() stops after a failure and awaits tasks in flight', async () => {
  const begun: string[] = []
  const ended: string[] = []
  const all = forEachConcurrent(['slow', 'bad', 'worse', 'never'], 2, async (item) => {
    begun.push(item)
    for (let i = 0; i < (item === 'slow' ? 5 : 1); i++) await turn()
    ended.push(item)
    if (item !== 'slow') throw new Error(item)
  })
  await expect(all).rejects.toThrow('bad')
  expect(begun).toEqual(['slow', 'bad'])
  expect(ended).toEqual(['bad', 'slow'])
})
