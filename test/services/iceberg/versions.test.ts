// A table reads old records as before when its subject gets versions, or its topic another context.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { columnNotes, rebuildReasons } from '../../../src/services/iceberg/core/rows/review.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { object, proto } from './columns.ts'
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

const namesOf = async (lake: Lake): Promise<string[]> =>
  must(await lake.table(), 'The table exists')
    .schema.fields.slice(5)
    .map(({ name }) => name)
    .sort()
const reasonsOf = async (lake: Lake): Promise<string[]> =>
  rebuildReasons(must(await lake.table(), 'The table exists').columns)

test.each([
  [0, 2],
  [2, 0],
])('A version renames nothing until a record has it: %i, %i', (...order) =>
  withLake(async (lake) => {
    const versions = [
      avro(['a', 'int']),
      avro(['b', 'int', { aliases: ['a'] }]),
      avro(['c', 'int', { aliases: ['b'] }]),
    ]
    const add = (at: number) =>
      lake.add(serializer(at + 1, versions[at] as SchemaSource)({ ['abc'.charAt(at)]: 1 }))
    for (const version of versions) await lake.register(version)
    for (const at of order) await add(at)
    expect([await namesOf(lake), await reasonsOf(lake)]).toEqual([['a', 'c'], []])
    await add(1)
    expect(await reasonsOf(lake)).toHaveLength(1)
    await (
      await lake.rebuild()
    )()
    expect([await namesOf(lake), await reasonsOf(lake)]).toEqual([['c'], []])
  }),
)

test.each([
  ['withdrawn', 2, ['net', 'price']],
  ['cleaned up', 1, ['net']],
])('A rename with records is undone only if its version is %s', (_, first, names) =>
  withLake(async (lake) => {
    const versions = [avro(['price', 'int']), avro(['net', 'int', { aliases: ['price'] }])]
    for (const version of versions)
      await lake.add(
        serializer(
          await lake.register(version),
          version,
        )(version === versions[0] ? { price: 1 } : { net: 2 }),
      )
    if (first === 1) await lake.register(avro(['net', 'int']))
    for (let version = first; version <= 2; version++) await lake.deleteVersion(version)
    await lake.cluster.sleep(5000)
    expect(await reasonsOf(lake)).toHaveLength(first - 1)
    await (
      await lake.rebuild()
    )()
    expect([await namesOf(lake), await reasonsOf(lake)]).toEqual([names, []])
  }),
)

test.each([
  ['Avro', 'clicks-value', true],
  ['Avro', 'Event', false],
  ['Avro', 'Event', true],
  ['Protobuf', 'clicks-value', false],
])(
  'A table asks for a rebuild if %s in %s takes a rename back, for good: %s',
  (type, subject, isPermanent) =>
    withLake(async (lake) => {
      for (const name of ['price', 'net']) {
        const aliases = name === 'net' ? ['price'] : []
        const schema =
          type === 'Avro'
            ? avro([name, 'int', { aliases }])
            : proto(`message M { int32 ${name} = 1; }`)
        await lake.add(serializer(await lake.register(schema, subject), schema)({ [name]: 1 }))
      }
      await lake.deleteVersion(2, isPermanent, subject)
      await lake.cluster.sleep(5000)
      expect(await reasonsOf(lake)).toEqual([expect.stringContaining('withdrawn')])
      if (isPermanent) return
      await (
        await lake.rebuild()
      )()
      expect([(await namesOf(lake)).includes('price'), await reasonsOf(lake)]).toEqual([true, []])
    }),
)

test.each([false, true])(
  'A rename is undone by deletions in any order, and stays so: %s',
  (goesOn) =>
    withLake(async (lake) => {
      const net = ['net', 'int', { aliases: ['price'] }] as const
      const versions = [
        avro(['price', 'int']),
        avro(net),
        avro(net, ['more', 'int', { default: 0 }]),
      ]
      for (const [at, version] of versions.entries())
        await lake.add(
          serializer(await lake.register(version), version)({ [at ? 'net' : 'price']: 1 }),
        )
      for (const version of [2, 3]) await lake.deleteVersion(version)
      if (goesOn) await lake.register(avro(['price', 'long']))
      await lake.cluster.sleep(5000)
      await (
        await lake.rebuild()
      )()
      expect(await namesOf(lake)).toEqual(['more', 'net', 'price'])
    }),
)

test('A rename stays if its version is deleted after the old name has found a new use', () =>
  withLake(async (lake) => {
    const versions = [
      avro(['price', 'int']),
      avro(['net', 'int', { aliases: ['price'] }]),
      avro(['net', 'int'], ['price', 'int', { default: 0 }]),
    ]
    for (const [at, version] of versions.entries())
      await lake.add(
        serializer(await lake.register(version), version)({ [at ? 'net' : 'price']: 1 }),
      )
    await lake.deleteVersion(2)
    await (
      await lake.rebuild()
    )()
    expect((await lake.rows()).map(({ net }) => net)).toEqual([1, 1, 1])
  }))

