// A query changes no value, or says so. These run against a real broker with a directory as bucket.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { defused } from '../../../../edge/archive/rows.ts'
import { services as wired } from '../../../../src/cli/wiring.ts'
import { startBroker, type RunningBroker } from '../../../../src/main.ts'
import { literal } from '../../../../src/services/iceberg/commands/sql/engine.ts'
import { doubtsOf } from '../../../../src/services/iceberg/commands/sql/joined.ts'
import { FIRST_COLUMNS } from '../../../../src/services/iceberg/core/format/columns.ts'
import { runCli } from '../../../support/cli.ts'
import type { Http } from '../../../edge/cluster/fixture.ts'
import { suiteFolder } from '../../../support/scratch.ts'
import { register, send } from '../../schemas/payloads/support.ts'

const services = wired as Required<typeof wired>
vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 })
const folder = suiteFolder()
const store = pathToFileURL(join(folder, 'bucket')).href
let broker: RunningBroker
let topics = 0

const url = (): string => `http://127.0.0.1:${broker.http.port}`
const http: Http = (path, init) => fetch(url() + path, init)
const brokers = (): string[] => ['--bootstrap', `127.0.0.1:${broker.kafka.port}`, '--url', url()]
const query = (sql: string, format = 'ndjson', flags = brokers()) =>
  runCli(['query', sql, '--format', format, ...flags], { services })

/** Returns the lines of a result that must come without a warning. */
async function lines(sql: string, format = 'ndjson'): Promise<string[]> {
  const { code, out, err } = await query(sql, format, [...brokers(), '--strict'])
  expect([code, err]).toEqual([0, ''])
  return out.trimEnd().split('\n')
}

/** A value with the fields of its Avro record, or a value without a schema. */
type Sent = string | { base64: string } | [Record<string, unknown>, string]

async function topicOf(values: readonly Sent[], settings = {}): Promise<string> {
  const name = `t${topics++}`
  await send(http, `/v1/topics/${name}`, { partitions: 1, settings }, { method: 'PUT' })
  await send(http, `/config/${name}-value`, { compatibility: 'NONE' }, { method: 'PUT' })
  for (const value of values) {
    let [path, body] = [`/v1/topics/${name}/records`, JSON.stringify([{ value }])]
    if (Array.isArray(value)) {
      const schema = JSON.stringify(record(value[0], 'Row'))
      const { id } = await send(http, `/subjects/${name}-value/versions`, { schema })
      ;[path, body] = [`${path}?schema=${String(id)}`, `[{"value":${value[1]}}]`]
    }
    const headers = { 'content-type': 'application/json' }
    const response = await http(path, { method: 'POST', body, headers })
    expect(response.status, await response.text()).toBe(200)
  }
  return name
}

function record(fields: Record<string, unknown>, name = 'Inner'): object {
  const all = Object.entries(fields).map(([field, type]) => ({ name: field, type }))
  return { type: 'record', name, fields: all }
}

const decimal = (scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision: 9, scale })
const column = (...values: string[]) => topicOf(values.map((value) => `{"a":${value}}`))
const ordered = (select: string, topic: string): string =>
  `SELECT ${select} FROM ${topic} ORDER BY kafka_offset`

async function throughParquet(sql: string): Promise<string[]> {
  const file = join(folder, 'out.parquet')
  const { err, bytes } = await query(sql, 'parquet')
  expect(err).toBe('')
  writeFileSync(file, bytes)
  return lines(`FROM '${file}'`)
}

beforeAll(async () => {
  const address = { host: '127.0.0.1', port: 0 }
  const settings = { 'tier.check.interval.ms': '100', 'tier.snapshot.interval.ms': '100' }
  const dataDir = join(folder, 'data')
  broker = await startBroker({ dataDir, store, settings, kafka: address, http: address })
})
afterAll(async () => {
  await broker.close()
})

