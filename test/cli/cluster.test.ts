// Runs the `cluster` commands against real brokers on loopback. The tests share one cluster and
// follow an operator who grows it from one broker, retires a broker, and then loses disks.
import * as path from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { must } from '../../src/base/assert.ts'
import type { RunningBroker } from '../../src/main.ts'
import { startBroker } from '../../src/main.ts'
import { suiteFolder } from '../support/scratch.ts'
import { runCli } from '../support/cli.ts'

interface Status {
  readonly brokers: { id: number; role: string; replicas: number; leaders: number }[]
  readonly partitions: { topic: string; state: string; leader: number; replicas: number[] }[]
}

const ANY_PORT = { host: '127.0.0.1', port: 0 }
const PATIENT = { timeout: 20_000, interval: 100 }
const VALUES = Array.from({ length: 40 }, (_, n) => `v${n + 10}`)

const root = suiteFolder()
const running = new Map<number, RunningBroker>()
const first = (): RunningBroker => must(running.get(1), 'Broker 1 runs')

async function start(nodeId: number): Promise<void> {
  const broker = await startBroker({
    nodeId,
    dataDir: path.join(root, String(nodeId)),
    kafka: ANY_PORT,
    http: ANY_PORT,
    internal: ANY_PORT,
    ...(nodeId === 1
      ? {}
      : { join: [must(first().internal, 'Broker 1 has an internal listener')] }),
    logLevel: 'silent',
    settings: {
      'journal.file.bytes': String(2 ** 22),
      'cache.bytes': String(2 ** 24),
      'disk.reserve.bytes': '0',
      'remote.log.storage.system.enable': 'false',
    },
  })
  running.set(nodeId, broker)
}

async function stop(nodeId: number): Promise<void> {
  await running.get(nodeId)?.close()
  running.delete(nodeId)
}

const cli = (line: string, input: string[] = []) =>
  runCli([...line.split(' '), '--bootstrap', `127.0.0.1:${first().kafka.port}`], { input })

/** Runs a command, checks its exit code, and returns all that it printed. */
async function exits(code: number, line: string, input: string[] = []): Promise<string> {
  const result = await cli(line, input)
  expect(result.code, `${line}\n${result.out}${result.err}`).toBe(code)
  return result.out + result.err
}

const status = async () => JSON.parse((await cli('cluster status --all --json')).out) as Status
const healthy = () => expect.poll(() => exits(0, 'cluster status'), PATIENT).toBeDefined()
const values = async () =>
  (await exits(0, `consume t --from start --count ${VALUES.length}`)).trim().split('\n').sort()

afterAll(async () => {
  await Promise.all([...running.keys()].map(stop))
})

