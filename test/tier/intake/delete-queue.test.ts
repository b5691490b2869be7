// Background deletion batches keys and loses none.
import { describe, expect, it } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import { DeleteQueue } from '../../../src/tier/intake/delete-queue.ts'

describe('DeleteQueue', () => {
  it('batches keys that arrive during a delete', async () => {
    const calls: (readonly string[])[] = []
    const removal = new DeleteQueue({
      delete: async (keys) => {
        calls.push(keys)
        await Promise.resolve()
      },
    })
    removal.add([])
    for (const key of ['a', 'b', 'c']) removal.add([key])
    await removal.flush()
    removal.add(['d'])
    await removal.flush()
    expect(calls).toEqual([['a'], ['b', 'c'], ['d']])
  })

  it('reports a store failure when flushed', async () => {
    const away = new OperatingError('retry', 'The store is away')
    const removal = new DeleteQueue({ delete: () => Promise.reject(away) })
    removal.add(['a'])
    removal.add(['b'])
    await expect(removal.flush()).rejects.toBe(away)
  })
})