describe('JSON without a schema', () => {
  test.each([
    ['BIGINT', '1541815603606036481', '-9223372036854775808'],
    ['HUGEINT', '18446744073709551615', '-1', '123456789012345678901234567890'],
    ['DOUBLE', '0.30000000000000004', '1.7976931348623157e308', '5e-324'],
    ['DECIMAL(38,1)', '9007199254740993.0', '2.5', '883406386745030.3'],
    ['DECIMAL(38,22)', '0.1234567890123456789012', '-1.0000000000000000000000'],
    ['VARCHAR', '"2024-01-01"', '"00000000-0000-0000-0000-00000000000A"', '"007"', '"\\u0000"'],
    ['JSON[]', '[0.1234567890123456789012,"1234567890123456789"]'],
    [
      'STRUCT(b DECIMAL(38,20)[], c VARCHAR, d BOOLEAN)',
      '{"b":[0.12345678901234567891],"c":"x\\" -1.5","d":true}',
    ],
  ])('keeps values as %s', async (type, ...values) => {
    const topic = await column(...values)
    const expected = values.map((value) => `{"a":${value}}`)
    expect(await lines(`SELECT DISTINCT typeof(a) AS t FROM ${topic}`)).toEqual([`{"t":"${type}"}`])
    expect(await lines(ordered('a', topic))).toEqual(expected)
    expect(await throughParquet(ordered('a', topic))).toEqual(expected)
  })

  test('a fraction or a long number elsewhere rounds no id', async () => {
    const topic = await topicOf([
      '{"id":1541815603606036481,"n":9007199254740993,"note":"parcel 00123456789012345678 sent"}',
      '{"id":1541815603606036483,"n":0.5}',
    ])
    expect(await throughParquet(ordered('id, typeof(id) AS type, n', topic))).toEqual([
      '{"id":1541815603606036481,"type":"BIGINT","n":9007199254740993.0}',
      '{"id":1541815603606036483,"type":"BIGINT","n":0.5}',
    ])
  })

  test('a field of text stays text beside other values', async () => {
    const topic = await column('"ok"', '"ok"', '500', '{"b":0.12345678901234567891}')
    const sql = `SELECT count(*) AS n FROM ${topic} WHERE a LIKE 'ok%' AND a = 'ok'`
    expect(await lines(sql)).toEqual(['{"n":2}'])
    expect(await lines(`${ordered('a', topic)} OFFSET 2`, 'table')).toEqual([
      'a',
      '500',
      '{"b":0.12345678901234567891}',
    ])
  })

  test.each([
    ['max(a)', '10', ['9', '10', '"99"'], 'a is null in 1 record where it is no number'],
    ['sum(a)', '19', ['9', '10', 'true'], 'a is null in 1 record where it is no number'],
    ['count(a)', '2', ['true', 'false', '1'], 'where it is no boolean'],
    ['sum(a.b)', '3', ['{"b":1}', '{"b":2}', '"x"'], 'where it is no object'],
    ['sum(a[1])', '3', ['[1]', '[2]', '[null,"x"]'], 'a[] is null in 1 record'],
    ['sum(a.b)', '3', ['{"b":1}', '{"b":2}', '{"B":4}'], '"a.B" of 1 record is left out'],
    ['min(a)', '9007199254740993', ['9007199254740993', '1e400'], 'fit no BIGINT'],
    ['sum(a)', '3', ['1', '2,"a":4'], 'a is repeated in 1 record'],
    ['sum(a.b)', '3', ['{"b":1}', '{"b":2,"b":4}'], 'a has a repeated member in 1 record'],
    ['sum(a[1]."/".b)', '1', ['[{"/":{"b":1,"b":2}}]', '[]'], 'repeated member in 1 record'],
    ['sum(a)', '3', ['null,"A":4', '1', '2'], '"A" of 1 record is left out'],
    ['sum(a)', '3', ['1', '2', '4,"cut'], '1 record could not be decoded'],
  ])('%s is %s beside an odd record: %j', async (select, answer, values, warning) => {
    const sql = `SELECT ${select} AS x FROM ${await column(...values)}`
    const { code, out, err } = await query(sql)
    expect([code, out]).toEqual([0, `{"x":${answer}}\n`])
    expect(err).toContain(warning)
    const strict = await query(sql, 'ndjson', [...brokers(), '--strict'])
    expect(strict).toMatchObject({ code: 1, out: '' })
    expect(strict.err).toContain(warning)
  })

  test('a name may start with a byte order mark', async () => {
    const topic = await topicOf(['{"\ufeffid":7}'])
    expect(await lines(`SELECT COLUMNS('id$') FROM ${topic}`, 'csv')).toContain('7')
  })

  test('a field is a column unless the record itself has its name', async () => {
    const topic = await topicOf(['{"kafka_topic":"a","kafka_offset":7,"":1}'])
    expect(await lines(ordered('kafka_topic, kafka_offset', topic), 'csv')).toContain('a,0')
    expect((await query(`FROM ${topic}`)).err).toMatch(/"kafka_offset".*\n.*"" of 1 record/)
  })
})

