// Runs the operator's observations and steps against real brokers in this process. A few lines
// stand in for the StatefulSet, and a folder for each volume.
import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { holdLevel, observeHealth } from '../../infra/operator/cluster/brokers.ts'
import { decide, type Decision } from '../../infra/operator/cluster/decide.ts'
import type { Placed } from '../../infra/operator/cluster/members.ts'
import { restingVerdict, take } from '../../infra/operator/cluster/reconcile.ts'
import type { Stratalog } from '../../infra/operator/cluster/spec.ts'
import { core, Kube } from '../../infra/operator/kube.ts'
import { Client } from '../../src/manage/client/client.ts'
import { type RunningBroker, startBroker } from '../../src/main.ts'
import { runCli } from '../support/cli.ts'
import { suiteFolder } from '../support/scratch.ts'

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 })
const ANY_PORT = { host: '127.0.0.1', port: 0 }
const folder = suiteFolder()
const brokers = new Map<number, RunningBroker>()
const volumes = new Map<number, 'lost' | 'deleting'>()
const state = { shape: { pods: 3, allowsEvictions: true }, spread: 3 }
const wanted = { count: 3, featureLevel: 2 }
const RECORDS = Array.from({ length: 60 }, (_, at) => `${at}\n`).join('')

const diskOf = (id: number): string => join(folder, String(id))
const addresses = () => [...brokers.values()].map(({ kafka }) => kafka)

async function ok(line: string, ...input: string[]): Promise<string> {
  const bootstrap = `--bootstrap=127.0.0.1:${addresses()[0]?.port}`
  const { code, out, err } = await runCli([...line.split(' '), bootstrap], { input })
  expect(code, err).toBe(0)
  return out
}

async function admin<Result>(work: (client: Client) => Promise<Result>): Promise<Result> {
  const client = await Client.connect(addresses(), new AbortController().signal)
  return work(client).finally(() => client.close())
}

async function stop(id: number): Promise<void> {
  await brokers.get(id)?.close()
  brokers.delete(id)
}

const kube = new Kube(
  {
    watch: () => Promise.resolve(),
    async request(_, path) {
      const id = Number(/\/(\d)/.exec(path)?.[1])
      if (path.includes('claims')) volumes.set(id, 'deleting')
      else await stop(id)
    },
  },
  'own',
)

async function runPods(): Promise<Placed[]> {
  const members = []
  for (const id of [1, 2, 3, 4, 5]) {
    if (volumes.get(id) === 'deleting' && !brokers.has(id) && volumes.delete(id))
      rmSync(diskOf(id), { recursive: true })
    if (id > state.shape.pods) await stop(id)
    else if (!brokers.has(id)) {
      const peers = [...brokers.values()].flatMap(({ internal }) => internal ?? [])
      const broker = await startBroker({
        nodeId: id,
        dataDir: diskOf(id),
        kafka: ANY_PORT,
        http: ANY_PORT,
        internal: ANY_PORT,
        ...(peers.length > 0 && { join: peers }),
        logLevel: 'silent',
        settings: {
          'store.url': `file://${folder}/bucket`,
          'journal.file.bytes': String(2 ** 22),
          'broker.session.timeout.ms': '10000',
          'auto.feature.upgrade.enable': 'false',
        },
      })
      brokers.set(id, broker)
    }
    if (!existsSync(diskOf(id))) continue
    const [pod, claim] = ['Pod', 'Claim'].map((kind) => ({
      ...core(kind),
      metadata: { name: `${id}` },
    }))
    const volume = volumes.get(id) ?? 'fine'
    members.push({
      id,
      pod,
      claim,
      volume,
      state: brokers.has(id) ? 'ready' : null,
      isOutdated: false,
    })
  }
  return members as Placed[]
}

async function pass(): Promise<Decision> {
  const members = await runPods()
  const health = await admin((client) => observeHealth(client, false))
  const decision = decide(wanted, { ...state, members, health, isApplied: true, isSeen: true })
  if (decision === null || typeof decision === 'string') return decision
  const apply = (shape: typeof state.shape) => Promise.resolve(void (state.shape = shape))
  await take(decision, { kube, cluster: {} as Stratalog, members, apply, admin })
  if ('spread' in decision) state.spread = decision.spread
  return decision
}

