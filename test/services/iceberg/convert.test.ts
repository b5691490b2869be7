// Converts batches and rewrites files. DuckDB is the judge of what the Parquet files hold.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { DuckDBInstance } from '@duckdb/node-api'
import { afterAll, expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { buildBatch, type NewRecord } from '../../../src/record/builder.ts'
import { FIRST_COLUMNS, type Columns } from '../../../src/services/iceberg/core/format/columns.ts'
import { ANY_DAY } from '../../../src/services/iceberg/core/format/manifest.ts'
import type { BuiltFile } from '../../../src/services/iceberg/core/parquet/file.ts'
import { rewrite } from '../../../src/services/iceberg/core/parquet/rewrite.ts'
import {
  convert,
  type ConvertJob,
  type Converted,
} from '../../../src/services/iceberg/core/rows/convert.ts'
import { DAY_MS } from '../../../src/services/iceberg/core/rows/day-files.ts'
import type { SchemaSource } from '../../../src/services/schemas/ports/schemas.ts'
import { JOB_TOOLS } from '../../sim/iceberg-jobs.ts'
import { suiteFolder } from '../../support/scratch.ts'
import { avro, serializer } from './support.ts'

const directory = suiteFolder()
const instance = await DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false' })
const duckdb = await instance.connect()
afterAll(() => {
  duckdb.closeSync()
  instance.closeSync()
})

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const USER_COLUMNS = "COLUMNS(lambda c: c NOT LIKE 'kafka_%')"
let written = 0

/** Returns the selected columns of each row as DuckDB prints them. */
async function select(files: readonly BuiltFile[], columns = USER_COLUMNS): Promise<unknown[][]> {
  const paths = files.map(({ content }) => {
    const path = join(directory, `${written++}.parquet`)
    writeFileSync(path, content)
    return `'${path}'`
  })
  const from = `read_parquet([${paths.join()}], union_by_name = true)`
  const rows = `SELECT ${columns} FROM ${from} ORDER BY kafka_partition, kafka_offset`
  return (await duckdb.runAndReadAll(`SELECT COLUMNS(*)::VARCHAR FROM (${rows})`)).getRows()
}

function run(
  records: readonly (Uint8Array | Partial<NewRecord>)[],
  schemas: readonly (SchemaSource | null)[] = [],
  job: Partial<ConvertJob> = {},
): Converted {
  const whole = records.map((record) => ({
    ...{ timestampMs: 1000, key: null, value: null },
    ...(record instanceof Uint8Array ? { value: record } : record),
  }))
  return convert(
    {
      kind: 'convert',
      slices: [{ partition: 3, from: 0 }],
      columns: FIRST_COLUMNS,
      schemas: new Map(schemas.map((schema, at) => [at + 1, schema])),
      hasSubject: false,
      ...job,
    },
    [buildBatch(whole, { codec: 'lz4' }, JOB_TOOLS)],
    JOB_TOOLS,
  )
}

/** Converts one value for each pair of a schema and its JSON. */
const runEach = (pairs: readonly (readonly [SchemaSource, unknown])[], job = {}): Converted =>
  run(
    pairs.map(([schema, json], at) => serializer(at + 1, schema)(json)),
    pairs.map(([schema]) => schema),
    job,
  )

const reasonsOf = async ({ deadLetters }: Converted): Promise<unknown[]> =>
  deadLetters.length === 0 ? [] : (await select(deadLetters, 'reason')).flat()
const described = ({ schema }: Columns): string[] =>
  schema.fields.slice(5).map(({ id, name, type }) => `${id} ${name} ${JSON.stringify(type)}`)

test('A record without a schema keeps its text, key, headers and time', async () => {
  const headers = [
    { key: bytes('a'), value: bytes('1') },
    { key: Uint8Array.of(0xff), value: null },
  ]
  const result = run([
    { value: bytes('grüß'), key: Uint8Array.of(0xfe), headers, timestampMs: 2 * DAY_MS + 1 },
    { value: null, timestampMs: -1 },
    { value: bytes(''), timestampMs: 2 ** 52 },
    Uint8Array.of(0xc3, 0x28),
  ])
  const printed = "[{'key': a, 'value': 1}, {'key': \ufffd, 'value': NULL}]"
  const columns = 'kafka_partition, epoch_ms(kafka_timestamp), kafka_key, kafka_headers, value'
  expect(await select(result.files, columns)).toEqual([
    ['3', '172800001', '\\xFE', printed, 'grüß'],
    ['3', null, null, '[]', null],
    ['3', null, null, '[]', ''],
  ])
  expect(result.files.map(({ day, rows }) => `${day}: ${rows}`)).toEqual(['2: 1', 'null: 2'])
  expect(await select(result.deadLetters, 'kafka_offset, value, reason')).toEqual([
    ['3', '\\xC3(', 'The value has no schema and is not UTF-8'],
  ])
})

const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })
const POINT = { type: 'record', name: 'Point', fields: [{ name: 'on', type: ['null', 'boolean'] }] }
const NESTED = avro(
  ['grid', { type: 'array', items: ['null', { type: 'array', items: 'int' }] }],
  ['points', { type: 'map', values: ['null', POINT] }],
  ['either', ['null', 'long', 'string']],
  ['next', ['null', 'Event']],
)
const EMPTY = { grid: [], points: {}, either: null, next: null }
const FULL = {
  grid: [[1, 2], null, [], [3]],
  points: { a: { on: true }, b: null, c: { on: null }, d: { on: false } },
  either: 'x',
  next: EMPTY,
}