describe('a field that changes', () => {
  const list = (type: string) => ({ type: 'array', items: record({ b: type }) })
  const map = (type: string) => ({ type: 'map', values: type })
  const date = { type: 'int', logicalType: 'date' }
  const avro = (type: unknown, json: string): Sent => [{ a: type }, `{"a":${json}}`]

  test.each<[string, Sent[], string[]]>([
    ['int to double', [avro('int', '5'), avro('double', '2.5')], ['5.0', '2.5']],
    [
      'long to double',
      [avro('long', '9007199254740993'), avro('double', '0.1')],
      ['9007199254740993.000000000000000000', '0.100000000000000000'],
    ],
    ['a scale', [avro(decimal(1), '"1.5"'), avro(decimal(3), '"0.125"')], ['1.5', '0.125']],
    ['string to bytes', [avro('string', '"a"'), avro('bytes', '"/w=="')], ['"a"', '"\\\\xFF"']],
    [
      'in a list',
      [avro(list('int'), '[{"b":5}]'), avro(list('double'), '[{"b":2.5}]')],
      ['[{"b":5.0}]', '[{"b":2.5}]'],
    ],
    ['JSON to int', ['{"a":2.5}', avro('int', '5'), '{"a":1}'], ['2.5', '5.0', '1.0']],
    ['int to JSON', [avro('int', '5'), '{"a":2.5}', '{"a":1}'], ['5.0', '2.5', '1.0']],
    ['to a decimal', ['{"a":0.1}', avro(decimal(2), '"1.25"')], ['0.10', '1.25']],
    [
      'to a date',
      ['{"a":"2024-01-01"}', avro(date, '"2024-01-02"')],
      ['"2024-01-01"', '"2024-01-02"'],
    ],
    ['to a string', ['{"a":7}', avro('string', '"x"')], ['"7"', '"x"']],
    ['to a map', ['{"a":{"k":1}}', avro(map('int'), '{"l":2}')], ['{"k":1}', '{"l":2}']],
    [
      'to a record',
      ['{"a":{"c":"x","b":1}}', avro(record({ b: 'int' }), '{"b":2}')],
      ['{"b":1,"c":"x"}', '{"b":2,"c":null}'],
    ],
  ])('is one column: %s', async (_, values, expected) => {
    const own = "COLUMNS(lambda c: c != 'value' AND c NOT LIKE 'kafka%')"
    const topic = await topicOf(values)
    expect(await lines(ordered('a', topic))).toEqual(expected.map((a) => `{"a":${a}}`))
    expect(await lines(ordered(own, topic), 'csv')).toContain('a')
  })

  test.each<[Sent, Sent, RegExp]>([
    [avro('int', '5'), avro('string', '"x"'), /text .* 1 record; see a__int, a__string/],
    [avro('int', '5'), avro(date, '"2024-01-02"'), /text .* 2 records; see a__int, a__date/],
  ])('is reported where only text holds its values: %j, %j', async (first, second, warning) => {
    const { out, err } = await query(ordered('a', await topicOf([first, second])))
    expect(out).toMatch(/^\{"a":"5"\}\n\{"a":"(x|2024-01-02)"\}\n$/)
    expect(err).toMatch(warning)
  })

  test('is reported where no type holds all its values', async () => {
    const topic = await topicOf([avro('long', '9007199254740993'), avro('double', '1e300')])
    expect((await query(ordered('a', topic))).err).toMatch(/1 record .*see a__long, a__double/)
    expect(await lines(ordered('a__long', topic), 'csv')).toContain('9007199254740993')
    const stray = await topicOf([avro('int', '5'), '{"a":"n/a"}'])
    expect(await query(`SELECT sum(a) AS a FROM ${stray}`)).toMatchObject({
      out: '{"a":5}\n',
      err: expect.stringContaining('a is rounded or null in 1 record') as string,
    })
  })
})

describe('a version whose records are not read', () => {
  const proto = (body: string): string => `syntax = "proto3"; ${body}`
  const event = (...fields: [string, string, ...string[]][]) => ({
    ...record({}, 'Row'),
    fields: fields.map(([name, type, ...aliases]) => ({ name, type, aliases })),
  })

  /** Sends one value of each version that has one. Returns the rows of the first `count`. */
  async function rowsOf(count: number, ...versions: [string | object, object?, string?][]) {
    const topic = await topicOf([])
    for (const [schema, value, message] of versions) {
      const type = typeof schema === 'string' ? 'PROTOBUF' : 'AVRO'
      const id = await register(http, `${topic}-value`, schema, type)
      const path = `/v1/topics/${topic}/records?schema=${id}${message ? `&message=${message}` : ''}`
      if (value) expect(await send(http, path, [{ value }])).toMatchObject({ status: 200 })
    }
    const times = await lines(ordered('epoch_ms(kafka_timestamp)', topic), 'csv')
    const own = "COLUMNS(lambda c: c NOT LIKE 'kafka%')"
    const where = `epoch_ms(kafka_timestamp) <= ${times[count]} AND kafka_offset < ${count}`
    return lines(ordered(own, `${topic} WHERE ${where}`))
  }

  test('gives a reused Protobuf name to its new field', async () => {
    const rows = await rowsOf(
      1,
      [
        proto('message A { int32 amount = 1; } message M { int32 amount = 1; }'),
        { amount: 12 },
        'M',
      ],
      [
        proto('message A { int32 amount = 1; } message M { int32 euros = 1; int32 amount = 2; }'),
        { euros: 7, amount: 700 },
        'M',
      ],
    )
    expect(rows).toEqual(['{"euros":12,"amount":null}'])
  })

  test('renames a field inside a message that it repeats', async () => {
    const rows = await rowsOf(
      1,
      [proto('message M { N n = 1; } message N { int32 a = 1; }'), { n: { a: 1 } }],
      [
        proto('message M { repeated N n = 1; } message N { int32 b = 1; int32 a = 2; }'),
        { n: [{ b: 2 }] },
      ],
    )
    expect(rows).toEqual(['{"n":[{"b":1,"a":null}]}'])
  })

  test('renames nothing, and a query that may have skipped its records says so', async () => {
    const topic = await topicOf([[{ price: 'int' }, '{"price":1}']])
    await register(http, `${topic}-value`, { ...event(['net', 'int', 'price']), name: 'Row' })
    expect(await lines(`SELECT price FROM ${topic}`)).toEqual(['{"price":1}'])
    const { out, err } = await query(
      `SELECT price FROM ${topic} WHERE kafka_timestamp > '2001-01-01'`,
    )
    expect([out, err]).toEqual(['{"price":1}\n', expect.stringContaining('version 2 renames')])
  })
})

