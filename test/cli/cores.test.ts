// Tests `start --cores N`: the settings of each core, and the supervisor with real processes.
import { expect, onTestFinished, test } from 'vitest'
import { choosePorts } from '../../src/cli/cores/free-ports.ts'
import { planCores } from '../../src/cli/cores/plan.ts'
import { loadSettings } from '../../src/config/load.ts'
import { Settings } from '../../src/config/settings.ts'
import { startBroker } from '../../src/main.ts'
import { startProcess, type BrokerProcess } from '../support/broker-process.ts'
import { testFolder } from '../support/scratch.ts'
import { runCli } from '../support/cli.ts'

const valuesOf = (flags: readonly string[]) => new Settings(loadSettings({ flags }).values).broker

/** Returns the settings that each of two cores loads. */
const coresOf = (...flags: string[]) =>
  planCores(valuesOf(flags), 2, () => 1).map(({ settings }) =>
    valuesOf([...flags, ...Object.entries(settings).map((entry) => entry.join('='))]),
  )

test('planCores() keeps core 0 in place, and gives the others the next ports', () => {
  const storeUrl = 'file:///d/store'
  expect(coresOf('data.dir=/d')).toMatchObject([
    { nodeId: 1, dataDir: '/d', storeUrl, listeners: [{ port: 9092 }], join: [] },
    {
      nodeId: 1001,
      dataDir: '/d/core-1',
      storeUrl,
      listeners: [{ port: 9093 }],
      httpListen: { port: 8081 },
      join: [{ port: 9192 }],
    },
  ])
})

test('planCores() steps over adjacent ports, and only core 0 founds the cluster', () => {
  const flags = ['cluster.peers=1@a:9093,2@b:9093', 'cluster.key.file=k', 'node.id=2']
  expect(coresOf(...flags, 'advertised.listeners=PLAINTEXT://out:7000')).toMatchObject([
    { peers: [{ id: 1 }, { id: 2 }] },
    {
      nodeId: 1002,
      peers: [],
      join: [{ host: 'b', port: 9093 }],
      listeners: [{ port: 9094 }],
      advertisedListeners: [{ host: 'out', port: 7002 }],
      internal: { advertised: { host: 'b', port: 9095 } },
    },
  ])
})

test.each([
  ['node.id=1000', 'below 1000'],
  ['store.url=memory:', 'cannot share'],
  ['http.listen=127.0.0.1:65535', 'lower port'],
])('planCores() refuses %s', (flag, message) => {
  expect(() => coresOf(flag)).toThrow(message)
})

test("--cores refuses another broker's internal port instead of joining that broker", async () => {
  const other = await startBroker({ memory: true })
  onTestFinished(() => other.close())
  const machine = valuesOf([`internal.listen=127.0.0.1:${other.internal.port}`])
  await expect(choosePorts(machine, 2)).rejects.toThrow('another process uses it')
})

test('--cores 2 keeps old records, restarts a killed core and leaves no orphan', async () => {
  const folder = testFolder()
  const start = async (cores: string): Promise<BrokerProcess> => {
    const flags = ['--cores', cores, '--set', 'journal.file.bytes=4194304']
    const started = await startProcess(folder, { flags })
    onTestFinished(async () => void (await started.end('SIGKILL')))
    return started
  }
  let machine = await start('1')
  const cli = async (line: string, ...input: string[]): Promise<string> => {
    const done = await runCli([...line.split(' '), '--bootstrap', machine.bootstrap], { input })
    expect(done).toMatchObject({ code: 0 })
    return done.out
  }
  await cli('topic create old')
  await cli('produce old', 'before\n')
  await machine.end('SIGTERM')

  machine = await start('2')
  await cli('topic create new --partitions 4')
  expect(await cli('topic describe new')).toContain('1001')
  for (const index of [0, 1, 2, 3]) await cli(`produce new --partition ${index}`, 'x\n')
  const pid = (): string | undefined => /"nodeId":1001,"process":(\d+)/.exec(machine.said())?.[1]
  await expect.poll(pid).toBeDefined()
  process.kill(Number(pid()), 'SIGKILL')
  await expect.poll(machine.said, { timeout: 30_000 }).toMatch(/restarting a core.*core ready/s)
  // This resolves only when every process that shares the supervisor's stderr has ended.
  await machine.end('SIGKILL')

  await expect(start('1')).rejects.toThrow('start with --cores 2')
  machine = await start('2')
  expect(await cli('consume old --until-end')).toBe('before\n')
  expect(await cli('consume new --until-end')).toBe('x\n'.repeat(4))
  expect(await machine.end('SIGTERM')).toBe(0)
}, 120_000)
