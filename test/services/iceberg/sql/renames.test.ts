// A value stands under another name than its schema's only if the registry confirms the rename, and
// a query reports every other case. These run against a real broker with a directory as bucket.
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { services as wired } from '../../../../src/cli/wiring.ts'
import { startBroker, type RunningBroker } from '../../../../src/main.ts'
import { runCli } from '../../../support/cli.ts'
import type { Http } from '../../../edge/cluster/fixture.ts'
import { suiteFolder } from '../../../support/scratch.ts'
import { register, send } from '../../schemas/payloads/support.ts'

const services = wired as Required<typeof wired>
vi.setConfig({ testTimeout: 180_000, hookTimeout: 180_000 })
const folder = suiteFolder()
const storeOf = (name: string): string => pathToFileURL(join(folder, name)).href
const TABLE = ['--store', storeOf('bucket')]
const ICEBERG = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
const POLL = { timeout: 60_000, interval: 200 }
const UNCONFIRMED = 'the registry cannot confirm'
let broker: RunningBroker
let topics = 0

const url = (): string => `http://127.0.0.1:${broker.http.port}`
const http: Http = (path, init) => fetch(url() + path, init)
const put = (path: string, body: object) => send(http, path, body, { method: 'PUT' })

beforeAll(async () => {
  const address = { host: '127.0.0.1', port: 0 }
  const [dataDir, store] = [join(folder, 'data'), storeOf('bucket')]
  mkdirSync(join(folder, 'second'))
  const settings = { 'store.mirrors': `second=${storeOf('second')}` }
  broker = await startBroker({ dataDir, store, settings, kafka: address, http: address })
  await put('/config', { compatibility: 'NONE' })
})
afterAll(async () => {
  await broker.close()
})

/** `net<price` is an Avro field with an alias, and `net=1` a Protobuf field. */
function schemaOf(name: string, words: readonly string[]): object {
  if (words[0]?.includes('=')) {
    const body = words.map((word) => `int32 ${word};`).join(' ')
    return { schemaType: 'PROTOBUF', schema: `syntax = "proto3"; message ${name} { ${body} }` }
  }
  const fields = words
    .map((word) => word.split('<'))
    .map(([own, ...aliases]) => ({ name: own, type: 'int', aliases }))
  return { schema: JSON.stringify({ type: 'record', name, fields }) }
}

/**
 * Runs steps on a new topic. A list of fields registers a version and sends a record of ones, or
 * none after `unused`. `delete` and `purge` take a version, or else the whole subject.
 */
async function story(steps: string, settings = {}, suffix = 'value'): Promise<string> {
  const topic = `t${topics++}`
  const subject = `/subjects/${topic}-${suffix}`
  await put(`/v1/topics/${topic}`, { partitions: 1, settings })
  let count = 0
  for (const step of steps.split(', ').filter(Boolean)) {
    const [verb = '', ...rest] = step.split(' ')
    const path = subject + (rest[0] ? `/versions/${rest[0]}` : '')
    if (verb === 'delete' || verb === 'purge') {
      await http(path, { method: 'DELETE' })
      if (verb === 'purge') await http(`${path}?permanent=true`, { method: 'DELETE' })
    } else if (verb === 'mode') await put(`/mode/${topic}-${suffix}?force=true`, { mode: rest[0] })
    else if (verb === 'unused') await send(http, `${subject}/versions`, schemaOf(topic, rest))
    else if (verb === 'elsewhere')
      await send(http, `/subjects/x${topic}/versions`, schemaOf(topic, rest))
    else {
      const words = verb === 'guid' ? rest : [verb, ...rest]
      const { id, guid } = await send(http, `${subject}/versions`, schemaOf(topic, words))
      const ones = step.includes('=')
        ? [0, ...words.flatMap((word) => [8 * Number(word.at(-1)), 1])]
        : words.map(() => 2)
      const prefix =
        verb === 'guid'
          ? Buffer.from(`01${String(guid).replaceAll('-', '')}`, 'hex')
          : [0, 0, 0, 0, Number(id)]
      const value = { base64: Buffer.of(...prefix, ...ones).toString('base64') }
      await send(http, `/v1/topics/${topic}/records`, [{ value }])
      if (settings !== ICEBERG) continue
      const table = async () => (await http(`/iceberg/v1/namespaces/topics/tables/${topic}`)).text()
      await expect.poll(table, POLL).toContain(`"total-records":"${++count}"`)
    }
  }
  return topic
}

