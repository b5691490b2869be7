// The columns of a table through changes of its schemas, and for values at the edges of types.
import { expect, test } from 'vitest'
import {
  RECORD_COLUMNS,
  column,
  stateText,
} from '../../../src/services/iceberg/core/format/columns.ts'
import type {
  Column,
  ColumnType,
  Columns,
} from '../../../src/services/iceberg/core/format/columns.ts'
import { FIRST_COLUMNS } from '../../../src/services/iceberg/core/format/columns.ts'
import {
  columnsOf,
  emptyMetadata,
  withSnapshot,
  type Snapshot,
} from '../../../src/services/iceberg/core/format/metadata.ts'
import {
  columnNotes,
  columnsForRebuild,
  rebuildReasons,
} from '../../../src/services/iceberg/core/rows/review.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { Filled, object, proto, type Sent } from './columns.ts'
import { avro } from './support.ts'

const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })
const decimal = (precision: number, scale: number) =>
  logical('bytes', 'decimal', { precision, scale })
const record = (name: string, fields: object, more = {}) => {
  const list = Object.entries(fields).map(([field, type]) => ({
    name: field,
    type: type as unknown,
  }))
  return { type: 'record', name, fields: list, ...more }
}
const top = (type: unknown): SchemaSource => ({ ...avro(), text: JSON.stringify(type) })
const array = (items: unknown) => ({ type: 'array', items })
const x = (type: unknown): SchemaSource => avro(['x', type])
const m = (fields: string): SchemaSource =>
  proto(`message M { ${fields} } message N { int32 n = 1; }`)

function orders<T>(items: readonly T[]): T[][] {
  if (items.length <= 1) return [[...items]]
  return items.flatMap((item, at) => orders(items.toSpliced(at, 1)).map((rest) => [item, ...rest]))
}

/** Sends one value of each schema in every order, and expects the same rows. */
async function expectInAnyOrder(
  steps: readonly (readonly [SchemaSource, unknown, object])[],
  view = (table: Filled): Filled => table,
): Promise<void> {
  const schemas = steps.map(([schema]) => schema)
  for (const order of orders([...steps.entries()])) {
    const table = view(
      new Filled(
        schemas,
        order.map(([at, [, json]]): Sent => [at + 1, json]),
      ),
    )
    expect(await table.rows(), order.map(([at]) => at + 1).join()).toEqual(
      order.map(([, step]) => step[2]),
    )
    expect(rebuildReasons(table.columns)).toEqual([])
  }
}

test('A renamed field keeps its column when a new field takes its old name', async () => {
  const [first, second] = [{ amount: 12 }, { euros: 7, amount: 700 }]
  const rows = [{ euros: '12' }, { euros: '7', amount: '700' }] as const
  await expectInAnyOrder([
    [m('int64 amount = 1;'), first, rows[0]],
    [m('int64 euros = 1; int64 amount = 2;'), second, rows[1]],
  ])
  await expectInAnyOrder([
    [avro(['amount', 'long']), first, rows[0]],
    [avro(['amount', 'long'], ['euros', 'long', { aliases: ['amount'] }]), second, rows[1]],
  ])
})

test('A schema from between two renames does not repeat the first', () => {
  const middle = avro(['b', 'int', { aliases: ['a'] }], ['a', 'int'])
  const wider = avro(['b', 'int', { aliases: ['a'] }], ['a', 'int'], ['x', 'int'])
  const last = avro(['c', 'int', { aliases: ['a', 'b'] }], ['a', 'int'])
  return expectInAnyOrder([
    [avro(['a', 'int']), { a: 1 }, { c: '1' }],
    [middle, { b: 2, a: 3 }, { c: '2', a: '3' }],
    [wider, { b: 4, a: 5, x: 0 }, { c: '4', a: '5', x: '0' }],
    [last, { c: 6, a: 7 }, { c: '6', a: '7' }],
  ])
})