describe('a value of a JSON Schema that is not in its column', () => {
  const integers = (...names: string[]) => {
    const properties = Object.fromEntries(names.map((name) => [name, { type: 'integer' }]))
    return { type: 'object', properties }
  }
  const nested = (item: object) => ({ properties: { in: { type: 'array', items: item } } })
  async function topicWith(...values: [object | null, string][]): Promise<string> {
    const topic = await topicOf([])
    for (const [schema, json] of values) {
      const id = schema && (await register(http, `${topic}-value`, schema, 'JSON'))
      const path = `/v1/topics/${topic}/records${id === null ? '' : `?schema=${id}`}`
      expect(await send(http, path, `[{"value":${json}}]`)).toMatchObject({ status: 200 })
    }
    return topic
  }

  test('is kept if the schema does not declare it', async () => {
    const topic = await topicWith([integers('a'), '{"a":1}'], [integers('a'), '{"a":2,"b":[7]}'])
    expect(await lines(ordered("a, additional_properties['b'] AS b", topic))).toEqual([
      '{"a":1,"b":null}',
      '{"a":2,"b":"[7]"}',
    ])
  })

  test.each<[string, RegExp, ...[object | null, string][]]>([
    ['b', /1 record .*see b_raw/, [integers('b'), '{"b":1}'], [integers('b'), '{"b":1e30}']],
    ['b', /1 record .*see addi/, [integers('a'), '{"b":2}'], [integers('a', 'b'), '{"b":1}']],
    ['b', /1 record .*see addi/, [null, '{"b":1}'], [integers('a'), '{"b":2}']],
    ['"in"[1].b', /in is .* 1 record/, [nested(integers('b')), '{"in":[{"b":1},{"b":1e30}]}']],
  ])('is reported: %s, %s', async (field, warning, ...values) => {
    const { out, err } = await query(`SELECT sum(${field}) AS x FROM ${await topicWith(...values)}`)
    expect([out, err]).toEqual(['{"x":1}\n', expect.stringMatching(warning)])
  })
})

test('plain JSON gives the same answer before and after records with a schema', async () => {
  const schema = 'syntax = "proto3"; message M { int32 order_id = 1; int32 qty = 2; }'
  for (const order of [
    [0, 1],
    [1, 0],
  ]) {
    const topic = await topicOf([])
    const id = await register(http, `${topic}-value`, schema, 'PROTOBUF')
    const sent = [
      ['', { orderId: 1 }],
      [`?schema=${id}`, { order_id: 2, qty: 6 }],
    ] as const
    for (const [path, value] of order.map((at) => sent[at as 0 | 1])) {
      await send(http, `/v1/topics/${topic}/records${path}`, [{ value }])
    }
    expect(await lines(`SELECT sum(order_id), avg(qty) FROM ${topic}`, 'csv')).toContain('3,6.0')
  }
})

test('all sources agree about stray records and a move between encodings', async () => {
  const reading = (value: number): Sent => [{ value: 'double' }, `{"value":${value}}`]
  const rest = ['{"value":4,"unit":"C"}', reading(2.5), { base64: '/w==' }]
  const iceberg = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  const archive = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
  const made = []
  for (const settings of [iceberg, archive]) {
    made.push(await topicOf(['test', reading(1), ...rest], settings))
    made.push(await topicOf([reading(1), 'test', ...rest], settings))
  }
  for (const topic of made) {
    const sql = `SELECT count(*), sum(value), max(unit), min(kafka_value) FROM ${topic}`
    for (const flags of [['--store', store], ['--store', store, ...brokers()], brokers()]) {
      const answer = async () => {
        const { out, err } = await query(sql, 'csv', flags)
        return [out.split('\n')[1], err.match(/\d+ records? could not be decoded/g)?.length]
      }
      await expect.poll(answer, { timeout: 15_000, interval: 300 }).toEqual(['5,7.5,C,test', 2])
    }
  }
})

test('a query of fields is warned of rows that an older release has written', () => {
  const old = { ...FIRST_COLUMNS, rules: 1 }
  for (const rules of [1, 2]) {
    expect(doubtsOf({ ...old, rules }, ['a'])).toEqual([expect.stringMatching(/older.*rebuild/)])
  }
  expect([doubtsOf(old, []), doubtsOf(FIRST_COLUMNS, ['a'])]).toEqual([[], []])
})

test('a decimal that may have a length is null, and the query says so', async () => {
  const topic = await topicOf([])
  const id = await register(http, `${topic}-value`, decimal(2), 'AVRO')
  const records = [
    [4, 2, 5],
    [4, 0xd2],
  ].map((bytes) => ({ value: { base64: Buffer.of(0, 0, 0, 0, id, ...bytes).toString('base64') } }))
  await send(http, `/v1/topics/${topic}/records`, records)
  const { out, err } = await query(ordered('value, value_raw[:16] AS raw', topic))
  expect(out).toBe('{"value":null,"raw":"2626.61, or 5.17"}\n{"value":12.34,"raw":null}\n')
  expect(err).toMatch(/value is .*null in 1 record.*see value_raw/)
})

test('a query of the bucket says if that holds no records of a topic', async () => {
  const sql = `SELECT count(*) AS n FROM ${await column('1')}`
  await expect
    .poll(() => query(sql, 'ndjson', ['--store', store]), { timeout: 60_000, interval: 300 })
    .toMatchObject({ out: '{"n":0}\n', err: expect.stringContaining('add --bootstrap') as string })
  expect(await query(sql, 'ndjson', ['--store', store, '--strict'])).toMatchObject({ code: 1 })
  const both = await query(sql, 'ndjson', ['--store', store, ...brokers()])
  expect(both).toMatchObject({ out: '{"n":1}\n', err: '' })
})

const ICEBERG = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
const fromTable = (sql: string) =>
  expect.poll(() => query(sql, 'ndjson', ['--store', store]), { timeout: 60_000, interval: 300 })