/** Runs passes until the operator rests with an open budget, or waits for this reason. */
const runUntil = (pattern = /^\[null,true]$/): Promise<void> =>
  vi.waitFor(
    async () =>
      expect(JSON.stringify([await pass(), state.shape.allowsEvictions])).toMatch(pattern),
    { timeout: 240_000 },
  )

async function expectData(ids: readonly number[]): Promise<void> {
  const health = await admin((client) => observeHealth(client, false))
  const holders = [...health.brokers].map(([id, { replicas }]) => [id, replicas > 0])
  expect(holders).toEqual(ids.map((id) => [id, true]))
  expect(await ok('consume orders --from start --until-end')).toHaveLength(6 * RECORDS.length)
}

beforeAll(async () => {
  await runUntil()
  await ok('topic create orders --partitions 6 --replicas 3')
  for (let at = 0; at < 6; at++) await ok(`produce orders --partition ${at}`, RECORDS)
})
afterAll(async () => {
  await Promise.all([...brokers.keys()].map(stop))
})

test('a new cluster is held at the level of its release, even before it has taken it', async () => {
  const health = () => admin((client) => observeHealth(client, false))
  expect(await health()).toMatchObject({ level: 2, levelMax: 5 })
  await admin(holdLevel)
  await expect.poll(health, { timeout: 240_000 }).toMatchObject({ level: 5 })
})

test('a broker is foreign unless it has the address of its pod', async () => {
  const hostOfPod = (id: number): string => (id === 2 ? 'log-2.log' : ANY_PORT.host)
  const health = await admin((client) => observeHealth(client, false, [], hostOfPod))
  expect([1, 2, 3].map((id) => health.brokers.get(id)?.isForeign)).toEqual([false, true, false])
})

test('a cluster grows to five, and shrinks to three once its topics fit', async () => {
  wanted.count = 5
  await runUntil()
  await expectData([1, 2, 3, 4, 5])
  await ok('topic create wide --replicas 5')
  wanted.count = 3
  await runUntil(/cannot hold the 5 replicas of wide/)
  await ok('topic delete wide')
  await runUntil()
  await expectData([1, 2, 3])
  expect([4, 5].map(diskOf).filter(existsSync)).toEqual([])
})

test('a volume is replaced only once it holds no last copy', async () => {
  await ok('topic create single --replicas 1')
  await ok('cluster move single 0 --to 2 --wait')
  await ok('produce single', RECORDS)
  volumes.set(2, 'lost')
  await runUntil(/only complete copy of single-0",false/)
  await ok('topic alter single --replicas 3')
  await runUntil()
  await expectData([1, 2, 3])
  expect(await ok('consume single --from start --until-end')).toBe(RECORDS)
})

test('a cluster is Ready only while it is healthy and its gateways serve', async () => {
  const cluster = { metadata: { name: 'log' }, spec: {} } as Stratalog
  const reason = async (unavailableReplicas = 0) => {
    const live = new Map([
      ['Deployment/log-gateway', { ...cluster, spec: {}, status: { unavailableReplicas } }],
    ])
    const health = await admin((client) => observeHealth(client, false))
    return restingVerdict(cluster, live, [], health).reason
  }
  const patient = { timeout: 240_000 }
  await expect.poll(() => reason(), patient).toBe('Ready')
  await expect.poll(() => reason(1), patient).toBe('Waiting')
  await stop(3)
  await expect.poll(() => reason(), patient).toBe('Unhealthy')
  await runUntil()
})

test('The operator leaves the feature level of a single broker alone', async () => {
  const listeners = { kafka: ANY_PORT, http: ANY_PORT }
  const broker = await startBroker({ dataDir: diskOf(9), ...listeners, logLevel: 'silent' })
  const client = await Client.connect([broker.kafka], new AbortController().signal)
  const health = await observeHealth(client, false).finally(async () => {
    client.close()
    await broker.close()
  })
  expect(health.holdsLevel).toBe(true)
})