test('A field is renamed again after another has taken its first name', async () => {
  const taker = ['a', 'int'] as const
  const renamed = (name: string, ...aliases: string[]) => [name, 'int', { aliases }] as const
  const [b, c, d] = [renamed('b', 'a'), renamed('c', 'a', 'b'), renamed('d', 'a', 'b', 'c')]
  for (const first of [avro(taker, b), avro(b, taker)]) {
    await expectInAnyOrder([
      [first, { a: 1, b: 2 }, { a: '1', c: '2' }],
      [avro(taker, c), { a: 4, c: 3 }, { a: '4', c: '3' }],
    ])
    await expectInAnyOrder([
      [first, { a: 1, b: 2 }, { a: '1', d: '2' }],
      [avro(c), { c: 3 }, { d: '3' }],
      [avro(d), { d: 4 }, { d: '4' }],
    ])
  }
})

test('The field that has taken a name is renamed, and the first is dropped', async () => {
  const schemas = [avro(['b', 'int', { aliases: ['a'] }]), avro(['c', 'int', { aliases: ['a'] }])]
  const table = new Filled(schemas, [
    [1, { b: 1 }],
    [2, { c: 2 }],
  ])
  expect(await table.rows()).toEqual([{ b: '1' }, { c: '2' }])
})

test('Fields that swap their names keep their columns', async () => {
  const [before, after] = [
    { a: '2', b: '1' },
    { a: '3', b: '4' },
  ]
  await expectInAnyOrder([
    [m('int32 a = 1; int32 b = 2;'), { a: 1, b: 2 }, before],
    [m('int32 b = 1; int32 a = 2;'), { a: 3, b: 4 }, after],
  ])
  await expectInAnyOrder([
    [avro(['a', 'int'], ['b', 'int']), { a: 1, b: 2 }, before],
    [
      avro(['b', 'int', { aliases: ['a'] }], ['a', 'int', { aliases: ['b'] }]),
      { a: 3, b: 4 },
      after,
    ],
  ])
})

test('A rename inside a record applies to each column that holds the record', () => {
  const paths = (type: ColumnType, at: string): string[] => {
    if (typeof type === 'string') return [at]
    if (type.type !== 'struct') return paths(type.type === 'list' ? type.element : type.value, at)
    return type.fields.flatMap((field) => paths(field.type, `${at}.${field.name}`))
  }
  const inner = (...fields: object[]) => ({ type: 'record', name: 'N', fields })
  const [a, b] = [
    { name: 'a', type: 'int' },
    { name: 'b', type: 'int', aliases: ['a'] },
  ]
  const message = (label: string, fields: string): SchemaSource =>
    proto(`message M { ${label} N x = 1; } message N { ${fields} }`)
  const chains = [
    {
      schemas: [
        message('', 'int32 a = 1;'),
        message('repeated', 'int32 a = 1;'),
        message('repeated', 'int32 b = 1; int32 a = 2;'),
      ],
      values: [{ a: 1 }, [{ a: 2 }], [{ a: 3, b: 4 }]],
      names: ['.x__struct.b', '.x__list_struct.b', '.x__list_struct.a'],
    },
    {
      schemas: [x(inner(a)), x([inner(a), 'int']), x([inner(b, a), 'int'])],
      values: [{ a: 1 }, { N: { a: 2 } }, { N: { a: 3, b: 4 } }],
      names: ['.x__struct.b', '.x__union.N.b', '.x__union.N.a', '.x__union.int'],
    },
  ]
  for (const { schemas, values, names } of chains) {
    for (const later of orders([1, 2, 3])) {
      const sent = [1, ...later].map((id): Sent => [id, { x: values[id - 1] }])
      const own = new Filled(schemas, sent).columns.schema.fields.slice(RECORD_COLUMNS.length)
      expect(paths({ type: 'struct', fields: own }, ''), later.join()).toEqual(names)
    }
  }
})

test('A Protobuf name goes to the number that has it in the newest schema', () =>
  expectInAnyOrder([
    [m('int32 a = 1;'), { a: 1 }, { a__1: '1' }],
    [m('string a = 2;'), { a: 'x' }, { a: 'x' }],
  ]))

