// Compares FairSet with a plain list.
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { FairSet } from '../../src/base/collections/fair-set.ts'

test('FairSet.victim is the oldest item of an owner with the most items', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(11), { size: 'medium' }), (toggles) => {
      const set = new FairSet<number>()
      const items = new Set<number>()
      for (const item of toggles) {
        if (!set.delete(item)) set.add(item, String(item % 3))
        if (!items.delete(item)) items.add(item)
        const groups = [0, 1, 2].map((owner) => [...items].filter((each) => each % 3 === owner))
        const most = Math.max(...groups.map(({ length }) => length))
        const candidates = groups.filter(({ length }) => length === most).map(([first]) => first)
        expect(candidates).toContain(set.victim)
        expect(set.size).toBe(items.size)
      }
    }),
  )
})
