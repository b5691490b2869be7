// A table reads old records as before when its subject gets versions, or its topic another context.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { columnNotes, rebuildReasons } from '../../../src/services/iceberg/core/rows/review.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { EAGER, Lake } from './lake.ts'
import { avro, serializer } from './support.ts'

const CONTEXT = 'confluent.schema.validation.context.name'

const withLake = (story: (lake: Lake) => Promise<void>, configs = {}) =>
  SimCluster.run({ brokers: 1 }, async (cluster) =>
    story(await Lake.create(cluster, { configs: { ...EAGER, ...configs } })),
  )

const notesOf = async (lake: Lake): Promise<string[]> =>
  columnNotes(must(await lake.table(), 'The table exists').columns)

test('Plain JSON takes the version that keeps its values, and the table names a doubt', () =>
  withLake(async (lake) => {
    await lake.register(avro(['id', 'long'], ['code', ['null', 'string'], { default: null }]))
    await lake.register(avro(['id', 'double'], ['code', ['null', 'bytes'], { default: null }]))
    await lake.add(Buffer.from('{"id":9007199254740993}'))
    expect([await lake.rows(), await notesOf(lake)]).toMatchObject([[{ id: 2n ** 53n + 1n }], []])
    await lake.add(Buffer.from('{"id":1,"code":"AB12"}'))
    expect((await lake.rows()).map(({ code }) => code)).toContain('AB12')
    expect(await notesOf(lake)).toEqual([expect.stringContaining('different values of code')])
  }))

test.each([
  ['defaults', '{}', ['string', { default: 'EUR' }], ['string', { default: 'USD' }]],
  [
    'units',
    '{"x":1000}',
    [{ type: 'long', logicalType: 'timestamp-millis' }],
    [{ type: 'long', logicalType: 'timestamp-micros' }],
  ],
] as const)('The table says that versions have different %s for plain JSON', (_, text, ...types) =>
  withLake(async (lake) => {
    for (const [type, more = {}] of types) await lake.register(avro(['x', type, more]))
    await lake.add(Buffer.from(text))
    expect(await notesOf(lake)).toEqual([expect.stringContaining('different values of x')])
  }),
)

test('A decimal that may have a length is a row with both readings, and the table says so', () =>
  withLake(async (lake) => {
    const text = '{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}'
    await lake.add(Buffer.of(0, 0, 0, 0, await lake.register({ ...avro(), text }), 4, 2, 5))
    const both = expect.stringMatching(/^2626.61, or 5.17/) as string
    expect(await lake.rows()).toMatchObject([{ value: null, value_raw: both }])
    expect(await notesOf(lake)).toEqual(['value lacks some values, so value_raw has their text'])
  }))

test('Plain JSON finds a version that is old or soft-deleted', () =>
  withLake(async (lake) => {
    await lake.register(avro(['first', 'int']))
    for (let n = 2; n <= 13; n++) await lake.register(avro([`f${n}`, 'int', { default: 0 }]))
    for (const version of [1, 13]) await lake.deleteVersion(version)
    await lake.add(Buffer.from('{"first":1}'), Buffer.from('{"f13":2}'))
    expect([(await lake.rows()).length, await lake.rows('dead_letters')]).toEqual([2, []])
  }))

test('The versions of the subject give the order of schemas, not their ids', () =>
  withLake(async (lake) => {
    const first = avro(['address', 'string'])
    const billing = ['billing', 'string', { aliases: ['address'] }] as const
    const second = avro(billing, ['address', 'string', { default: '' }])
    await lake.register(second, 'other-value')
    await lake.add(serializer(await lake.register(first), first)({ address: 'b1' }))
    await lake.add(serializer(await lake.register(second), second)({ billing: 'b2', address: 'a' }))
    const fields = (await lake.table())?.columns.schema.fields.slice(5)
    expect(fields?.map(({ name }) => name)).toEqual(['billing', 'address'])
  }))