test('Every kind of value reaches DuckDB unchanged', async () => {
  const schema = avro(
    ['long', 'long'],
    ['float', 'float'],
    ['day', logical('int', 'date')],
    ['at', logical('long', 'local-timestamp-millis')],
    ...[9, 18, 19, 38].map((precision): [string, unknown] => {
      return [`d${precision}`, logical('bytes', 'decimal', { precision, scale: 2 })]
    }),
    ['kind', { type: 'enum', name: 'Kind', symbols: ['A', 'B'] }],
    ['nothing', 'null'],
  )
  const [d19, d38] = [`-${'9'.repeat(17)}.99`, `${'9'.repeat(36)}.99`]
  const json =
    '{"long":-9223372036854775808,"float":1.5,"day":"1969-12-31","at":"2026-01-02T03:04:05.678",' +
    `"d9":"-0.01","d18":"12.50","d19":"${d19}","d38":"${d38}","kind":"B","nothing":null}`
  expect(await select(runEach([[schema, json]]).files)).toEqual([
    [
      ...['-9223372036854775808', '1.5', '1969-12-31', '2026-01-02 03:04:05.678'],
      ...['-0.01', '12.50', d19, d38, 'B'],
    ],
  ])
  const write = serializer(1, NESTED)
  expect(await select(run([write(FULL), write(EMPTY), {}], [NESTED]).files)).toEqual([
    [
      '[[1, 2], NULL, [], [3]]',
      "{a={'on': true}, b=NULL, c={'on': NULL}, d={'on': false}}",
      "{'long': NULL, 'string': x}",
      JSON.stringify(EMPTY),
    ],
    ['[]', '{}', null, null],
    [null, null, null, null],
  ])
})

test('Columns are added, widened and renamed, in any order of the schemas', async () => {
  const first = [avro(['n', 'int'], ['old', 'string']), { n: 1, old: 'a' }] as const
  const second = [
    avro(['n', 'long'], ['new', 'string', { aliases: ['old'] }], ['more', 'boolean']),
    { n: 2, new: 'b', more: true },
  ] as const
  const expected = ['9 n "long"', '10 new "string"', '11 more "boolean"']
  const reversed = [serializer(2, second[0])(second[1]), serializer(1, first[0])(first[1])]
  expect(described(run(reversed, [first[0], second[0]]).columns)).toEqual(expected)
  const { columns } = runEach([first, second])
  expect(described(columns)).toEqual(expected)
  const late = runEach([first], { columns })
  expect(late.columns).toEqual(columns)
  expect(await select(late.files)).toEqual([['1', 'a', null]])
})

const proto = (fields: string): SchemaSource => {
  return { type: 'PROTOBUF', references: [], text: `syntax = "proto3"; message M { ${fields} }` }
}

test('A Protobuf column has its newer name, even if the older schema comes later', () => {
  const [older, newer] = [proto('string a = 1;'), proto('string b = 1;')]
  const { columns } = run([serializer(2, newer)({ b: 'x' })], [older, newer])
  const late = run([serializer(1, older)({ a: 'y' })], [older, newer], { columns })
  expect(described(late.columns)).toEqual(['9 b "string"'])
})