const warned = (out: string, text: string) => ({
  out: `${out}\n`,
  err: expect.stringContaining(text) as string,
})

describe('a table without an archive', () => {
  async function tableOf(...versions: [string, object][]): Promise<string> {
    const topic = await topicOf([], ICEBERG)
    for (const [body, value] of versions) {
      const id = await register(http, `${topic}-value`, `syntax = "proto3"; ${body}`, 'PROTOBUF')
      await send(http, `/v1/topics/${topic}/records?schema=${id}`, [{ value }])
    }
    return topic
  }
  const message = (label: string, fields: string): string =>
    `message M { ${label} N n = 1; } message N { ${fields} }`

  test('joins the columns of nested fields', async () => {
    const topic = await tableOf(
      [message('', 'string s = 1; repeated int32 a = 2;'), { n: { s: 'x', a: [1] } }],
      [message('', 'repeated string s = 1; repeated double a = 2;'), { n: { s: ['y'], a: [2.5] } }],
      [message('repeated', 'repeated string t = 1;'), { n: [{ t: ['z'] }] }],
    )
    const rows = ['{"t":["x"],"a":[1.0]}', '{"t":["y"],"a":[2.5]}', '{"t":["z"],"a":null}']
    const out = rows.map((row) => `{"n":[${row}]}\n`).join('')
    await fromTable(ordered('n', topic)).toMatchObject({ out, err: '' })
  })

  test('warns if it joins two fields that have had one name', async () => {
    const topic = await tableOf(
      [message('', 'int32 a = 1;'), { n: { a: 1 } }],
      [message('repeated', 'int32 a = 2;'), { n: [{ a: 2 }] }],
    )
    const sql = `SELECT count(n) AS x FROM ${topic}`
    await fromTable(sql).toMatchObject(warned('{"x":2}', 'the values of n are spread'))
  })
})

test('a rebuild that would lose a row stops, and --accept-loss ends it', async () => {
  const id = await register(http, 'elsewhere', record({ kept: 'int' }))
  const base64 = Buffer.of(0, 0, 0, 0, id, 2).toString('base64')
  const topic = await topicOf([{ base64 }], ICEBERG)
  await fromTable(`SELECT kept FROM ${topic}`).toMatchObject({ out: '{"kept":1}\n' })
  const cli = (...words: string[]) =>
    runCli(['topic', ...words, ...brokers().slice(0, 2)], { services })
  await cli('alter', topic, '--config', 'confluent.schema.validation.context.name=.empty')
  const stopped = await cli('rebuild-iceberg', topic)
  expect([stopped.code, stopped.err]).toEqual([
    1,
    expect.stringMatching(/offset 0 .*--accept-loss/),
  ])
  await fromTable(`SELECT kept FROM ${topic}`).toMatchObject({ out: '{"kept":1}\n' })
  expect(await cli('rebuild-iceberg', topic, '--accept-loss')).toMatchObject({ code: 0 })
  const sql = `SELECT count(kafka_error) AS x FROM ${topic}`
  await fromTable(sql).toMatchObject(warned('{"x":1}', '1 record could not be decoded'))
  expect(await cli('rebuild-iceberg', topic)).toMatchObject({ code: 0 })
})

test('naming a split column changes no other value of a table', async () => {
  const topic = await topicOf([], ICEBERG)
  for (const [at, items] of ['int', 'double'].entries()) {
    const xs = { name: 'xs', type: { type: 'array', items } }
    const fields = [xs, { name: 'fee', type: 'int', default: at }]
    await register(http, `${topic}-value`, { ...record({}), fields })
    await send(http, `/v1/topics/${topic}/records`, [{ value: { xs: [1] } }])
    await fromTable(`SELECT sum(fee) AS x FROM ${topic}`).toMatchObject({ out: `{"x":${at}}\n` })
  }
  const sql = `SELECT sum(fee) AS x, count(xs) AS n FROM ${topic}`
  expect((await query(sql, 'ndjson', ['--store', store, ...brokers()])).out).toBe('{"x":1,"n":2}\n')
})

test('a query of a namespace of the catalog says what to read instead', async () => {
  const topic = await column('1')
  expect((await query(`FROM dead_letters.${topic}`)).err).toContain(
    `Dead letters are rows of their topic: FROM "${topic}" WHERE kafka_error IS NOT NULL`,
  )
  expect((await query(`FROM topics.${topic}`)).err).toContain(`without its namespace: "${topic}"`)
  expect(await lines(`FROM ${topic} WHERE kafka_error IS NOT NULL`)).toEqual([''])
})