test.each([
  [0, 2],
  [2, 0],
])('A table follows a rename through a version without records: %i, %i', (...order) =>
  withLake(async (lake) => {
    const unused = avro(['b', 'int', { aliases: ['a'] }], ['unused', 'int', { default: 0 }])
    const versions = [avro(['a', 'int']), unused, avro(['c', 'int', { aliases: ['b'] }])]
    for (const version of versions) await lake.register(version)
    for (const at of order) {
      await lake.add(serializer(at + 1, versions[at] as SchemaSource)({ ['abc'.charAt(at)]: 1 }))
    }
    const { columns } = must(await lake.table(), 'The table exists')
    const names = columns.schema.fields.slice(5).map(({ name }) => name)
    expect([names, rebuildReasons(columns)]).toEqual([['c'], []])
  }),
)

test('A column keeps its name if a rename is undone before it has records', () =>
  withLake(async (lake) => {
    const [first, last] = [avro(['a', 'int']), avro(['a', 'int', { default: 0 }])]
    await lake.add(serializer(await lake.register(first), first)({ a: 1 }))
    await lake.register(avro(['b', 'int', { aliases: ['a'] }]))
    await lake.add(serializer(await lake.register(last), last)({ a: 2 }))
    expect((await lake.table())?.schema.fields.slice(5)).toMatchObject([{ name: 'a' }])
  }))

test('A topic with records takes another context only if its ids keep their schemas', () =>
  withLake(
    async (lake) => {
      const [paid, refunded] = [avro(['paid', 'long']), avro(['refunded', 'long'])]
      for (const context of ['.test', '.copy'])
        await lake.register(paid, `:${context}:clicks-value`)
      for (const prefix of [':.prod:', '']) await lake.register(refunded, `${prefix}clicks-value`)
      expect(await lake.alter({ [CONTEXT]: '.test' })).toBeNull()
      await lake.add(serializer(1, paid)({ paid: 100 }))
      for (const context of ['.prod', '.empty', null]) {
        expect(await lake.alter({ [CONTEXT]: context })).toContain('the id 1 would')
      }
      expect(await lake.alter({ [CONTEXT]: '.copy' })).toBeNull()
      await lake.alter({ 'confluent.value.subject.name.strategy': 'RecordNameStrategy' })
      expect(await lake.alter({ [CONTEXT]: '.test' })).toContain('cannot be compared')
      await lake.deleteRecords(0, 1)
      expect(await lake.alter({ [CONTEXT]: '.prod' })).toBeNull()
    },
    { [CONTEXT]: '.prod' },
  ))

test('A topic that validates can always name the default context', () =>
  withLake(
    async (lake) => {
      const paid = avro(['paid', 'long'])
      await lake.add(serializer(await lake.register(paid, 'Event'), paid)({ paid: 100 }))
      expect(await lake.alter({ [CONTEXT]: '.eu' })).toContain('cannot be compared')
      expect(await lake.alter({ [CONTEXT]: '.' })).toBeNull()
    },
    {
      'confluent.value.schema.validation': 'true',
      'confluent.value.subject.name.strategy': 'RecordNameStrategy',
    },
  ))

test('A table that began as text says that those rows have no fields', () =>
  withLake(async (lake) => {
    await lake.add(Buffer.from('{"cart":1}'))
    expect(await notesOf(lake)).toEqual([])
    const schema = avro(['cart', 'int'])
    await lake.add(serializer(await lake.register(schema), schema)({ cart: 2 }))
    expect(await notesOf(lake)).toEqual([expect.stringContaining('their fields are null')])
    await lake.alter({ 'iceberg.enable': 'false' })
    await lake.cluster.until(() => lake.keys.length === 0)
    await lake.alter({ 'iceberg.enable': 'true' })
    await lake.caughtUp()
    expect([await lake.rows(), await notesOf(lake)]).toMatchObject([[{ cart: 1 }, { cart: 2 }], []])
  }))
