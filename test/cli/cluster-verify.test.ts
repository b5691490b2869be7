// Runs `cluster verify` against real brokers with real files.
import * as fs from 'node:fs'
import * as path from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { startBroker, type RunningBroker } from '../../src/main.ts'
import { suiteFolder } from '../support/scratch.ts'
import { runCli } from '../support/cli.ts'

const ANY_PORT = { host: '127.0.0.1', port: 0 }
const root = suiteFolder()
const brokers: RunningBroker[] = []

async function start(): Promise<void> {
  const nodeId = brokers.length + 1
  const addresses = { kafka: ANY_PORT, http: ANY_PORT, internal: ANY_PORT }
  const settings = {
    'journal.file.bytes': String(2 ** 22),
    'cache.bytes': String(2 ** 24),
    'disk.reserve.bytes': '0',
    'remote.log.storage.system.enable': 'false',
    'log.scrub.bytes.per.second': '0',
  }
  const dataDir = path.join(root, String(nodeId))
  const join = brokers.map(({ internal }) => internal)
  brokers.push(
    await startBroker({ nodeId, dataDir, join, settings, logLevel: 'silent', ...addresses }),
  )
}

const cli = (line: string, input: string[] = []) =>
  runCli([...line.split(' '), '--bootstrap', `127.0.0.1:${brokers[0]?.kafka.port}`], { input })

/** Changes a byte in the first file of a broker that contains `text`, and returns the file. */
function damage(nodeId: number, pattern: string, text: string): string {
  const cwd = path.join(root, String(nodeId))
  const read = (file: string): Buffer => fs.readFileSync(path.join(cwd, file))
  const name = fs.globSync(pattern, { cwd }).find((file) => read(file).includes(text)) ?? ''
  const file = fs.openSync(path.join(cwd, name), 'r+')
  fs.writeSync(file, '#', read(name).indexOf(text))
  fs.closeSync(file)
  return name
}

afterAll(async () => {
  await Promise.all(brokers.map((broker) => broker.close()))
})

test('A lone broker is verified, and rewrites its damaged journal', async () => {
  await start()
  await cli('topic create single')
  await cli('produce single', ['only-copy\n'])
  const healthy = await cli('cluster verify')
  expect(healthy).toMatchObject({ code: 0 })
  expect(healthy.out).toMatch(/^verified 1 replica\(s\) on 1 broker\(s\), .* MiB: no damage\n$/)
  expect(healthy.err).toMatch(/^verified \d of 1 replica/)
  const file = damage(1, 'journal/*.wal', 'only-copy')
  const damaged = await cli('cluster verify')
  expect(damaged.code).toBe(3)
  expect(damaged.out).toMatch(new RegExp(`${file} +repaired +The frame at byte`))
  expect((await cli('cluster verify')).code).toBe(0)
  expect((await cli('cluster verify none')).err).toContain('Topic none does not exist')
})

test('A damaged segment of a cluster is named, and a missing broker is not passed over', async () => {
  await start()
  await cli('topic create pair --replicas 2')
  await cli('produce pair', ['two-copies\n'])
  await expect.poll(async () => (await cli('cluster verify')).code, { timeout: 30_000 }).toBe(0)
  const file = damage(2, 'topics/*/0/*.seg', 'two-copies')
  expect((await cli('cluster verify single')).code).toBe(0)
  const { code, out } = await cli('cluster verify pair --json')
  expect(code).toBe(3)
  expect(JSON.parse(out)).toMatchObject({
    brokers: 2,
    replicas: 2,
    damage: [{ broker: 2, topic: 'pair', partition: 0, file }],
  })
  await brokers[1]?.close()
  const partial = await cli('cluster verify single')
  expect(partial.code).toBe(1)
  expect(partial.out).toContain('not verified')
})