test('A Protobuf field keeps its column when its number gets another name', () => {
  const schemas = [proto('string a = 1;'), proto('string b = 1; uint64 c = 2;')] as const
  const [older, newer] = [serializer(1, schemas[0])({ a: 'x' }), serializer(2, schemas[1])({})]
  const { columns } = run([older, newer, older], schemas)
  expect(described(columns)).toEqual(['9 b "string"', '10 c "decimal(20, 0)"'])
})

test('Long aliases do not inflate the metadata', () => {
  const { columns } = runEach([[avro(['a', 'int', { aliases: ['x'.repeat(600_000)] }]), { a: 1 }]])
  expect(described(columns)).toEqual(['9 a "int"'])
  expect(JSON.stringify(columns).length).toBeLessThan(2000)
})

test('A schema that would give the table too many columns changes none', async () => {
  const wide = (letter: string) =>
    avro(
      ...Array.from(
        { length: 1200 },
        (_, at) => [`${letter}${at}`, 'int', { default: 0 }] as const,
      ),
    )
  const result = runEach([
    [wide('a'), {}],
    [wide('b'), {}],
  ])
  expect(await reasonsOf(result)).toEqual([expect.stringContaining('over 2000 columns')])
  expect(described(result.columns)).toHaveLength(1200)
})

test('Bad payloads become dead letters, and leave no half row', async () => {
  const times = avro(['text', 'string'], ['at', logical('long', 'timestamp-millis')])
  const plain = serializer(1, avro(['text', 'string'], ['at', 'long']))
  const nulls = avro(['all', { type: 'array', items: 'null' }])
  const result = run(
    [
      bytes('not Avro'),
      plain({ text: 'half', at: 1 }).subarray(0, -1),
      plain('{"text":"distant","at":9223372036854775807}'),
      plain({ text: 'whole', at: 1 }),
      Uint8Array.of(0, 0, 0, 0, 2, 0x80, 0xb4, 0x89, 0x13, 0),
      Uint8Array.of(0, 0, 0, 0, 3, 0),
    ],
    [times, nulls, null],
    { hasSubject: true },
  )
  expect(await reasonsOf(result)).toEqual([
    expect.stringContaining('does not start with a schema id'),
    expect.stringMatching(/^The field at /),
    expect.stringMatching(/^The field all /),
    'The value names the schema 3, which the registry does not have',
  ])
  expect(await select(result.files, 'text')).toEqual([['distant'], ['whole']])
})

test('A schema whose shared types expand to millions of columns nests less deeply', async () => {
  let type: unknown = 'int'
  for (let level = 0; level < 10; level++) {
    const inner = (at: number): unknown => (at === 0 || level === 0 ? type : `T${level - 1}`)
    const fields = [0, 1, 2, 3].map((at) => ({ name: `f${at}`, type: inner(at) }))
    type = { type: 'record', name: `T${level}`, fields }
  }
  const result = runEach([[avro(['wide', ['null', type]]), { wide: null }]])
  expect(await reasonsOf(result)).toEqual([])
  expect(result.columns.lastId).toBeLessThan(2000)
})

test('A small payload that would fill gigabytes of columns is refused', async () => {
  const fields = Array.from({ length: 500 }, (_, at) => ({ name: `f${at}`, type: 'int' }))
  const items = ['null', { type: 'record', name: 'Wide', fields }]
  const all = Array.from({ length: 40_000 }, () => null)
  const result = runEach([[avro(['all', { type: 'array', items }]), { all }]])
  expect(await reasonsOf(result)).toEqual(['The value has too many nested values for one row'])
})

const SYMBOLS = { type: 'array', items: { type: 'enum', name: 'E', symbols: ['A'.repeat(50_000)] } }
/** An Avro array of 1,000 items of one zero byte. */
const ZEROS = [0xd0, 0x0f, ...Array<number>(1000).fill(0), 0]