describe('a doubt', () => {
  test('about plain JSON in a table warns the queries of that field', async () => {
    const topic = await topicOf([], ICEBERG)
    for (const unit of ['millis', 'micros']) {
      const at = { type: 'long', logicalType: `timestamp-${unit}` }
      await register(http, `${topic}-value`, record({ at, n: 'int' }))
    }
    await send(http, `/v1/topics/${topic}/records`, [{ value: { at: 1000, n: 1 } }])
    const sql = `SELECT count("at") AS x FROM ${topic}`
    await fromTable(sql).toMatchObject(warned('{"x":1}', 'different values of at'))
    await fromTable(`SELECT n FROM ${topic}`).toMatchObject({ out: '{"n":1}\n', err: '' })
  })

  test('about the context of an id is reported until the topic names one', async () => {
    const topic = await topicOf([[{ paid: 'int' }, '{"paid":5}']], ICEBERG)
    const sql = `SELECT paid FROM ${topic}`
    const { id } = (await (await http(`/subjects/${topic}-value/versions/1`)).json()) as { id: 1 }
    const schema = JSON.stringify(record({ refunded: 'int' }))
    await send(http, '/mode/:.eu:', { mode: 'IMPORT' }, { method: 'PUT' })
    await send(http, '/subjects/:.eu:other-value/versions', { schema, id })
    expect(await lines(sql)).toEqual(['{"paid":5}'])
    await send(http, `/subjects/:.eu:${topic}-value/versions`, { schema, id })
    expect(await query(sql)).toMatchObject(warned('{"paid":null}', 'context.name'))
    // The subjects of this topic have no ids, as with another strategy.
    const other = await topicOf(
      [{ base64: Buffer.of(0, 0, 0, 0, id, 2).toString('base64') }],
      ICEBERG,
    )
    await fromTable(`SELECT paid FROM ${other}`).toMatchObject(warned('{"paid":1}', 'context.name'))
    const read = http(`/v1/topics/${other}/partitions/0/records?offset=0&decode=true`)
    expect(await (await read).text()).toContain('stratalog-decode-warning')
    const set = ['--config', 'confluent.schema.validation.context.name=.']
    const altered = await runCli(['topic', 'alter', topic, ...set, ...brokers().slice(0, 2)], {
      services,
    })
    expect(altered).toMatchObject({ code: 0 })
    expect(await lines(sql)).toEqual(['{"paid":5}'])
  })

  test('about a name that fits two fields is reported to a query that has the name', async () => {
    const topic = await topicOf([
      [{ Amount: 'int', n: 'int' }, '{"Amount":1,"n":1}'],
      [{ amount: 'int' }, '{"amount":10}'],
    ])
    expect(await query(`SELECT sum(amount)::INT AS x FROM ${topic}`)).toMatchObject(
      warned('{"x":1}', 'Amount and amount__2'),
    )
    expect((await query(`FROM ${topic} WHERE amount > 0`)).err).toContain('fits several')
    expect(await lines(`SELECT max(n) + max(amount__2) AS x FROM ${topic}`)).toEqual(['{"x":11}'])
    expect(await lines(`FROM ${topic}`)).toHaveLength(2)
  })

  test.each([
    [
      'PROTOBUF',
      'syntax = "proto3"; message M { int32 a = 1; }',
      '\0\b\x01',
      '\0\b\x01\x10\x05',
      'own schema lacks',
    ],
    [
      'JSON',
      { properties: { a: { type: 'integer' } }, type: 'object' },
      '{"a":1,"b":"\\": :"}',
      '{"a":2, "a" :1}',
      'repeats a member',
    ],
  ] as const)(
    'about a value that %s drops is reported',
    async (type, text, whole, lossy, reason) => {
      const topic = await topicOf([])
      const id = await register(http, `${topic}-value`, text, type)
      const add = (payload: string) => {
        const base64 = Buffer.from([0, 0, 0, 0, id, ...Buffer.from(payload)]).toString('base64')
        return send(http, `/v1/topics/${topic}/records`, [{ value: { base64 } }])
      }
      const sql = `SELECT max(a) AS a FROM ${topic}`
      await add(whole)
      expect(await lines(sql)).toEqual(['{"a":1}'])
      await add(lossy)
      expect(await query(sql)).toMatchObject(warned('{"a":1}', reason))
    },
  )

  test.each([
    ['bare', '2626.61'],
    ['sized', '5.17'],
  ])('about a decimal ends if the topic says %s', async (form, text) => {
    const topic = await topicOf([], { ...ICEBERG, 'schema.avro.decimal.form': form })
    const id = await register(http, `${topic}-value`, decimal(2))
    const path = `/v1/topics/${topic}`
    const base64 = Buffer.of(0, 0, 0, 0, id, 4, 2, 5).toString('base64')
    await send(http, `${path}/records`, [{ value: { base64 } }])
    await send(http, `${path}/records?schema=latest`, [{ value: Number(text) }])
    const read = await http(`${path}/partitions/0/records?offset=0&decode=true&format=ndjson`)
    expect(await read.text()).toBe(`${text}\n${text}\n`)
    const sql = `SELECT DISTINCT value FROM ${topic}`
    expect(await lines(sql)).toEqual([`{"value":${text}}`])
    await fromTable(sql).toMatchObject({ out: `{"value":${text}}\n`, err: '' })
    const consumed = runCli(['consume', topic, '--decode', '--until-end', ...brokers()], {
      services,
    })
    expect((await consumed).out).toBe(`${text}\n${text}\n`)
  })

  test.each(['defaults', 'schema'])(
    'does not arise if a split field meets lost %s',
    async (lost) => {
      const topic = await topicOf([], ICEBERG)
      const version = (items: string, ...more: object[]) => ({
        type: 'record',
        name: 'Row',
        fields: [
          { name: 'sizes', type: { type: 'array', items } },
          { name: 'fee', type: 'int', default: 7 },
          ...more,
        ],
      })
      for (const items of ['int', 'double']) {
        const id = await register(http, `${topic}-value`, version(items))
        await send(http, `/v1/topics/${topic}/records?schema=${id}`, [{ value: { sizes: [1] } }])
      }
      await send(http, `/v1/topics/${topic}/records`, [{ value: { sizes: [1.5] } }])
      const all = { out: '{"fee":21,"n":3}\n' }
      await expect
        .poll(async () => (await http(`/iceberg/v1/namespaces/topics/tables/${topic}`)).text(), {
          timeout: 60_000,
        })
        .toContain('"total-records":"3"')
      for (const flag of lost === 'schema' ? ['', '?permanent=true'] : [])
        await http(`/subjects/${topic}-value/versions/1${flag}`, { method: 'DELETE' })
      await fromTable(`SELECT sum(fee)::INT AS fee, count(sizes) AS n FROM ${topic}`).toMatchObject(
        all,
      )
    },
  )

  test('about the topics that need a schema comes with its permanent deletion', async () => {
    const topic = await topicOf([[{ paid: 'int' }, '{"paid":5}']])
    const remove = (...flags: string[]) =>
      runCli(['schema', 'delete', `${topic}-value`, '--url', url(), ...flags], { services })
    expect(await remove()).toMatchObject({ code: 0, err: '' })
    expect((await remove('--permanent')).err).toContain(`The records of ${topic} may need`)
  })

  test('about the index of a message after a map is reported', async () => {
    const topic = await topicOf([])
    const nested = 'message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; }'
    const text = `syntax = "proto3"; message Events { map<string, string> labels = 1; ${nested} }`
    const id = await register(http, `${topic}-value`, text, 'PROTOBUF')
    const add = (index: number) => {
      const base64 = Buffer.of(0, 0, 0, 0, id, 4, 0, 2 * index, 8, 5).toString('base64')
      return send(http, `/v1/topics/${topic}/records`, [{ value: { base64 } }])
    }
    const sql = `SELECT sum(paid) AS paid, sum(refunded) AS refunded FROM ${topic}`
    for (const index of [0, 2]) await add(index)
    expect(await lines(sql)).toEqual(['{"paid":5,"refunded":5}'])
    await add(1)
    expect(await query(sql)).toMatchObject(warned('{"paid":5,"refunded":10}', 'index of a nested'))
  })
})

