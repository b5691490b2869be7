// Tests copyset construction and balanced replica placement.
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Candidate } from '../../../src/cluster/placement/copysets.ts'
import { copysets as brokerSets } from '../../../src/cluster/placement/copysets.ts'
import { Placer } from '../../../src/cluster/placement/placer.ts'
import { cluster, imbalance } from '../support.ts'

const SCATTER_WIDTH = 4

const copysets = (all: readonly Candidate[], size: number, width = SCATTER_WIDTH): number[][] =>
  brokerSets(all, size, width).map((set) => set.map(({ id }) => id))

const brokers = (count: number, racks: number): Candidate[] =>
  Array.from({ length: count }, (_, i) => ({ id: i + 1, rack: `r${i % racks}`, host: `h${i}` }))

describe('copysets()', () => {
  it('cover every broker with sets of the requested size, in any input order', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 30 }), fc.integer({ min: 1, max: 5 }), (n, size) => {
        const all = brokers(n, 3)
        const sets = copysets(all, size)
        if (n < size) {
          expect(sets).toEqual([])
          return
        }
        for (const set of sets) expect(new Set(set).size).toBe(size)
        expect(new Set(sets.flat()).size).toBe(n)
        expect(copysets(all.toReversed(), size)).toEqual(sets)
      }),
    )
  })

  it('are few: no more than the scatter width asks for', () => {
    const sets = copysets(brokers(30, 3), 3)
    const permutations = Math.ceil(SCATTER_WIDTH / 2)
    expect(sets.length).toBeLessThanOrEqual(permutations * 10)
    for (let id = 1; id <= 30; id++) {
      const peers = new Set(sets.filter((set) => set.includes(id)).flat())
      expect(peers.size - 1).toBeLessThanOrEqual(SCATTER_WIDTH)
    }
  })

  it('spread over racks if there are enough racks of equal size', () => {
    const all = brokers(9, 3)
    for (const set of copysets(all, 3)) {
      expect(new Set(set.map((id) => all[id - 1]?.rack)).size).toBe(3)
    }
  })

  it('never put two replicas on one host while another host is left', () => {
    const all = [1, 2, 3, 4, 5, 6].map((id) => ({ id, rack: null, host: `h${id % 3}` }))
    for (const set of copysets(all, 3)) expect(new Set(set.map((id) => id % 3)).size).toBe(3)
  })

  it('spread over racks and hosts of unequal size', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.nat(4), { minLength: 3, maxLength: 20 }),
        fc.boolean(),
        (domains, isRack) => {
          const all = domains.map((domain, id) => ({
            id,
            rack: isRack ? `r${domain}` : null,
            host: `h${isRack ? id : domain}`,
          }))
          const sets = copysets(all, 3)
          expect(new Set(sets.flat()).size).toBe(all.length)
          for (const set of sets)
            expect(new Set(set.map((id) => domains[id])).size).toBe(
              Math.min(3, new Set(domains).size),
            )
        },
      ),
    )
  })

  it('grow in number with the scatter width', () => {
    expect(copysets(brokers(30, 3), 3, 2)).toHaveLength(10)
    expect(copysets(brokers(30, 3), 3, 10).length).toBeGreaterThan(40)
  })
})

describe('Placer.place()', () => {
  it('spreads replicas and leaders evenly for every cluster size', () => {
    for (let count = 1; count <= 20; count++) {
      for (let size = 1; size <= Math.min(5, count); size++) {
        const placed =
          new Placer(cluster(count), SCATTER_WIDTH).place({ count: count * 30, size }) ?? []
        expect(imbalance(placed.flat(), count), `${size} of ${count}`).toBeLessThan(0.1)
        expect(
          imbalance(
            placed.map(([leader]) => leader ?? -1),
            count,
          ),
        ).toBe(0)
      }
    }
  })

  it('spreads the leaders of a topic even if one broker is empty', () => {
    const placer = new Placer(cluster(3), SCATTER_WIDTH)
    for (let i = 0; i < 20; i++) placer.move([], [1 + (i % 2)])
    expect(placer.place({ count: 4, size: 1 })).toEqual([[3], [1], [2], [3]])
  })

  it('refuses more replicas than brokers', () => {
    expect(new Placer(cluster(1), SCATTER_WIDTH).place({ count: 3, size: 2 })).toBeNull()
  })
})
