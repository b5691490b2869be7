// `produce --schema`, `consume --decode`, `query` and Parquet exports, against a real broker with
// its threads and a directory as its bucket. The last test stops the broker.
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { services as wired } from '../../../../src/cli/wiring.ts'
import { startBroker, type RunningBroker } from '../../../../src/main.ts'
import { readTable } from '../../../../src/services/iceberg/core/reader.ts'
import { runCli } from '../../../support/cli.ts'
import type { Http } from '../../../edge/cluster/fixture.ts'
import { suiteFolder } from '../../../support/scratch.ts'
import { VALIDATED, order, register, send } from './support.ts'

const services = wired as Required<typeof wired>
vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 })
const PATIENT = { timeout: 150_000, interval: 200 }
const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const folder = suiteFolder()
const store = pathToFileURL(join(folder, 'bucket')).href
let broker: RunningBroker

const url = (): string => `http://127.0.0.1:${broker.http.port}`
const http: Http = (path, init) => fetch(url() + path, init)
const brokers = (): string[] => ['--bootstrap', `127.0.0.1:${broker.kafka.port}`, '--url', url()]
const cli = (words: string[], input = '') =>
  runCli([...words, ...brokers()], { input: [input], services })

async function csv(sql: string, flags = brokers()): Promise<string[]> {
  const { code, out, err } = await runCli(['query', sql, '--format', 'csv', ...flags], { services })
  // Only these topics have odd records.
  const isOdd = /FROM ("web.clicks"|odd)|JOIN "web.clicks"/.test(sql)
  expect([code, isOdd ? err.replaceAll(/^warning: .*\n/gm, '') : err]).toEqual([0, ''])
  return out.trimEnd().split('\n').slice(1)
}

async function create(name: string, settings: object): Promise<string> {
  const created = await send(
    http,
    `/v1/topics/${name}`,
    { partitions: 2, settings },
    { method: 'PUT' },
  )
  expect(created).toMatchObject({ status: 201 })
  return created['id'] as string
}

async function post(topic: string, records: object[]): Promise<void> {
  expect(await send(http, `/v1/topics/${topic}/records`, records)).toMatchObject({ status: 200 })
}

beforeAll(async () => {
  const settings = { 'tier.check.interval.ms': '100', 'tier.snapshot.interval.ms': '100' }
  broker = await startBroker({
    dataDir: join(folder, 'data'),
    store,
    settings,
    kafka: { host: '127.0.0.1', port: 0 },
    http: { host: '127.0.0.1', port: 0 },
  })
})
afterAll(async () => {
  await broker.close()
})

test('the command line encodes, the broker validates, and the command line decodes', async () => {
  await create('orders', { ...VALIDATED, ...TIERED })
  await register(http, 'base', order())
  const references = [{ name: 'shop.Order', subject: 'base', version: 1 }]
  const schema = JSON.stringify({
    type: 'record',
    name: 'Sale',
    fields: [{ name: 'sold', type: 'shop.Order' }],
  })
  await send(http, '/subjects/orders-value/versions', { schema, references })
  // The last test needs these schemas in the archive as early as the records.
  expect(await (await http('/v1/topics/_schemas')).json()).toMatchObject({ settings: TIERED })
  const line = '{"sold":{"id":9007199254740993}}\n'
  expect(
    await cli(['produce', 'orders', '--schema', 'latest'], `${line}{"sold":{}}\n`),
  ).toMatchObject({
    code: 1,
    err: expect.stringContaining("record 2: the value's field sold.id is missing") as string,
  })
  expect((await cli(['produce', 'orders'], line)).err).toMatch(/no schema id.*INVALID_RECORD/)
  expect(await cli(['consume', 'orders', '--decode', '--until-end'])).toMatchObject({ out: line })
  expect(await csv('SELECT sold.id FROM orders')).toEqual(['9007199254740993'])
})

test('consume --decode warns once of records that it prints undecoded', async () => {
  await create('orphans', {})
  await cli(['produce', 'orphans', '--partition', '0'], '\0\0\0\x7f\x7fa\n'.repeat(2))
  const { err } = await cli(['consume', 'orphans', '--decode', '--until-end'])
  expect(err.match(/warning.*/g)).toEqual([expect.stringMatching(/offset 0.*not registered/)])
})

test('consume --decode warns once of a value that it leaves out', async () => {
  await create('wider', {})
  const schema = 'syntax = "proto3"; message M { int32 a = 1; }'
  const id = String.fromCharCode(await register(http, 'wider-value', schema, 'PROTOBUF'))
  await cli(['produce', 'wider', '--partition', '0'], `\0\0\0\0${id}\0\b\x01\x10\x02\n`.repeat(2))
  const { out, err } = await cli(['consume', 'wider', '--decode', '--until-end'])
  expect(out).toBe('{"a":1}\n'.repeat(2))
  expect(err.match(/warning.*/g)).toEqual([expect.stringMatching(/offset 0.*is left out/)])
})