test('A rebuild joins a chain of renames whose middle came last', () =>
  expectInAnyOrder(
    [
      [avro(['a', 'int']), { a: 1 }, { c: '1' }],
      [avro(['b', 'int', { aliases: ['a'] }]), { b: 2 }, { c: '2' }],
      [avro(['c', 'int', { aliases: ['b'] }]), { c: 3 }, { c: '3' }],
    ],
    (table) => (rebuildReasons(table.columns).length > 0 ? table.rebuilt() : table),
  ))

test('A rebuild separates two fields whose rename came after the reuse of the name', () =>
  expectInAnyOrder(
    [
      [avro(['a', 'int']), { a: 1 }, { b: '1' }],
      [avro(['b', 'int', { aliases: ['a'] }], ['a', 'int']), { b: 2, a: 3 }, { b: '2', a: '3' }],
      [avro(['a', 'int']), { a: 4 }, { a: '4' }],
    ],
    (table) => (rebuildReasons(table.columns).length > 0 ? table.rebuilt() : table),
  ))

test('A name that returns after a rename is a new field', () =>
  expectInAnyOrder(
    [
      [avro(['a', 'int']), { a: 1 }, { b: '1' }],
      [avro(['b', 'int', { aliases: ['a'] }]), { b: 2 }, { b: '2' }],
      [avro(['a', 'int']), { a: 3 }, { a: '3' }],
    ],
    (table) => (rebuildReasons(table.columns).length > 0 ? table.rebuilt() : table),
  ))

test('A field that takes the name of a dropped one takes none of its values', () =>
  expectInAnyOrder(
    [
      [avro(['a', 'int'], ['b', 'int']), { a: 9, b: 1 }, { a__dropped: '9', a: '1' }],
      [avro(['b', 'int']), { b: 2 }, { a: '2' }],
      [avro(['a', 'int', { aliases: ['b'] }]), { a: 3 }, { a: '3' }],
      [avro(['a', 'int']), { a: 4 }, { a: '4' }],
    ],
    (table) => (rebuildReasons(table.columns).length > 0 ? table.rebuilt() : table),
  ))

test('A commit of the last release makes a table due for its audit again', () => {
  const [first, second] = [1, 2].map((id) => ({ 'snapshot-id': id })) as [Snapshot, Snapshot]
  const own = withSnapshot(emptyMetadata('', '', FIRST_COLUMNS), first, FIRST_COLUMNS)
  const rolledBack = { ...own, snapshots: [first, second] }
  expect([own, rolledBack].map((each) => columnsOf(each).rules)).toEqual([4, 3])
})

test('Fields of different records and messages have their own columns', async () => {
  const rows = [{ amount__Payment: '1' }, { amount__Refund: '2' }] as const
  await expectInAnyOrder([
    [top(record('Payment', { amount: 'int' })), { amount: 1 }, rows[0]],
    [top(record('Refund', { amount: 'int' })), { amount: 2 }, rows[1]],
  ])
  const both = (name: string) =>
    proto(`message Payment { int32 amount = 1; } message Refund { int32 ${name} = 1; }`)
  const schemas = [both('amount'), both('returned')]
  const sent: Sent[] = [
    [1, { amount: 1 }],
    [1, { amount: 2 }, 1],
  ]
  expect(await new Filled(schemas, sent).rows()).toEqual(rows)
  const renamed = new Filled(schemas, [...sent, [2, { returned: 3 }, 1]])
  expect(await renamed.rows()).toEqual([{ amount: '1' }, { returned: '2' }, { returned: '3' }])
})

test('A field keeps its column when its record is renamed or its topic changes the format', async () => {
  await expectInAnyOrder([
    [top(record('a.Old', { x: 'long' })), { x: 1 }, { x: '1' }],
    [top(record('b.New', { x: 'long' }, { aliases: ['a.Old'] })), { x: 2 }, { x: '2' }],
    [m('int64 x = 1;'), { x: 3 }, { x: '3' }],
    [object({ x: { type: 'integer' } }), { x: 4 }, { x: '4' }],
  ])
})

