// Background deletion batches keys and loses none.
import { describe, expect, it } from 'vitest'
import { OperatingError } from '../../../src/base/errors.ts'
import { Removal } from '../../../src/tier/intake/removal.ts'

describe('Removal', () => {
  it('batches keys that arrive during a delete', async () => {
    const calls: (readonly string[])[] = []
    const removal = new Removal({
      delete: async (keys) => {
        calls.push(keys)
        await Promise.resolve()
      },
    })
    removal.add([])
    for (const key of ['a', 'b', 'c']) removal.add([key])
    await removal.end()
    removal.add(['d'])
    await removal.end()
    expect(calls).toEqual([['a'], ['b', 'c'], ['d']])
  })

  it('reports a store failure when flushed', async () => {
    const away = new OperatingError('retry', 'The store is away')
    const removal = new Removal({ delete: () => Promise.reject(away) })
    removal.add(['a'])
    removal.add(['b'])
    await expect(removal.end()).rejects.toBe(away)
  })
})