describe('a format', () => {
  test('CSV keeps text from being a formula, as the export does', async () => {
    const texts = ['=1+1', '+1 555', '@SUM(A1)', '-2+3', '-2.5', "'a", 'a;=b;-c', '\t=a', '\uff1da']
    const sql = `SELECT unnest([${texts.map(literal).join()}]) AS "=a", -1 AS n`
    expect(await lines(sql, 'csv')).toEqual(["'=a,n", ...texts.map((t) => `${defused(t)},-1`)])
    const others = "SELECT encode('=a') a, ['b;=c'] b, '' c, NULL::VARCHAR d, '=e'::ENUM('=e') e"
    expect(await lines(others, 'csv')).toContain(`'=a,['b;'=c'],"",,'=e`)
  })

  test('NDJSON is JSON for every value', async () => {
    const sql = `SELECT 'nan'::DOUBLE a, ['-inf'::FLOAT, 0.1] b, -0.5::DECIMAL(20, 20) c,
      'NaN :.5' d, '\\xFF\\x5C'::BLOB e, (0.1::FLOAT, 1) f, MAP {1: 0.1::FLOAT} g, 1 g`
    expect(await lines(sql)).toEqual([
      '{"a":"NaN","b":["-Infinity",0.1],"c":-0.50000000000000000000,"d":"NaN :.5",' +
        '"e":"\\\\xFF\\\\x5C","f":{"v1":0.1,"v2":1},"g":{"1":0.1},"g_1":1}',
    ])
  })

  test.each([
    'sum(9007199254740993)',
    "[{b: '999999999999999999999999999999'::HUGEINT}]",
    'MAP {9007199254740993::HUGEINT: 9007199254740993::UHUGEINT}',
    "INTERVAL '580063 hours 1 microsecond'",
    "TIMETZ '12:34:56+02'",
    "TIMESTAMP_NS '2024-01-01 00:00:00.123456789'",
  ])('Parquet keeps %s', async (value) => {
    expect(await throughParquet(`SELECT ${value} a`)).toEqual(await lines(`SELECT ${value} a`))
  })

  test('Parquet keeps the sign of a zero among many', async () => {
    const zero = "(['0.0', '-0.0'][range % 2 + 1])"
    for (const value of [`${zero}::DOUBLE`, `{b: [${zero}::FLOAT]}`]) {
      const sql = `SELECT ${value} a FROM range(100)`
      expect(await throughParquet(sql)).toEqual(await lines(sql))
    }
  })

  test('Parquet refuses an integer of 39 digits', async () => {
    const sql = `SELECT '1${'0'.repeat(38)}'::HUGEINT`
    expect(await query(sql, 'parquet')).toMatchObject({ code: 1, out: '' })
  })

  test.each([
    ["'a\u202eb\u2028\u009b'", 'a\\u202eb\\u2028\\x9b'],

    ['0.1::FLOAT', '0.1'],
    ["'infinity'::TIMESTAMPTZ", 'infinity'],
    ["'-infinity'::TIMESTAMP", '-infinity'],
    ["'infinity'::DATE", 'infinity'],
    ["DATE '0001-01-01' - 1", '0001-12-31 (BC)'],
    ["TIMESTAMP '1969-12-31 23:59:59.000001'", '1969-12-31 23:59:59.000001'],
    ['-0.05::DECIMAL(38, 2)', '-0.05'],
  ])('a table shows %s', async (value, text) => {
    expect((await lines(`SELECT ${value} a`, 'table'))[1]).toBe(text)
  })
})

