// A command joins what its brokers, its HTTP port and its bucket hold. It must say if those belong
// to different clusters or histories.
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { services } from '../../../../src/cli/wiring.ts'
import { startBroker } from '../../../../src/main.ts'
import type { Http } from '../../../edge/cluster/fixture.ts'
import { runCli } from '../../../support/cli.ts'
import { suiteFolder } from '../../../support/scratch.ts'
import { register, send } from '../../schemas/payloads/support.ts'

vi.setConfig({ testTimeout: 180_000 })
const PATIENT = { timeout: 60_000, interval: 200 }
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const folder = suiteFolder()

async function start(name: string, bucket = name) {
  const store = pathToFileURL(join(folder, `${bucket}-bucket`)).href
  const options = { dataDir: join(folder, name), store, kafka: ANY_PORT, http: ANY_PORT }
  const broker = await startBroker(options)
  onTestFinished(() => broker.close())
  const url = `http://127.0.0.1:${broker.http.port}`
  const http: Http = (path, init) => fetch(url + path, init)
  const bootstrap = ['--bootstrap', `127.0.0.1:${broker.kafka.port}`]
  const cli = (words: string[], input = '') =>
    runCli([...words, ...bootstrap], { input: [input], services })
  return { broker, store, url, http, cli }
}

const record = (name: string) => ({ type: 'record', name: 'R', fields: [{ name, type: 'long' }] })

test('A command warns if its registry is that of another cluster', async () => {
  const [own, other] = [await start('own'), await start('other')]
  await send(own.http, '/v1/topics/pay', { partitions: 1 }, { method: 'PUT' })
  await register(own.http, 'pay-value', record('cents'))
  await register(other.http, 'pay-value', record('euros'))
  const run = async (url: string, field: string) => [
    await own.cli(['produce', 'pay', '--schema', 'latest', '--url', url], `{"${field}": 5}\n`),
    await own.cli(['consume', 'pay', '--decode', '--until-end', '--url', url]),
    await own.cli(['query', 'FROM pay', '--strict', '--url', url]),
  ]
  for (const result of await run(own.url, 'cents'))
    expect(result).toMatchObject({ code: 0, err: '' })
  const results = await run(other.url, 'euros')
  expect(results.map(({ code }) => code)).toEqual([0, 0, 1])
  for (const { err } of results)
    expect(err.match(/warning: .*--url is in the cluster/g)).toHaveLength(1)
})

test.each([0, 3])(
  'A query warns of a table of another history, after %i own records',
  async (count) => {
    const settings = { 'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000' }
    const [name, copy] = [`original${count}`, `backup${count}`]
    const first = await start(name)
    await send(first.http, '/v1/topics/t', { partitions: 1, settings }, { method: 'PUT' })
    await first.broker.close()
    cpSync(join(folder, name), join(folder, copy), { recursive: true })
    const original = await start(name)
    await original.cli(['produce', 't'], 'other\nother\n')
    const query = ['query', 'SELECT count(*) FROM t', '--store', original.store, '--format', 'csv']
    await expect.poll(async () => (await runCli(query, { services })).out, PATIENT).toMatch(/\n2\n/)
    // A round that failed at the start is reported until the next one has ended.
    const strictly = [...query, '--strict']
    await expect.poll(() => original.cli(strictly), PATIENT).toMatchObject({ code: 0, err: '' })
    await original.broker.close()
    const backup = await start(copy, name)
    await backup.cli(['produce', 't'], 'own\n'.repeat(count))
    await expect
      .poll(async () => (await backup.cli(strictly)).err, PATIENT)
      .toMatch(/its Iceberg table may differ from the log.*ahead/)
  },
)