test.each([
  ['a column', avro(['all', SYMBOLS]), ZEROS],
  ['JSON text', avro(['all', SYMBOLS], ['next', ['null', 'Event']]), [0, 2, ...ZEROS, 0]],
])('A kilobyte of symbols that would put 50 MB into %s is refused', async (_, schema, payload) => {
  const result = run([Uint8Array.of(0, 0, 0, 0, 1, ...payload)], [schema])
  expect(await reasonsOf(result)).toEqual([expect.stringContaining('too many items for its size')])
})

test('convert() ends its job once tiny payloads have cost too much work', () => {
  // Each claims 24,000 items, which are paid for before the first turns out to be missing.
  const claim = Uint8Array.of(0, 0, 0, 0, 1, 0x80, 0xf7, 0x02)
  const schema = avro(['all', { type: 'array', items: 'int' }])
  const { stop, deadLetters } = run(Array<Uint8Array>(2000).fill(claim), [schema])
  expect(stop).toEqual({ slice: 0, offset: deadLetters[0]?.rows })
})

test('convert() stops at an unknown schema, and reports all that follow', () => {
  const schema = avro(['n', 'int'])
  const records = [1, 1, 2, 1, 3].map((id) => serializer(id, schema)({ n: 0 }))
  const result = run([...records, bytes('bad')], [schema], { slices: [{ partition: 3, from: 1 }] })
  expect(result).toMatchObject({ stop: { slice: 0, offset: 2 }, wanted: [2, 3], deadLetters: [] })
  expect(result.files.map(({ origin }) => origin.offsets)).toEqual([[[3, 1, 1]]])
})

test('convert() bounds its files if every record has another day', () => {
  const { files, stop } = run(
    Array.from({ length: 4000 }, (_, at) => ({ timestampMs: at * DAY_MS })),
  )
  expect(stop).toBeNull()
  expect(files).toHaveLength(41)
  expect(files.at(-1)).toMatchObject({ day: ANY_DAY, rows: 3960 })
})

test('Statistics bound the values, and are absent where they could mislead', () => {
  const schema = avro(['n', 'int'], ['text', ['null', 'string']], ['x', 'double'])
  const rows = [
    { n: -1, text: 'b', x: 1 },
    { n: 258, text: 'z'.repeat(40), x: 'NaN' },
    { n: 0, text: null, x: 2 },
  ]
  const [file] = run(rows.map(serializer(1, schema)), [schema]).files
  expect(file?.statistics.filter(({ id }) => id > 8)).toEqual([
    { id: 9, nulls: 0, lower: Uint8Array.of(255, 255, 255, 255), upper: Uint8Array.of(2, 1, 0, 0) },
    { id: 10, nulls: 1, lower: bytes('b'), upper: bytes(`${'z'.repeat(31)}{`) },
    { id: 11, nulls: 0, lower: null, upper: null },
  ])
})

test('rewrite() keeps exactly the rows from the log start on, across pages', async () => {
  const write = serializer(1, NESTED)
  const records = Array.from({ length: 300 }, (_, at) =>
    write(at % 3 === 0 ? EMPTY : { ...FULL, either: String(at).repeat(4000) }),
  )
  const files = [0, 1].flatMap(
    (partition) => run(records, [NESTED], { slices: [{ partition, from: 0 }] }).files,
  )
  const contents = files.map(({ content }) => content)
  const checksums = files.map(({ origin }) => origin.crc32c)
  const job = { kind: 'rewrite', day: 0, checksums, starts: [101] } as const
  const result = rewrite(job, contents, JOB_TOOLS)
  const merged = must('file' in result ? result.file : null, 'There is a file')
  const columns = 'kafka_offset, grid, points, md5(either.string), next'
  expect(await select([merged], columns)).toEqual((await select(files, columns)).slice(101))
  expect(merged.origin.offsets).toEqual([
    [0, 101, 299],
    [1, 0, 299],
  ])
  must(contents[1], 'There are two').fill(7, 100, 101)
  expect(rewrite(job, contents, JOB_TOOLS)).toEqual({ damagedAt: 1 })
})

test('plain JSON needs no pattern of its schema', async () => {
  const text = JSON.stringify({ properties: { a: { type: 'string', pattern: '(a)\\1' } } })
  const versions = [{ type: 'JSON', text, references: [] }] as const
  const converted = run([bytes('{"a":"aa"}')], [], { hasSubject: true, versions })
  expect(converted.deadLetters).toEqual([])
  expect(await select(converted.files)).toEqual([['aa']])
})
