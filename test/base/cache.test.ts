// Compares Cache with a plain list, oldest first.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Cache } from '../../src/base/collections/cache.ts'

const BOUNDS = fc.record(
  { entriesMax: fc.integer({ min: 1, max: 6 }), sizeMax: fc.nat(20), keepsNewest: fc.boolean() },
  { requiredKeys: [] },
)
const STEP = fc.tuple(
  fc.constantFrom('set', 'set', 'set', 'set', 'get', 'get', 'peek', 'delete', 'clear'),
  fc.nat(7),
  fc.nat(12),
)

test('a Cache holds the entries that were used last, within its bounds', async () => {
  await fc.assert(
    fc.property(BOUNDS, fc.array(STEP, { size: 'medium' }), (bounds, steps) => {
      const { entriesMax = Infinity, sizeMax = Infinity, keepsNewest = false } = bounds
      const cache = new Cache<number, number>({ ...bounds, sizeOf: (value) => value })
      let list: { key: number; value: number }[] = []
      const size = (): number => list.reduce((sum, { value }) => sum + value, 0)
      for (const [step, key, value] of steps) {
        const known = list.find((entry) => entry.key === key)
        const others = list.filter((entry) => entry !== known)
        if (step === 'set') {
          cache.set(key, value)
          list = [...others, { key, value }].slice(-entriesMax)
          while (size() > sizeMax && list.length > Number(keepsNewest)) list.shift()
        } else if (step === 'clear') {
          cache.clear()
          list = []
        } else if (step === 'delete') {
          expect(cache.delete(key)).toBe(known !== undefined)
          list = others
        } else {
          expect(cache[step](key)).toBe(known?.value)
          if (step === 'get' && known !== undefined) list = [...others, known]
        }
        expect([cache.count, cache.size]).toEqual([list.length, size()])
        expect(list.map((entry) => cache.peek(entry.key))).toEqual(list.map((one) => one.value))
      }
    }),
  )
})
