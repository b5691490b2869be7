// Runs `cluster rebalance` and `cluster move` against real brokers with TLS, ACLs and a shared
// store. The tests share one cluster, in which broker 1 starts with all the data.
import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { RunningBroker } from '../../src/main.ts'
import { startBroker } from '../../src/main.ts'
import type { BalancePreview } from '../../src/wire/cluster-admin.ts'
import { freeBasePort } from '../support/ports.ts'
import { SecureFixture } from './security/fixture.ts'

interface Plan extends BalancePreview {
  readonly moves: readonly { topic: string; from: number[]; to: number[] }[]
}

const PATIENT = { timeout: 30_000, interval: 200 }
const VALUE_BYTES = 200_000
const VALUE = randomBytes(VALUE_BYTES / 2).toString('hex')
const TOPICS = ['local-a', 'tiered-a', 'local-b', 'tiered-b', 'local-c', 'tiered-c']

const stage = new SecureFixture()
const brokers: RunningBroker[] = []

const plan = async (): Promise<Plan> =>
  JSON.parse(await stage.ok('cluster rebalance --dry-run --json')) as Plan

async function placeOf(name: string): Promise<unknown> {
  const { out } = await stage.run('cluster status --all --json')
  const { partitions } = JSON.parse(out) as { partitions: { topic: string }[] }
  return partitions.find(({ topic }) => topic === name)
}

beforeAll(async () => {
  const port = await freeBasePort()
  const addresses = [0, 1, 2].map((at) => `--broker 127.0.0.1:${port + at}`)
  await stage.ok(`secure init --dir ~/secure ${addresses.join(' ')}`)
  const start = async (id: number): Promise<void> => {
    brokers[id - 1] = await startBroker({
      configFile: stage.path(`secure/broker-${id}/stratalog.yaml`),
      dataDir: stage.path(`data-${id}`),
      logLevel: 'silent',
      settings: {
        'store.url': `file://${stage.path('store')}`,
        'journal.file.bytes': String(2 ** 22),
        'cache.bytes': String(2 ** 24),
        'disk.reserve.bytes': '0',
        // Each poll would add to the sizes.
        'audit.topic.enable': 'false',
        'balance.ignored.bytes': '20000',
        'balance.excluded.topics': 'pair',
        'host.label': id === 1 ? 'a' : 'b',
      },
    })
  }
  await Promise.all([1, 2, 3].map(start))
  await vi.waitFor(() => stage.ok('cluster status'), PATIENT)
}, 60_000)

afterAll(async () => {
  await Promise.all(brokers.map((broker) => broker.close()))
  await stage.close()
})

describe('an operator', { timeout: 60_000 }, () => {
  it('moves one replica, then the leadership, and is warned of a shared host', async () => {
    await stage.ok('topic create pair --partitions 1 --replicas 2')
    await stage.ok('produce pair', { input: ['one\n'] })
    await stage.ok('cluster move pair 0 --to 1,2 --wait')
    const { out, err } = await stage.run('cluster move pair 0 --from 1 --to 3 --wait')
    expect([out, err]).toEqual(['pair-0 is on 3,2\n', expect.stringContaining('share a host')])
    expect(await placeOf('pair')).toMatchObject({ leader: 3, replicas: [3, 2] })
    const json: unknown = JSON.parse(await stage.ok('cluster move pair 0 --to 2,3 --json'))
    expect(json).toEqual({ topic: 'pair', partition: 0, from: [3, 2], to: [2, 3] })
    await expect.poll(() => placeOf('pair'), PATIENT).toMatchObject({ leader: 2 })
    expect(await stage.ok('consume pair --from start --count 1')).toBe('one\n')
  })

  it.each([
    ['pair 0', 'with --to, or give --cancel'],
    ['pair 0 --to 1,x', '--to takes a whole number'],
    ['pair 0 --to 1,1', 'names a broker twice'],
    ['pair 0 --to 1', '--to needs 2 broker(s)'],
    ['pair 0 --to 1,9', 'the brokers are 1, 2, 3'],
    ['pair 0 --from 1 --to 2', 'none on broker 1'],
    ['pair 0 --from 2 --to 3', 'cannot hold two'],
    ['pair 0 --from 2,3 --to 1', 'equally many'],
    ['pair 0 --cancel', 'no move to cancel'],
    ['pair 1 --to 1,2', 'from 0 to 0'],
    ['pear 0 --to 1,2', 'There is no topic pear'],
  ])('is told what is wrong with: cluster move %s', async (words, text) => {
    expect(await stage.fails(`cluster move ${words}`)).toContain(text)
  })

  it('needs Alter on the cluster', async () => {
    await stage.ok('user create viewer --save-password ~/viewer')
    await stage.ok('acl grant viewer --cluster --operation describe')
    for (const words of ['rebalance', 'rebalance --dry-run', 'move pair 0 --to 1,2']) {
      const line = `cluster ${words} --user viewer --password-file ~/viewer`
      expect(await stage.fails(line)).toMatch(/Alter/)
    }
    expect(await placeOf('pair')).toMatchObject({ replicas: [2, 3] })
  })

  it('previews and carries out a rebalance that prefers archived partitions', async () => {
    for (const name of TOPICS) {
      const config = name.startsWith('tiered')
        ? 'remote.storage.enable=true --config tier.upload.max.lag.ms=1000'
        : 'remote.storage.enable=false'
      await stage.ok(`topic create ${name} --partitions 1 --replicas 1 --config ${config}`)
      await stage.ok(`cluster move ${name} 0 --to 1 --wait`)
      await stage.ok(`produce ${name}`, { input: [`${VALUE}\n`] })
    }
    // Four of the six must leave broker 1, and only one of those has to be copied.
    await expect.poll(async () => (await plan()).copyBytes, PATIENT).toBeLessThan(1.5 * VALUE_BYTES)
    const { brokers: loads } = await plan()
    const shares = (when: 'before' | 'after'): number[] =>
      loads.map((load) => Math.round(load[when].bytes / VALUE_BYTES))
    expect([shares('before'), shares('after')]).toEqual([
      [6, 0, 0],
      [2, 2, 2],
    ])
    expect(await stage.ok('cluster rebalance --dry-run')).toMatch(
      /^would move .* MB to copy\n\nBROKER .* SIZE +TRAFFIC\n +1 .* 1\.2 MB -> 0\.4 MB/,
    )
    await stage.ok('cluster rebalance --wait')
    expect(await placeOf('tiered-a')).not.toMatchObject({ replicas: [1] })
    for (const name of TOPICS)
      expect(await stage.ok(`consume ${name} --from start --count 1`)).toBe(`${VALUE}\n`)
  })

  it('cannot move a replica to a broker that drains or is down', async () => {
    await stage.ok('cluster move pair 0 --to 1,2 --wait')
    await stage.run('cluster drain 3')
    expect(await stage.fails('cluster move pair 0 --to 1,3')).toContain('Broker 3 is draining')
    await brokers[2]?.close()
    await expect
      .poll(() => stage.fails('cluster move pair 0 --to 1,3'), PATIENT)
      .toContain('Broker 3 is down')
  })
})