test('A top-level record keeps its columns inside a top-level union', async () => {
  const [paid, lost] = [record('Paid', { n: 'int' }), record('Lost', { why: 'string' })]
  const schemas = [top(paid), top([paid, lost])]
  const [alone, branch]: Sent[] = [
    [1, { n: 1 }],
    [2, { Paid: { n: 2 } }],
  ]
  expect(await new Filled(schemas, [alone, branch] as Sent[]).rows()).toEqual([
    { n: '1' },
    { n: '2' },
  ])
  expect(await new Filled(schemas, [branch, alone] as Sent[]).rows()).toEqual(
    [2, 1].map((n) => ({ value: `{'Paid': {'n': ${n}}, 'Lost': NULL}` })),
  )
})

const typed = (type: unknown): SchemaSource => object({ x: { type } })

test.each<[string, SchemaSource, SchemaSource, unknown, string, unknown?]>([
  ['int to double', x('int'), x('double'), 5, '5.0'],
  ['int to float', x('int'), x('float'), 5, '5.0'],
  ['integer to number', typed('integer'), typed('number'), 5, '5.0'],
  ['a greater scale', x(decimal(9, 2)), x(decimal(9, 4)), '1.25', '1.2500'],
  ['string to bytes', x('string'), x('bytes'), 'abc', 'abc', 'YWJj'],
  ['a union', x('int'), x(['int', 'string']), 5, "{'int': 5, 'string': NULL}"],
  ['items', x(array('long')), x(array('double')), [5], '[5.0]'],
  ['any JSON', typed('string'), object({ x: {} }), 'A7', '"A7"'],
  ['two JSON types', typed('string'), typed(['string', 'integer']), 'A7', '"A7"'],
  [
    'a JSON list too',
    typed('integer'),
    typed(['array', 'integer']),
    7,
    "{'integer': 7, 'array': NULL}",
  ],
  ['int64 to uint64', m('int64 x = 1;'), m('uint64 x = 1;'), 5, '5'],
  ['bool to int32', m('bool x = 1;'), m('int32 x = 1;'), true, '1', 1],
  ['repeated', m('N x = 1;'), m('repeated N x = 1;'), { n: 1 }, "[{'n': 1}]", [{ n: 1 }]],
  ['a list of text', m('bytes x = 1;'), m('repeated string x = 1;'), 'YWJj', '[abc]', ['abc']],
  ['keys', m('map<int32, bool> x = 1;'), m('map<int64, bool> x = 1;'), { 1: true }, '{1=true}'],
])(
  'The plain name has all values or none after a change: %s',
  async (_, a, b, value, text, next) => {
    const [older, newer]: [Sent, Sent] = [
      [1, { x: value }],
      [2, { x: next ?? value }],
    ]
    const table = new Filled([a, b], [older, newer])
    expect((await table.rows()).map((row) => Object.keys(row).join())).toEqual(
      Array(2).fill(expect.stringMatching(/^x__\w+$/)),
    )
    expect(rebuildReasons(table.columns)).toEqual([expect.stringMatching(/^the values of x are/)])
    await expectInAnyOrder(
      [
        [a, older[1], { x: text }],
        [b, newer[1], { x: text }],
      ],
      (filled) => filled.rebuilt(),
    )
  },
)

test('Numbers and times share no column, and the operator is told', async () => {
  const schemas = [x('int'), x(logical('int', 'time-millis'))]
  const table = new Filled(schemas, [
    [1, { x: 3_600_000 }],
    [2, { x: 3_600_000 }],
  ])
  const rows = [{ x__int: '3600000' }, { x__time: '3600000000' }]
  expect([await table.rows(), await table.rebuilt().rows()]).toEqual([rows, rows])
  expect(rebuildReasons(table.columns)).toEqual([])
  expect(columnNotes(table.columns)).toEqual([
    'no type holds all values of x, so they are in x__int and x__time',
  ])
})