describe('an operator', { timeout: 60_000 }, () => {
  it('inspects a lone broker', async () => {
    await start(1)
    await exits(0, 'topic create t --partitions 4')
    expect(await exits(0, 'cluster status')).toContain('4 healthy')
    await exits(
      0,
      'produce t --key-separator :',
      VALUES.map((value) => `${value}:${value}\n`),
    )
    expect(await exits(3, 'cluster maintenance-check 1')).toContain('no complete copy remains')
  })

  it('sees the bytes of partitions that are unused since a restart', async () => {
    const before = await exits(0, 'cluster durability')
    expect(before).toMatch(/unarchivedBytes: +[1-9]/)
    await stop(1)
    await start(1)
    expect(await exits(0, 'cluster durability')).toBe(before)
  })

  it.each([
    ['cluster drain one', 2, 'takes a whole number'],
    ['cluster drain 9', 1, 'the brokers are 1'],
    ['cluster drain 1 --timeout soon', 2, '--timeout takes'],
    ['cluster maintenance-check 9', 2, 'not registered'],
    ['cluster remove 1', 1, 'cluster drain 1'],
    ['cluster elect --accept-loss', 2, 'a topic or --all'],
    ['cluster elect t --partition 4', 2, 'from 0 to 3'],
    ['topic alter t --replicas 3', 1, 'add brokers'],
    ['topic alter t --config replication.mode=available', 0, 'can lose acknowledged records'],
  ])('is told what is wrong with: %s', async (line, code, text) => {
    expect(await exits(code, line)).toContain(text)
  })

  it('grows a topic to three replicas', async () => {
    for (const id of [2, 3]) await start(id)
    await exits(
      0,
      'topic alter t --replicas 3 --unset replication.mode --config write.quorum=2 --wait',
    )
    await exits(0, 'cluster elect')
    await expect.poll(() => exits(0, 'cluster maintenance-check 2'), PATIENT).toContain('safe')
    expect((await status()).brokers.map(({ leaders }) => leaders).sort()).toEqual([1, 1, 2])
    expect(await exits(3, 'cluster maintenance-check 2 3')).toMatch(/quorum needs 2.*4 partition/)
    expect(JSON.parse(await exits(0, 'cluster durability --json'))).toMatchObject({
      copysets: 1,
      topics: [{ replicas: 3, survivesDisks: 1, hosts: 1 }],
      loss: [{ probability: 0 }, { probability: 0 }, { probability: 1 }],
    })
    expect(await exits(3, 'cluster drain 3 --wait')).toContain(
      'no broker can take its replicas of t',
    )
    await exits(0, 'cluster undrain 3')
  })

  it('gives the lock to one holder at a time', async () => {
    await exits(0, 'topic create __stratalog_lock') // as a client may do automatically
    const results = await Promise.all([0, 1, 2].map((id) => cli(`cluster lock ${id}`)))
    const codes = results.map(({ code }) => code)
    expect(codes.toSorted()).toEqual([0, 3, 3])
    const holder = codes.indexOf(0)
    await exits(0, `cluster lock ${holder}`)
    expect(await exits(0, 'cluster unlock 3')).toContain('does not hold')
    expect(await exits(3, 'cluster lock 3')).toContain(`cluster unlock ${holder}`)
    await exits(0, `cluster unlock ${holder}`)
    await exits(0, 'cluster lock 3')
    await exits(0, 'cluster unlock 3')
  })

  it('rebalances onto a fourth broker, and replaces it after it has stopped', async () => {
    await start(4)
    expect(await exits(0, 'cluster rebalance --dry-run')).toContain('would move')
    await exits(0, 'cluster rebalance --wait')
    expect((await status()).brokers.map(({ replicas }) => replicas)).toEqual([3, 3, 3, 3])
    await stop(4)
    expect(await exits(3, 'cluster status')).toContain('broker 4 is down')
    expect(await exits(3, 'cluster maintenance-check 2')).toContain('writes need 2')
    await start(5)
    await exits(0, 'cluster replace 4 5 --wait')
    await exits(0, 'cluster remove 4')
    await healthy()
    expect(await values()).toEqual(VALUES)
  })

  it('accepts the loss of a partition whose only broker is gone', async () => {
    await exits(0, 'topic create single --partitions 4 --replicas 1')
    expect(await exits(0, 'cluster elect --all --accept-loss')).toContain('no partition is stuck')
    await stop(5)
    expect(await exits(3, 'cluster drain 5 --timeout 2s')).toContain('still moving')
    expect(await exits(3, 'cluster status')).toContain('1 partition(s) are offline')
    expect(JSON.parse(await exits(0, 'cluster elect --all --accept-loss --json'))).toMatchObject([
      { topic: 'single', elected: true },
    ])
    await exits(0, 'cluster drain 5 --wait')
    await exits(0, 'cluster remove 5')
    await healthy()
  })

  it('shrinks the cluster to one broker and keeps every record', async () => {
    await exits(0, 'topic alter t --replicas 1 --unset write.quorum --wait')
    for (const id of [3, 2]) {
      await exits(0, `cluster drain ${id} --wait`)
      await expect
        .poll(() => exits(0, `cluster maintenance-check ${id}`), PATIENT)
        .toContain('safe')
      await stop(id)
      await exits(0, `cluster remove ${id}`)
    }
    await healthy()
    expect(await values()).toEqual(VALUES)
  })
})
