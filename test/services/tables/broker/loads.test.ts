// A batch that is not atomic is written, or refused whole. Only a passing failure leaves a part.
import { expect, test } from 'vitest'
import { ErrorCode } from '../../../../src/base/error-codes.ts'
import type { Change } from '../../../../src/services/tables/ports/tables.ts'
import { alter } from '../../../simulator/directed/support.ts'
import { put, withTable, type SimTable } from './support.ts'

const SMALL = { partitions: 3, configs: { 'max.message.bytes': '20000' } }

const load = (table: SimTable, changes: readonly Change[]) =>
  table.at().write({ ...table.call, isAtomic: false }, changes)
const puts = (count: number, bytes: number): Change[] =>
  Array.from({ length: count }, (_, at) => put(`key${at}`, 'x'.repeat(bytes)))
const count = (table: SimTable): Promise<number> => table.at().count(table.call, null)

test('a load whose parts exceed max.message.bytes is written', () =>
  withTable(SMALL, async (table) => {
    const { results } = await load(table, puts(60, 6000))
    expect(await count(table)).toBe(60)
    for (const [at, { revision }] of results.entries()) {
      expect((await table.entry(`key${at}`))?.revision).toBe(revision)
    }
  }))

test('a load with a value around max.message.bytes is whole or absent', () =>
  withTable(SMALL, async (table) => {
    const others = puts(9, 1).filter((_, at) => table.partitionOf(`key${at}`) !== 0)
    const key = Array.from('abcdefghijklm').find((one) => table.partitionOf(one) === 0) ?? ''
    const loadWith = (bytes: number) => load(table, [...others, put(key, 'x'.repeat(bytes))])
    for (const bytes of [30_000, 19_990]) {
      await expect(loadWith(bytes)).rejects.toMatchObject({ code: ErrorCode.MESSAGE_TOO_LARGE })
      expect(await count(table)).toBe(0)
    }
    await loadWith(19_900)
    expect(await count(table)).toBe(others.length + 1)
  }))

test('a load with a key that has too many siblings is refused whole', () =>
  withTable({ partitions: 3, configs: { 'table.conflicts': 'siblings' } }, async (table) => {
    await Promise.all(Array.from({ length: 100 }, () => table.put('key0', 'x')))
    await expect(load(table, puts(20, 1))).rejects.toMatchObject({
      code: ErrorCode.OPERATION_NOT_ATTEMPTED,
    })
    expect(await count(table)).toBe(1)
    await load(table, puts(20, 1).slice(1))
    expect(await count(table)).toBe(20)
  }))

test('a key expires although max.message.bytes has become too small for its tombstone', () =>
  withTable({ cluster: { brokers: 1 } }, async (table, c) => {
    const key = 'k'.repeat(2000)
    await table.put(key, 'x', { ttlMs: 5000 })
    await alter(c, 'table', { 'max.message.bytes': '1000' })
    await c.sleep(6000)
    expect(await table.get(key)).toBeNull()
    expect(await count(table)).toBe(0)
  }))