test('the fields of JSON values are columns, and every record is a row', async () => {
  await create('web.clicks', TIERED)
  await post('web.clicks', [
    {
      key: 'a',
      value: { page: '/', ms: 1, user: { name: 'ada' }, value: 7, Page: 1 },
      timestamp: '2020-01-01T10:00:00Z',
    },
    { value: '{"page":"/b","ms":2.5,"id":-9007199254740993}', timestamp: '2020-01-02T10:00:00Z' },
    { value: { page: '\u001b[2J', ms: 3 }, timestamp: '2020-01-01T23:59:59.999Z' },
    ...[null, 'text', { base64: '/w==' }].map((value) => ({ key: 'b', value })),
  ])
  const from = 'FROM "web.clicks"'
  expect(
    await csv(`SELECT count(*), sum(ms), max(id), max("user".name), sum(value) ${from}`),
  ).toEqual(['6,6.5,-9007199254740993,ada,7'])
  expect(await csv(`SELECT count(kafka_value), hex(max(kafka_bytes)) ${from};`)).toEqual(['4,FF'])
  const day = `SELECT page, ms ${from} WHERE kafka_timestamp::DATE = '2020-01-01' ORDER BY ms DESC`
  expect((await cli(['query', day])).out).toBe('page     ms\n\\x1b[2J   3\n/         1\n')
  expect(await csv(`SELECT page ${from} WHERE kafka_timestamp::DATE = '2019-01-01'`)).toEqual([])
  expect((await cli(['query', `SELECT min(id) AS id ${from}`, '--format', 'ndjson'])).out).toBe(
    '{"id":-9007199254740993}\n',
  )
  const file = join(folder, 'out.parquet')
  writeFileSync(file, (await cli(['query', day, '--format', 'parquet'])).bytes)
  expect(await csv(`SELECT count(*) FROM '${file}' JOIN "web.clicks" USING (page)`)).toEqual(['2'])
  expect(await cli(['query', 'FROM nothing'])).toMatchObject({
    code: 1,
    err: expect.stringContaining('nothing') as string,
  })
  expect(await cli(['query', 'SELEC 1'])).toMatchObject({ code: 2 })
})