/** Returns the warnings, or else the names of each row's values. */
async function answer(sql: string, ...flags: string[]): Promise<string> {
  const target = ['--bootstrap', `127.0.0.1:${broker.kafka.port}`, '--url', url(), ...flags]
  const { code, out, err } = await runCli(
    ['query', sql, '--strict', '--format', 'ndjson', ...target],
    { services },
  )
  const namesIn = (line: string): string =>
    Object.entries(JSON.parse(line) as object)
      .flatMap(([name, value]) => (value === null || name.startsWith('kafka_') ? [] : name))
      .sort()
      .join(' ')
  return code === 0 ? out.trim().split('\n').map(namesIn).join(', ') : err
}
const all = (topic: string, ...flags: string[]) =>
  answer(`FROM ${topic} ORDER BY kafka_offset`, ...flags)

test.each([
  ['a, b<a, delete 2, c<a b', 'c, b, b c'],
  ['a, b<a, delete 2, a b, b, delete 3', 'a, b, a b, b'],
  ['a, b<a, delete 2, unused a c, a b, purge 3, delete 1', 'a, b, a b'],
  ['a, b<a, elsewhere b<a, purge 2, a b', 'a, b, a b'],
  ['a, unused a c, b<a, delete 3, purge 2', 'a, b'],
  ['guid a, guid b<a, delete 2, guid a b', 'a, b, a b'],
  ['a, b<a, b a, delete, unused b a', 'b, b, a b'],
  ['a, b<a, b<a c, delete 3', 'b, b, b c'],
  ['a, b<a, b, mode IMPORT, delete 2, mode READWRITE, unused b<a c', 'b, b, b'],
  ['unused a, b, b<a', 'b, b'],
  ['unused a, b, unused b<a, b c', 'b, b c'],
  ['unused a b, b, b<a', 'b, b'],
  ['a, b, c<a<b', 'c, c, c'],
  ['unused a, unused b<a, a c, b<a c', 'b c, b c'],
  ['a, unused b<a, a c, a<b c', 'a, a c, a c'],
  ['a b, b<a, c<b', 'b c, c, c'],
  ['a=1, b=1, delete, unused b=1', 'b, b'],
  ['a=1, a=1 c=2, delete 2, b=1', 'b, b c, b'],
  ['unused a=1 b=2, c=1 a=2 b=3', 'a b c'],
])('a query follows the renames that the subject has kept: %s', async (steps, names) => {
  expect(await all(await story(steps))).toBe(names)
})

test.each([
  ['a, b<a, b a, mode IMPORT, delete 2', UNCONFIRMED],
  ['a=1, delete, b=1', UNCONFIRMED],
  ['a=1 b=2, c=1 a=2 b=3', 'b may be mixed up'],
  ['a=1 b=2, b=1', 'was renumbered'],
  ['a, unused b<a, b c', 'b may lack the values in a'],
  ['a, unused b<a, unused c<b, c', 'c may lack the values in a'],
  ['a, unused b<a, unused b c', 'b may lack the values in a'],
  ['a, b<a, a c, b<a c', 'b may lack the values in a'],
  ['a, b<a, delete 2, a c, b<a', 'b may lack the values in a'],
  ['a, b<a, c<a b', 'c may lack the values in b'],
  ['a, b, unused b<a, b c', 'b may lack the values in a'],
])('a query reports a name that is in doubt: %s', async (steps, warning) => {
  expect(await all(await story(steps))).toContain(warning)
})