test.each<[string, SchemaSource[], string, object]>([
  [
    'nanoseconds',
    [x(logical('long', 'local-timestamp-nanos'))],
    '-1',
    { x: '1969-12-31 23:59:59.999999', x__exact: '1969-12-31T23:59:59.999999999' },
  ],
  [
    'a distant time',
    [x(logical('long', 'local-timestamp-millis'))],
    '9223372036854775807',
    { x: 'infinity', x__exact: '9223372036854775807' },
  ],
  ['40 digits', [x(decimal(64, 2))], `1${'0'.repeat(39)}`, { x__exact: `1${'0'.repeat(39)}.00` }],
  [
    'a long among doubles',
    [x('double'), x('long')],
    '9007199254740993',
    { x: '9007199254740992.0', x__exact: '9007199254740993' },
  ],
])(
  'A value that its column only approximates keeps its text: %s',
  async (_, schemas, json, row) => {
    const ordinary = new Filled(schemas, [
      [1, { x: 0 }],
      [schemas.length, { x: 1000 }],
    ])
    expect(ordinary.columns.schema.fields.slice(5).map(({ name }) => name)).toEqual(['x'])
    const odd = new Filled(schemas, [[schemas.length, `{"x":${json}}`]], ordinary.columns)
    expect(await odd.rows()).toEqual([row])
    expect(columnNotes(odd.columns)).toEqual([expect.stringContaining('x__exact has their text')])
  },
)

test('A decimal that is declared with 64 digits is a number', () => {
  const { columns } = new Filled([x(decimal(64, 2))], [[1, { x: '999.00' }]])
  expect(columns.schema.fields.at(-1)?.type).toBe('decimal(38, 2)')
})

test('Records without fields and lists of nulls have columns', async () => {
  const event = (paid: string) =>
    proto(`message E { oneof w { P paid = 1; C lost = 2; } } message P { ${paid} } message C {}`)
  const sent: Sent[] = [
    [1, { paid: {} }],
    [1, { lost: {} }],
    [2, { paid: { n: 1 } }],
    [1, {}, 2],
  ]
  expect(await new Filled([event(''), event('int32 n = 1;')], sent).rows()).toEqual([
    { paid: "{'_empty': true}" },
    { lost: "{'_empty': true}" },
    { paid: "{'_empty': NULL, 'n': 1}" },
    { _empty: 'true' },
  ])
  const nulls = new Filled([x(array('null'))], [[1, { x: [null, null] }]])
  expect(await nulls.rows()).toEqual([{ x: '[NULL, NULL]' }])
})

test('Every name gets a column that engines can tell from the others', async () => {
  const long = 'n'.repeat(300)
  const names = ['id', 'ID', 'kafka_offset', 'Kafka_Day', 'a.b', 'a_b', '', `${long}1`, `${long}2`]
  const schema = object(Object.fromEntries(names.map((name) => [name, { type: 'integer' }])))
  const json = Object.fromEntries(names.map((name, at) => [name, at]))
  const [row = {}] = await new Filled([schema], [[1, json]]).rows()
  expect(Object.values(row)).toEqual(names.map((_, at) => String(at)))
  const cut = expect.stringMatching(/^n{200}_\w+$/) as string
  expect(Object.keys(row)).toEqual([
    'id',
    'ID__2',
    'kafka_offset__2',
    'Kafka_Day__2',
    'a_b__2',
    'a_b',
    '_',
    cut,
    cut,
  ])
})

/** Returns the columns of a table as release 21eaa3a3 has stored them. */
function released(fields: readonly Column[], lastId: number, aliases: object): Columns {
  const schema = { ...FIRST_COLUMNS.schema, fields: [...RECORD_COLUMNS, ...fields] }
  return columnsOf({
    ...emptyMetadata('', '', { ...FIRST_COLUMNS, schema, lastId }),
    snapshots: [{} as Snapshot],
    properties: { 'stratalog.aliases': JSON.stringify(aliases) },
  })
}