test('commands and tables use the ids of their own context', async () => {
  const fields = (name: string) => ({ type: 'record', name: 'R', fields: [{ name, type: 'long' }] })
  const id = await register(http, ':.eu:visits-value', fields('seconds'))
  await register(http, ':.us:trips-value', fields('miles'))
  await register(http, ':.eu:trips-value', fields('seconds'))
  await register(http, 'cents-value', fields('cents'))
  const tabled = { ...TIERED, 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  await create('visits', tabled)
  await create('trips', { ...tabled, 'confluent.schema.validation.context.name': '.us' })
  for (const [topic, column] of Object.entries({ visits: 'seconds', trips: 'miles' })) {
    const sent = await cli(['produce', topic, '--schema', String(id)], `{"${column}":7}`)
    expect(sent).toMatchObject({ code: 0 })
    expect((await cli(['consume', topic, '--decode', '--until-end'])).out).toBe(`{"${column}":7}\n`)
    // The default context has the id too, and only trips names its own.
    const { out, err } = await cli(['query', `SELECT ${column} FROM ${topic}`, '--format', 'csv'])
    expect([out, err.includes('context.name')]).toEqual([`${column}\n7\n`, topic === 'visits'])
    const table = async () => (await http(`/iceberg/v1/namespaces/topics/tables/${topic}`)).text()
    await expect.poll(table, PATIENT).toContain(`"${column}"`)
  }
  // Without a table, a query of the archive must find the schemas itself.
  await register(http, ':.us:rides-value', fields('miles'))
  await register(http, ':.eu:rides-value', fields('seconds'))
  await create('rides', { ...TIERED, 'confluent.schema.validation.context.name': '.us' })
  await cli(['produce', 'rides', '--schema', 'latest'], '{"miles":7}')
  const archived = (sql: string) =>
    runCli(['query', sql, '--format', 'csv', '--store', store], { services })
  await expect
    .poll(async () => (await archived('SELECT seconds FROM visits')).out, PATIENT)
    .toBe('seconds\n7\n')
  await expect
    .poll(async () => (await archived('SELECT miles FROM rides')).out, PATIENT)
    .toBe('miles\n7\n')
})

test('a query orders schemas by their versions, and keeps the values of plain JSON', async () => {
  const record = (...fields: object[]) => ({ type: 'record', name: 'Bill', fields })
  const second = record(
    { name: 'total', type: 'double', aliases: ['sum'] },
    { name: 'sum', type: 'long', default: 0 },
  )
  await register(http, 'drafts-value', second)
  await create('bills', {})
  for (const [schema, json] of [
    [record({ name: 'sum', type: 'long' }), '{"sum":1}'],
    [second, '{"total":2,"sum":30}'],
  ] as const) {
    await register(http, 'bills-value', schema)
    await cli(['produce', 'bills', '--schema', 'latest', '--partition', '0'], json)
  }
  expect(await csv('SELECT sum(total)::INT, sum(sum)::INT FROM bills')).toEqual(['3,30'])
  await create('codes', {})
  await register(http, 'codes-value', record({ name: 'code', type: 'string' }))
  await cli(['produce', 'codes', '--schema', 'latest', '--partition', '0'], '{"code":"a"}')
  await cli(['produce', 'codes', '--partition', '0'], '{"code":"AB12"}')
  await register(http, 'codes-value', record({ name: 'code', type: 'bytes' }))
  await http('/subjects/codes-value/versions/1', { method: 'DELETE' })
  const { out, err } = await cli(['query', "SELECT max(code) AS m FROM codes WHERE code < 'a'"])
  expect(out).toContain('AB12')
  // Without a table the JSON stays text, so no version can change it.
  expect(err).toBe('')
})

test('produce follows the latest schema while its input lasts', async () => {
  await create('pipe', {})
  await register(http, 'pipe-value', order())
  async function* input(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('{"id":1}\n')
    await register(http, 'pipe-value', order({ name: 'n', type: 'int', default: 0 }))
    yield Buffer.from('{"id":2,"n":3}\n')
  }
  const words = ['produce', 'pipe', '--schema', 'latest', ...brokers()]
  expect(await runCli(words, { input: input(), services })).toMatchObject({ code: 0 })
  expect(await csv('SELECT n FROM pipe WHERE id = 2')).toEqual(['3'])
})

test('a topic has the columns of its schema while empty, and plain JSON fills them', async () => {
  await create('readings', { ...VALIDATED, ...TIERED, 'schema.plain.json': 'true' })
  await register(http, 'readings-value', order({ name: 'value', type: 'double' }))
  const sql = 'SELECT count(id), sum(value) FROM readings'
  expect(await csv(sql)).toEqual(['0,'])
  const produce = (line: string, ...flags: string[]) =>
    cli(['produce', 'readings', '--partition', '0', ...flags], line)
  await produce('{"id":1,"value":2}', '--schema', 'latest')
  await produce('{"id":2,"value":1.5}')
  expect(await csv(sql)).toEqual(['2,3.5'])
  const archived = () => runCli(['query', sql, '--format', 'csv', '--store', store], { services })
  await expect.poll(async () => (await archived()).out, PATIENT).toMatch(/\n2,3.5\n/)
})

test('a failed query names its fault in the terms of the user', async () => {
  const errorOf = async (sql: string): Promise<string> => (await cli(['query', sql])).err
  expect(await errorOf('FROM shop.orders')).toBe(
    'stratalog: There is no topic or file shop.orders; put a name with a dot in double quotes\n',
  )
  expect(await errorOf('FROM ORDERS')).toBe('stratalog: There is no topic or file ORDERS\n')
  expect(await errorOf('SELECT sale FROM orders')).toMatch(/"sale" not found.*"sold"[^^]*$/)
  expect(await errorOf('SHOW TABLES')).toContain("'stratalog topic list'")
  expect(await csv("SELECT count(*), '; --' FROM orders; -- all; of them\n")).toEqual(['1,; --'])
})

test('no JSON value breaks a query or becomes SQL', async () => {
  await create('odd', {})
  const name = `a'b"c\\/~0); --`
  const deep = '['.repeat(300_000) + ']'.repeat(300_000)
  const values = [
    `{"deep":${deep},"empty":{},"ids":[\t18446744073709551615]}`,
    JSON.stringify({ [name]: { [name]: '[[' }, '': 1, '\0': 2, deep: [1], ['__proto__']: 3 }),
  ]
  await post(
    'odd',
    values.map((value) => ({ value })),
  )
  const column = `"${name.replaceAll('"', '""')}"`
  const select = `max(length(deep)), max(empty), max(ids[1]), max(${column}.${column})`
  expect(await csv(`SELECT ${select} FROM (FROM odd)`)).toEqual([
    '600000,{},18446744073709551615,[[',
  ])
})

test('a large schema is registered and compared without the main thread', async () => {
  const fields = Array.from({ length: 30_000 }, (_, n) => `string f${n} = ${n + 20_000};`)
  const proto = (count: number) =>
    `syntax = "proto3"; message M { ${fields.slice(0, count).join(' ')} }`
  await register(http, 'wide', proto(29_999), 'PROTOBUF')
  const [main, all] = [process.threadCpuUsage(), process.cpuUsage()]
  await register(http, 'wide', proto(30_000), 'PROTOBUF')
  const share = process.threadCpuUsage(main).user / process.cpuUsage(all).user
  expect(share).toBeLessThan(0.3)
})

test('an export in Parquet holds every record', async () => {
  const file = join(folder, 'export.parquet')
  const exported = async (path: string, select: string): Promise<string[]> => {
    writeFileSync(
      file,
      new Uint8Array(await (await http(`/v1/archive/${path}format=parquet`)).arrayBuffer()),
    )
    return csv(`SELECT ${select} FROM '${file}'`)
  }
  expect(await exported('web.clicks?', 'count(*), count(value), hex(max(kafka_bytes))')).toEqual([
    '6,4,FF',
  ])
  expect(await exported('web.clicks?to=5&', 'count(*)')).toEqual(['0'])
  expect(await exported('orders?decode=true&', "value->>'$.sold.id'")).toEqual(['9007199254740993'])
  await create('large', {})
  await post(
    'large',
    Array.from({ length: 100 }, (_, n) => ({ value: String(n).padEnd(100_000, ' ') })),
  )
  expect(await exported('large?', 'count(*), sum(value::INT)')).toEqual(['100,4950'])
})

test('a query sees each record once while its table grows', async () => {
  const iceberg = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  const id = await create('steps', { ...iceberg, 'retention.ms': '-1' })
  const bucket = await (await services.tier()).openStore(store)
  const sql = `SELECT count(*), count(DISTINCT n) FROM steps WHERE kafka_timestamp >= '2020-01-02'`
  for (let round = 1; round <= 3; round++) {
    // Times go back and forth, and transactions leave markers between the records.
    const steps = [2, 1, 3, 1].map((day, at) => ({
      ...{ partition: at >> 1, timestamp: `2020-01-0${day}T00:00:00Z` },
      value: { n: 4 * round + at },
    }))
    expect(await send(http, '/v1/transactions', { records: { steps } })).toMatchObject({
      status: 200,
    })
    const expected = [`${2 * round},${2 * round}`]
    await expect.poll(() => csv(sql), PATIENT).toEqual(expected)
    expect(await csv(sql, ['--store', store, ...brokers()])).toEqual(expected)
    if (round > 1) continue
    await expect.poll(async () => (await readTable(bucket, id))?.files[0], PATIENT).toBeDefined()
  }
  await bucket.close()
})

test('a query joins an Iceberg table to the later records, and then needs no broker', async () => {
  const iceberg = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
  const id = await create('sales', { ...VALIDATED, ...iceberg, 'retention.ms': '-1' })
  const items = (field: object) => ({
    name: 'items',
    type: { type: 'array', items: { type: 'record', name: 'Item', fields: [field] } },
  })
  await register(http, 'sales-value', order(items({ name: 'n', type: 'int' })))
  await post(
    'sales',
    [1, 2].map((n) => ({ value: { id: n, items: [{ n }] }, timestamp: `2020-01-0${n}T00:00:00Z` })),
  )
  const bucket = await (await services.tier()).openStore(store)
  await expect.poll(async () => (await readTable(bucket, id))?.files.length, PATIENT).toBe(2)
  const [first] = (await readTable(bucket, id))?.files.filter(({ day }) => day === 18_262) ?? []
  await bucket.close()
  const alter = ['topic', 'alter', 'sales', '--config', 'iceberg.commit.interval.ms=86400000']
  expect(await runCli([...alter, ...brokers().slice(0, 2)])).toMatchObject({ code: 0 })
  await register(
    http,
    'sales-value',
    order(items({ name: 'amount', type: 'long', aliases: ['n'] })),
  )
  await post('sales', [{ value: { id: 3, items: [{ amount: 3 }] } }])
  const sql = 'SELECT id, items[1].amount FROM sales ORDER BY id'
  expect(await csv(sql, ['--store', store, ...brokers()])).toEqual(['1,1', '2,2', '3,3'])
  const count = (topic: string) =>
    runCli(['query', `SELECT count(${topic})`, '--format', 'csv', '--store', store], { services })
  await expect
    .poll(async () => (await count('sold) FROM (FROM orders')).out, PATIENT)
    .toMatch(/\n1\n/)
  await expect
    .poll(async () => (await count('*) FROM (FROM "web.clicks"')).out, PATIENT)
    .toMatch(/\n6\n/)
  await broker.close()
  // Another day's file is not even opened.
  rmSync(join(folder, 'bucket', first?.key ?? ''))
  expect(
    await csv("SELECT id FROM sales WHERE kafka_timestamp::DATE = '2020-01-02'", [
      '--store',
      store,
    ]),
  ).toEqual(['2'])
  expect(await csv('SELECT sold.id FROM orders', ['--store', store])).toEqual(['9007199254740993'])
})