test('a query says that its times lack a field, which SQL would take from elsewhere', async () => {
  const topic = await topicOf(['{"n":1}'])
  await send(http, `/v1/topics/${topic}/records`, [{ value: { user: 'a' }, timestamp: 1 }])
  const recent = `FROM ${topic} t WHERE kafka_timestamp > '2020-01-01'`
  expect((await query(`SELECT user ${recent}`)).err).toContain('selected times has the field user')
  const others = 'list_apply([t.n], lambda x: x), current_date, (SELECT max(range) FROM range(2))'
  await lines(`SELECT n AS m, value, ${others} ${recent} ORDER BY m`)
})

test('a query finds the fields that only a method or a pivot names', async () => {
  const topic = await column('"x"')
  expect(await lines(`SELECT a.upper() AS v FROM ${topic}`)).toEqual(['{"v":"X"}'])
  expect(await lines(`SELECT v FROM ${topic} UNPIVOT (v FOR k IN (a))`)).toEqual(['{"v":"x"}'])
})

test('a declared field keeps its values if a query has a column of its name', async () => {
  const fields = { kafka_value: 'string', kafka_bytes: 'int', kafka_json: 'int' }
  const value = '{"kafka_value":"v","kafka_bytes":3,"kafka_json":4}'
  const topic = await topicOf([[fields, value], '{"z":1}', { base64: '/w==' }])
  const select = 'max(kafka_value), sum(kafka_bytes), sum(z), count(kafka_bytes__2)'
  expect((await query(`SELECT ${select} FROM ${topic}`, 'csv')).out).toContain('v,3,1,1')
})

test('plain JSON fills a nested field under any of its names', async () => {
  const topic = await topicOf(['{"a":[{"unitPrice":1},{"unit_price":2}]}'])
  const schema = 'message M { repeated I a = 1; } message I { optional int32 unit_price = 1; }'
  const path = `/v1/topics/${topic}/records`
  const id = await register(http, `${topic}-value`, schema, 'PROTOBUF')
  await send(http, `${path}?schema=${id}`, { value: { a: [{ unitPrice: 4 }] } })
  const sql = `SELECT sum(i.unit_price) AS n FROM (SELECT unnest(a) AS i FROM ${topic})`
  expect(await lines(sql)).toEqual(['{"n":7}'])
  await send(http, path, { value: { a: [{ unitPrice: 1, unit_price: 2 }] } })
  expect((await query(sql)).err).toContain('a is rounded or null in 1 record')
})

test('a time of plain JSON that its column may misread is reported', async () => {
  const fields = {
    a: { type: 'int', logicalType: 'date' },
    b: { type: 'int', logicalType: 'time-millis' },
    c: { type: 'long', logicalType: 'timestamp-micros' },
  }
  const topic = await topicOf([
    [fields, '{"a":1,"b":1,"c":1}'],
    '{"a":"2030-01-01","c":"2030-01-01T00:00:00.123456000+02:00"}',
    '{"a":"2030-01-01T23:00:00Z","b":1,"c":"2030-01-01T00:00:00.123456789Z"}',
  ])
  const { err } = await query(`SELECT a, b, c FROM ${topic}`)
  expect(err.match(/\w(?= is rounded or null in 1 record)/g)).toEqual(['a', 'b', 'c'])
})

test('plain JSON fills a field under its json_name', async () => {
  const topic = await topicOf(['{"net-cost":1,"unitPrice":2,"in":[{"N":1}]}'])
  const schema = `message M {
    optional int32 unit_price = 1 [json_name = "net-cost"];
    optional int32 gross = 2 [json_name = "unitPrice"];
    repeated I items = 3 [json_name = "in"];
  }
  message I { optional int32 count = 1 [json_name = "N"]; }`
  const id = await register(http, `${topic}-value`, schema, 'PROTOBUF')
  const value = { 'net-cost': 10, unitPrice: 20, in: [{ N: 10 }] }
  await send(http, `/v1/topics/${topic}/records?schema=${id}`, { value })
  const sums = 'sum(unit_price) AS a, sum(gross) AS b, sum(items[1].count) AS c'
  expect(await lines(`SELECT ${sums} FROM ${topic}`)).toEqual(['{"a":11,"b":22,"c":11}'])
})

test('a query of a table finds a json_name that its writer has not noted', async () => {
  const topic = await topicOf(['{"cost":1}'], ICEBERG)
  await fromTable(`SELECT cost FROM ${topic}`).toMatchObject({ out: '{"cost":1}\n' })
  const schema = (options: string): string => `message M { optional int32 net = 1 ${options}; }`
  const id = await register(http, `${topic}-value`, schema(''), 'PROTOBUF')
  await send(http, `/v1/topics/${topic}/records?schema=${id}`, { value: { net: 10 } })
  const sql = `SELECT sum(net) AS n FROM ${topic}`
  await fromTable(sql).toMatchObject({ out: '{"n":10}\n' })
  await register(http, `${topic}-value`, schema('[json_name = "cost"]'), 'PROTOBUF')
  const answer = () => query(sql, 'ndjson', ['--store', store, ...brokers()])
  await expect.poll(answer, { timeout: 20_000 }).toMatchObject({ out: '{"n":11}\n', err: '' })
})
