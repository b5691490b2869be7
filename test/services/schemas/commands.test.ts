// Runs the schema commands against real brokers.
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import { runCli } from '../../support/cli.ts'
import { newFolder } from '../../support/folders.ts'

let source: RunningBroker
let target: RunningBroker
const folder = newFolder('store-schemas')

beforeAll(async () => {
  source = await startBroker({ memory: true })
  target = await startBroker({ memory: true })
}, 60_000)
afterAll(async () => {
  await Promise.all([source.close(), target.close()])
  rmSync(folder, { recursive: true })
})

const urlOf = ({ http }: RunningBroker): string => `http://127.0.0.1:${http.port}`
const run = (line: string, at = source) =>
  runCli(['schema', ...line.split(' '), '--url', urlOf(at)])

async function out(line: string, at = source): Promise<string> {
  const outcome = await run(line, at)
  expect([outcome.code, outcome.err]).toEqual([0, ''])
  return outcome.out
}

function file(text: string): string {
  writeFileSync(join(folder, 'schema.proto'), `syntax = "proto3"; ${text}`)
  return join(folder, 'schema.proto')
}

it('manages schemas, and imports them with their ids', { timeout: 120_000 }, async () => {
  const order = (fields: string): string =>
    `a-value ${file(`import "money.proto"; message Order { ${fields} }`)} ` +
    '--reference money.proto=z/money'
  await out(`register z/money ${file('message Money {}')}`)
  expect(await out(`register ${order('Money total = 1;')}`)).toMatch(/version: +1\nid: +2\n/)
  expect((await run(`check ${order('bool total = 1;')}`)).err).toContain("field 'Order.total'")
  await out(`register ${order('Money total = 1; bool paid = 2;')}`)
  await out('delete a-value 1')
  expect(await out('compatibility a-value --set full')).toContain('FULL')
  expect(await out('get --id 3')).toContain('  bool paid = 2;\n')
  await out(`register gone ${file('message Gone {}')}`)
  await out('delete gone')
  await out('delete gone --permanent')

  await out(`register :.eu:z/money ${file('message Money { int32 cents = 1; }')}`)
  await out(`register :.eu:${order('Money total = 1;')}`)
  await out(`register :.eu:gone ${file('message Gone {}')}`)
  await out('delete :.eu:gone')
  await out('delete :.eu:gone --permanent')
  await out('compatibility :.eu: --set none')

  for (const _ of [1, 2])
    expect(await out(`import ${urlOf(source)}`, target)).toMatch(/versions: +5/)
  for (const line of [
    'list --deleted',
    'list a-value --deleted',
    'get a-value --json',
    'compatibility a-value',
    'mode',
    'get --id 1 --context eu --json',
    'compatibility :.eu:',
  ]) {
    expect(await out(line, target)).toBe(await out(line))
  }
  expect(await out(`register new ${file('message New {}')}`, target)).toMatch(/id: +5\n/)
  expect(await out(`register :.eu:new ${file('message New {}')}`, target)).toMatch(/id: +6\n/)
  await out(`register other ${file('message Other {}')}`)
  expect((await run(`import ${urlOf(source)}`, target)).err).toContain('id 5')
  expect(await out('mode', target)).toContain('READWRITE')
})

it('imports all pages, and names what only the target has', { timeout: 120_000 }, async () => {
  let versions = [1, 2]
  const server = createServer((request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://registry')
    const [, root, subject, , version] = pathname.split('/')
    const from = Number(searchParams.get('offset'))
    const page = (subject ? versions : ['p', 'q']).slice(from, from + 1)
    const json = version ? { version: Number(version), id: 90, schema: '"int"' } : page
    if (root === 'config' && subject) response.statusCode = 404
    response.end(JSON.stringify(root === 'subjects' ? json : {}))
  }).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const line = `import http://127.0.0.1:${(server.address() as AddressInfo).port}`
  expect(await out(line, target)).toMatch(/versions: +4/)
  versions = [1]
  await out('compatibility q --set none', target)
  expect((await run(line, target)).err).toMatch(/version 2 of p.*config of q/s)
})

it('warns of an import after the deletion of a registry', { timeout: 120_000 }, async () => {
  const own = await startBroker({ memory: true })
  onTestFinished(() => own.close())
  await out(`register old ${file('message Old {}')}`, own)
  const bootstrap = ['--bootstrap', `127.0.0.1:${own.kafka.port}`]
  const release = 'alter _schemas --config schema.registry.enable=false'
  for (const line of ['create old', release, 'delete _schemas'])
    expect((await runCli(['topic', ...line.split(' '), ...bootstrap])).code).toBe(0)
  const { code, err } = await run(`import ${urlOf(source)}`, own)
  expect([code, err]).toEqual([0, expect.stringMatching(/^warning: .*was deleted[^\n]*\n$/)])
})
