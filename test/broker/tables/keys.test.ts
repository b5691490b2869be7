// Reads and writes by key on a simulated cluster.
import { expect, test } from 'vitest'
import { ABSENT } from '../../../src/ports/gateway/tables.ts'
import { bytes, withTable } from './support.ts'

test('each broker reads and writes each key, with conditions', () =>
  withTable({ partitions: 3 }, async (table) => {
    for (const via of [1, 2, 3]) {
      const key = `a/../\0${via}`
      const first = await table.put(key, 'one', { via, ifRevision: ABSENT })
      expect(await table.put(key, 'two', { via, ifRevision: ABSENT })).toBeNull()
      expect(await table.get(key, { via })).toBe('one')
      const minRevision = (await table.put(key, 'two', { via, ifRevision: first ?? 0 })) ?? 99
      for (const other of [1, 2, 3]) {
        expect(await table.get(key, { via: other, consistency: 'any', minRevision })).toBe('two')
      }
      await table.write([{ kind: 'delete', key: bytes(key) }], via)
      expect(await table.get(key)).toBeNull()
    }
  }))