test('A released table takes its schemas as before, and a rebuild gives better types', async () => {
  const either = {
    type: 'struct',
    fields: [column(12, 'int', 'int'), column(13, 'string', 'string')],
  } as const
  const old = released(
    [
      ...[column(9, 'b', 'int'), column(10, 'cash', 'string'), column(11, 'either', either)],
      ...[column(14, 'clock', 'long'), column(15, 'day', 'int'), column(16, 'text', 'string')],
    ],
    16,
    { newest: 2, '0/a': 9 },
  )
  const schemas = [
    avro(['a', 'int']),
    avro(
      ['b', 'int', { aliases: ['a'] }],
      ['cash', decimal(64, 2)],
      ['either', ['int', 'string']],
      ['clock', logical('int', 'time-millis')],
      ['day', logical('int', 'date')],
      ['text', 'string'],
    ),
  ]
  const json = { b: 2, cash: '9.50', either: 1, clock: 1, day: 3, text: 't' }
  const table = new Filled(
    schemas,
    [
      [1, { a: 1 }],
      [2, json],
    ],
    old,
  )
  const row = {
    b: '2',
    cash: '9.50',
    either: "{'int': 1, 'string': NULL}",
    clock: '1000',
    text: 't',
  }
  expect(await table.rows()).toEqual([{ b: '1' }, { ...row, day: '3' }])
  expect(table.columns).toMatchObject({ schema: old.schema, isFenced: false })
  expect(rebuildReasons(table.columns)).toEqual([expect.stringContaining('an older release')])
  const rebuilt = table.rebuilt()
  expect(await rebuilt.rows()).toEqual([{ b: '1' }, { ...row, day: '1970-01-04' }])
  expect(rebuildReasons(rebuilt.columns)).toEqual([])
})

test('A released table that has mixed two fields keeps them apart from now on', async () => {
  const fields = [column(9, 'amount', 'long'), column(10, 'euros', 'long')]
  const old = released(fields, 10, { newest: 2, '0/Order.1': 9, '0/Order.2': 9 })
  const schemas = ['int64 amount = 1;', 'int64 euros = 1; int64 amount = 2;'].map((text) =>
    proto(`message Order { ${text} }`),
  )
  const table = new Filled(
    schemas,
    [
      [2, { euros: 7, amount: 700 }],
      [1, { amount: 12 }],
    ],
    old,
  )
  const rows = [{ euros: '7', amount: '700' }, { euros: '12' }]
  expect([await table.rows(), await table.rebuilt().rows()]).toEqual([rows, rows])
})

test('A released writer stops at a table whose columns it would misuse, and only there', () => {
  // It makes this comparison before it converts a record.
  const compare =
    ({ columns }: Filled) =>
    () =>
      1 > ((JSON.parse(stateText(columns)) as { newest?: number }).newest ?? 0)
  const sent: Sent[] = [
    [1, { x: 1 }],
    [2, { x: 2 }],
  ]
  expect(compare(new Filled([x('int'), x('long')], sent))).not.toThrow()
  expect(compare(new Filled([x('int'), x('double')], sent))).toThrow(TypeError)
})

test('One rebuild parts two Avro fields that a released table has mixed', async () => {
  const fields = [column(9, 'billing', 'string'), column(10, 'address', 'string')]
  const schemas = [
    avro(['address', 'string']),
    avro(['billing', 'string', { aliases: ['address'] }], ['address', 'string']),
    avro(['billing', 'string'], ['address', 'string']),
  ]
  const both = { billing: 'b', address: 'a' }
  const old = released(fields, 10, { newest: 3, '0/address': 9 })
  const { columns } = new Filled(schemas, [[3, both]], old)
  const log = schemas.map((_, at): Sent => [at + 1, at === 0 ? { address: 'b' } : both])
  const rebuilt = new Filled(schemas, log, columnsForRebuild(columns))
  expect(await rebuilt.rows()).toEqual([{ billing: 'b' }, both, both])
})

test('A name that engines reserve gets a number, in a released table with the rebuild', async () => {
  const schemas = [avro(['_file', 'int'], ['__filename', 'int'])]
  const sent: Sent[] = [[1, { _file: 1, __filename: 2 }]]
  const old = released([column(9, '_file', 'int'), column(10, '__filename', 'int')], 10, {})
  const table = new Filled(schemas, sent, old)
  expect(await table.rows()).toEqual([{ _file: '1', __filename: '2' }])
  for (const each of [table.rebuilt(), new Filled(schemas, sent)]) {
    expect(await each.rows()).toEqual([{ _file__2: '1', __filename__2: '2' }])
  }
})