test("A topic's first subject takes no id that its records have from the default context", () =>
  withLake(async (lake) => {
    const order = avro(['qty', 'int'])
    const value = serializer(await lake.register(order, 'orders-value'), order)({ qty: 3 })
    await lake.add(value)
    await lake.register(avro(['run', 'int']), ':.staging:clicks-value')
    await lake.add(value)
    expect(await namesOf(lake)).toEqual(['qty'])
  }))

test('Records of one name differ by their namespaces, except as versions of the subject', () =>
  withLake(async (lake) => {
    const add = async (name: string, subject?: string): Promise<void> => {
      const { text, ...rest } = avro(['amount', 'int'])
      const schema = { ...rest, text: text.replace('Event', name) }
      await lake.add(serializer(await lake.register(schema, subject), schema)({ amount: 1 }))
    }
    await add('old.Created')
    await add('orders.Created')
    expect(await namesOf(lake)).toEqual(['amount'])
    await add('refunds.Created', 'refunds.Created')
    expect(await namesOf(lake)).toEqual(['amount__old_Created', 'amount__refunds_Created'])
  }))

test.each([
  ['"2"', 'bytes'],
  ['null', 'bytes'],
  ['2', 'decimal(9, 2)'],
])('A scale of %s gives %s, as in Java', (scale, type) =>
  withLake(async (lake) => {
    const decimal = {
      type: 'bytes',
      logicalType: 'decimal',
      precision: 9,
      scale: JSON.parse(scale) as unknown,
    }
    await lake.add(Buffer.of(0, 0, 0, 0, await lake.register(avro(['a', decimal])), 2, 123))
    expect((await lake.table())?.schema.fields[5]?.type).toBe(type.replace('bytes', 'binary'))
  }),
)

test('Plain JSON keeps the column of a property that a later version drops', () =>
  withLake(async (lake) => {
    const integers = (...names: string[]) =>
      object(Object.fromEntries(names.map((name) => [name, { type: 'integer' }])))
    for (const version of [integers('id', 'fee'), integers('id')]) await lake.register(version)
    await lake.add(Buffer.from('{"id":1,"fee":7}'))
    expect(await lake.rows()).toMatchObject([{ id: 1n, fee: 7n }])
  }))

test('An id keeps its schema while contexts gain namesakes, and when the schema is gone', () =>
  withLake(async (lake) => {
    const [staged, own] = [avro(['run', 'int']), avro(['qty', 'int'])]
    await lake.register(avro(['shoe', 'int']), 'users-value')
    const first = serializer(
      await lake.register(staged, ':.staging:clicks-value'),
      staged,
    )({ run: 1 })
    await lake.add(first)
    await lake.register(own, ':.eu:other-value')
    await lake.add(serializer(await lake.register(own, ':.eu:clicks-value'), own)({ qty: 2 }))
    await lake.deleteVersion(1, true, ':.staging:clicks-value')
    await lake.add(first)
    expect([await namesOf(lake), (await lake.rows('dead_letters')).length]).toEqual([
      ['qty', 'run'],
      1,
    ])
  }))

test('A table drops the names that its ids have had in another context', () =>
  withLake(
    async (lake) => {
      const [run, qty] = [
        proto('message M { int32 run = 1; }'),
        proto('message M { int32 qty = 1; }'),
      ]
      await lake.add(serializer(await lake.register(run, ':.test:clicks-value'), run)({ run: 1 }))
      await lake.deleteRecords(0, 1)
      expect(await lake.alter({ [CONTEXT]: '.prod' })).toBeNull()
      await lake.add(serializer(await lake.register(qty, ':.prod:clicks-value'), qty)({ qty: 2 }))
      expect(await reasonsOf(lake)).toEqual([expect.stringContaining('their ids no longer have')])
      await (
        await lake.rebuild()
      )()
      expect([await namesOf(lake), await reasonsOf(lake)]).toEqual([['qty'], []])
    },
    { [CONTEXT]: '.test' },
  ))

test('A rebuild ends a doubt about a name only once its records are gone', () =>
  withLake(async (lake) => {
    for (const fields of ['int32 a = 1; int32 c = 2;', 'int32 b = 1; int32 a = 2;']) {
      const schema = proto(`message M { ${fields} }`)
      await lake.add(serializer(await lake.register(schema), schema)({ a: 1 }))
    }
    for (const start of [0, 1]) {
      await lake.deleteRecords(0, start)
      await (
        await lake.rebuild()
      )()
      expect(await notesOf(lake)).toHaveLength(start === 0 ? 2 : 0)
    }
  }))