test('a query of the new name gets the values that a late alias has left behind', async () => {
  expect(await answer(`SELECT b FROM ${await story('a, b, b<a')}`)).toBe('b, b, b')
})

test('subjects that disagree about a rename leave it in doubt', async () => {
  expect(await all(await story('a, b<a, delete 2, a b', {}, 'Row'))).toBe('a, b, a b')
  const topic = await story('a, b<a, delete 2, a b, elsewhere b<a', {}, 'Row')
  expect(await all(topic)).toContain(UNCONFIRMED)
})

test.each([
  ['a=1, purge, b=1', UNCONFIRMED],
  ['a=1, a=1 b=2, purge 2, a=1 c=2', UNCONFIRMED],
  ['a=1, b=1, purge 1, b=1', 'b, b, b'],
  ['elsewhere a=1, elsewhere b=1, unused c=1, a=1, purge 1, b=1', 'b, b'],
  ['a, unused b<a, b', 'b may lack the values in a'],
  ['a, a k, purge 1, unused b<a k, a k c', 'a may have values of two fields'],
  ['a, b<a a, purge 1, c<b a', 'c, a c, a c'],
  ['a, b<a, c<b, purge 2, c<b', 'c, c, c, c'],
  ['a x, b<a x, b y<x, purge 2, b y<x', 'b y, b y, b y, b y'],
])('a table knows its renames after their versions are gone: %s', async (steps, text) => {
  expect(await all(await story(steps, ICEBERG), ...TABLE)).toContain(text)
})

test('a query says that it may not read the subject', async () => {
  const topic = await story('a, unused b<a, b')
  const proxy = createServer(({ url: path = '' }, response) => {
    if (path.startsWith('/subjects')) response.writeHead(403).end('{}')
    else
      void http(path).then(async (reply) =>
        response.writeHead(reply.status).end(await reply.text()),
      )
  })
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve))
  const through = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`
  const text = await all(topic, '--url', through).finally(() => proxy.close().closeAllConnections())
  expect(text).toContain('renames cannot be checked')
})

test('a warning does not depend on how a query reaches a field', async () => {
  const topic = await story('')
  const object = (properties: object) => ({ type: 'object', properties })
  for (const [top, inner] of [
    ['a.b', 'N'],
    ['a_b', 'n'],
  ] as const) {
    const integer = { type: 'integer' }
    const schema = object({ id: integer, [top]: integer, item: object({ [inner]: integer }) })
    const id = await register(http, `${topic}-value`, schema, 'JSON')
    await send(http, `/v1/topics/${topic}/records?schema=${id}`, [{ value: { id: 1 } }])
  }
  for (const select of ['a_b', "item['n']", 'unnest(item)'])
    expect(await answer(`SELECT ${select} FROM ${topic}`)).toContain('fits several fields')
  expect(await answer(`SELECT id FROM ${topic}`)).toBe('id, id')
})

test('a query reports plain JSON that has two names of one field', async () => {
  const topic = await story('b<a')
  await send(http, `/v1/topics/${topic}/records`, [{ value: { a: 1 } }, { value: { b: 1 } }])
  expect(await all(topic)).toBe('b, b value, b value')
  await send(http, `/v1/topics/${topic}/records`, [{ value: { a: 1, b: 2 } }])
  expect(await all(topic)).toContain('b has several of its names in 1 record')
})

test('a query says that the table is in another store', async () => {
  const topic = await story('a', { ...ICEBERG, 'tier.stores': 'second,main' })
  expect(await all(topic, ...TABLE)).toContain('this store lacks its Iceberg table')
})

test('a query refuses a damaged file in a directory', async () => {
  const topic = await story('damaged', ICEBERG)
  for (const file of globSync(join(folder, 'bucket/**/*.parquet'))) {
    const bytes = readFileSync(file)
    if (bytes.includes('damaged')) writeFileSync(file, bytes.fill(0xff, 30, 31))
  }
  expect(await answer(`SELECT count(*) FROM ${topic}`, ...TABLE)).toMatch(/parquet.* damaged/)
})