test('A record that moves to another namespace keeps its renames if the old one comes last', () =>
  withLake(async (lake) => {
    const { text, ...rest } = avro(['b', 'int', { aliases: ['a'] }])
    const [old, moved] = [avro(['a', 'int']), { ...rest, text: text.replace('Event', 'x.Event') }]
    const late = serializer(await lake.register(old), old)({ a: 1 })
    await lake.add(serializer(await lake.register(moved), moved)({ b: 2 }), late)
    expect(await namesOf(lake)).toEqual(['b'])
  }))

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

const [OLD, NET] = [
  ['amount', 'int'],
  ['net', 'int', { aliases: ['amount'] }],
] as const
const TOTAL = ['total', 'int', { aliases: ['amount'] }] as const

test.each([
  ['an old record meets two heirs', [[OLD], [OLD, NET], [TOTAL, NET]], [1, 0, 2, 0]],
  ['no record has the rename', [[OLD], [NET], [OLD, ['x', 'int']]], [0, 2]],
] as const)('The table says that a column may have two fields if %s', (_, versions, order) =>
  withLake(async (lake) => {
    const senders = []
    for (const fields of versions) {
      const source = avro(
        ...fields.map(([name, type, more]) => [name, type, { ...more, default: 0 }] as const),
      )
      const value = Object.fromEntries(fields.map(([name]) => [name, 1]))
      senders.push(serializer(await lake.register(source), source)(value))
    }
    for (const at of order) await lake.add(must(senders[at], 'A record'))
    expect((await notesOf(lake)).join()).toContain('may have values of')
  }),
)

/** Returns a field with a record of integers. `b<a` has an alias, and so can the record. */
function nested(field: string, record: string, ...words: string[]) {
  const named = (word: string) => {
    const [name, ...aliases] = word.split('<')
    return { name, ...(aliases.length > 0 && { aliases }) }
  }
  const fields = words.map((word) => ({ ...named(word), type: 'int', default: 0 }))
  return [field, { type: 'record', ...named(record), fields }, { default: {} }] as const
}
const [X, Y] = [nested('x', 'p.R', 'a'), nested('y', 'q.R', 'a')]
const [RENAMED, BOTH] = [nested('x', 'p.R', 'b<a'), nested('y', 'q.R', 'a', 'b')]

test.each([
  [
    'one is renamed',
    [
      [X, Y],
      [RENAMED, Y],
    ],
    [0, 1],
    [],
  ],
  [
    'one reuses the name',
    [
      [X, Y],
      [nested('x', 'p.R', 'b<a', 'a'), Y],
    ],
    [0, 1],
    [],
  ],
  [
    'one is a copy',
    [
      [X, ['y', 'p.R']],
      [X, nested('y', 'S<p.R', 'b<a')],
    ],
    [0, 1],
    [],
  ],
  [
    'one is mixed',
    [
      [X, Y],
      [RENAMED, Y],
      [nested('x', 'p.R', 'a', 'c'), Y],
    ],
    [0, 2],
    ['x.a'],
  ],
  [
    'one has both names',
    [
      [X, BOTH],
      [RENAMED, BOTH],
    ],
    [0, 1],
    [],
  ],
  [
    'one is split',
    [
      [X, BOTH],
      [RENAMED, BOTH],
      [nested('x', 'p.R', 'b'), BOTH],
    ],
    [0, 2],
    ['x.a', 'x.b'],
  ],
  ['one returns', [[X, Y], [RENAMED], [RENAMED, Y]], [0, 1, 2], []],
  [
    'a copy is mixed',
    [
      [X, ['y', 'p.R']],
      [X, nested('y', 'q.R', 'b<a')],
      [X, nested('y', 'q.R', 'a', 'c')],
    ],
    [0, 2],
    ['y.a'],
  ],
] as const)('Records of one name have their own fields if %s', (_, versions, order, doubted) =>
  withLake(async (lake) => {
    const values = []
    for (const fields of versions) {
      const source = avro(...fields)
      values.push(
        serializer(
          await lake.register(source),
          source,
        )(Object.fromEntries(fields.map(([name]) => [name, {}]))),
      )
    }
    for (const at of order) await lake.add(must(values[at], 'A record'))
    expect((await notesOf(lake)).map((note) => note.split(' ')[0])).toEqual(doubted)
  }),
)

test('An alias of a renamed record counts in the subject of its new name', () =>
  withLake(async (lake) => {
    const register = async (subject: string, record: string, word: string) => {
      const source = { ...avro(), text: JSON.stringify(nested('', record, word)[1]) }
      return serializer(await lake.register(source, subject), source)({})
    }
    const old = await register('p.Old', 'p.Old', 'a<z')
    await register('p.New', 'p.New<Old', 'b<a')
    await lake.add(old, await register('p.New', 'p.New<Old', 'b'))
    expect((await notesOf(lake)).join()).toContain('b may lack the values in a')
  }))
