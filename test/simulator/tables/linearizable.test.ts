// Clients read and write a few keys of a table through all brokers, under outages, lost disks,
// clock jumps, moves and changed settings. TABLE_SEEDS=200 runs more seeds with more faults, from
// TABLE_SEED on.
import { expect, test } from 'vitest'
import { ABSENT, type Change, type Consistency } from '../../../src/services/tables/ports/tables.ts'
import { Api } from '../../broker/requests.ts'
import { SimTable } from '../../services/tables/broker/support.ts'
import { SimCluster, type SimClusterOptions } from '../cluster.ts'
import { alter } from '../directed/support.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import { type Step, violationOf } from './revisions.ts'
import { counters, outcomeOf, sets, transactions, watcher, type Workload } from './workloads.ts'

const TABLE = 'registers'
const KEYS = ['plain-a', 'plain-b', 'deleted-a', 'deleted-b', 'leased-a', 'leased-b']
const CONFIGS = {
  'segment.ms': '2000',
  'min.cleanable.dirty.ratio': '0.01',
  'delete.retention.ms': '3000',
}
const FAULTS = ['kill', 'stop', 'pause', 'powerCut', 'wipe', 'blackout', 'inbound', 'outbound']
/** The settings that change while the clients run. */
const CHANGES = {
  'table.indexes': ['', 'value:$'],
  'table.history.ms': ['0', '2000'],
  'table.ttl.ms': ['0', '3000000000000'],
  'write.quorum': ['-1', '2', '3'],
  'compression.type': ['producer', 'gzip'],
}
/** Each broker's clock is off by at most this much. */
const SKEW_MS = 1000
const FIRST_SEED = Number(process.env['TABLE_SEED'] ?? 1)
const SEEDS = Number(process.env['TABLE_SEEDS'] ?? 1)
const ROUNDS = 'TABLE_SEEDS' in process.env ? 7 : 2

const encode = (text: string): Uint8Array => new TextEncoder().encode(text)

/** The clients of one seed. */
class Clients {
  readonly histories = new Map(KEYS.map((key) => [key, Array<Step>()]))
  isStopping = false
  readonly #cluster: SimCluster
  readonly #consistency: Consistency
  #written = 0

  constructor(cluster: SimCluster, consistency: Consistency) {
    this.#cluster = cluster
    this.#consistency = consistency
  }

  /** A client never leaves its broker, so a deposed leader keeps getting requests. */
  async run(machine: Machine, isWriter: boolean): Promise<void> {
    const { prng } = this.#cluster
    while (!this.isStopping) {
      await this.#cluster.sleep(prng.below(300))
      if (machine.state !== 'running') continue
      // A broker joins the requests of one turn.
      const burst = Array.from({ length: prng.chance(0.15) ? 5 : 1 }, () => {
        const keys = sample(prng, KEYS, prng.chance(0.2) ? 2 : 1)
        return isWriter ? this.write(machine, keys) : this.read(machine, pick(prng, keys))
      })
      await Promise.all(burst)
    }
  }

  /** Returns the revision, or null after an error. */
  async read({ broker }: Machine, key: string): Promise<number | null> {
    const invokedAt = this.#cluster.nowMs
    const call = { table: TABLE, consistency: this.#consistency }
    const found = await outcomeOf(this.#cluster, broker.tables.get(call, [{ key: encode(key) }]))
    if (typeof found === 'string') return null
    const { revision = ABSENT, values: [first] = [] } = found[0] ?? {}
    const value = first && new TextDecoder().decode(first.bytes)
    this.#add(key, { kind: 'read', invokedAt, revision, value })
    return revision
  }

  async write({ broker }: Machine, keys: readonly string[]): Promise<boolean> {
    const { prng, nowMs: invokedAt } = this.#cluster
    const steps = keys.map((key) => {
      const isDelete = key.startsWith('deleted') && prng.chance(0.3)
      const last = this.histories.get(key)?.findLast(({ revision }) => revision !== null)
      const seen = last?.kind === 'delete' ? ABSENT : (last?.revision ?? ABSENT)
      const ttlMs = key.startsWith('leased') ? pick(prng, [20, 200, 4 * SKEW_MS]) : undefined
      return {
        ...({ key, ttlMs, invokedAt, kind: isDelete ? 'delete' : 'put' } as const),
        value: isDelete ? undefined : `v${this.#written++}`,
        ifRevision: prng.chance(0.3) ? undefined : pick(prng, [ABSENT, seen, seen]),
        expiresAt: ttlMs && invokedAt + ttlMs - 2 * SKEW_MS - 1,
      }
    })
    const changes = steps.map(({ kind, key, value, ifRevision, ttlMs }): Change => {
      const stored = value === undefined ? undefined : { bytes: encode(value), contentType: null }
      return { kind, key: encode(key), value: stored, ifRevision, ttlMs }
    })
    const written = await outcomeOf(this.#cluster, broker.tables.write({ table: TABLE }, changes))
    if (written === 'failed') return false
    for (const [at, step] of steps.entries()) {
      const result = written === 'unknown' ? undefined : written.results[at]
      const revision = result?.revision ?? null
      if (written === 'unknown' || written.isApplied) this.#add(step.key, { ...step, revision })
      else if (result?.isFailed) this.#add(step.key, { kind: 'read', invokedAt, revision })
    }
    return written !== 'unknown'
  }

  #add(key: string, step: Omit<Step, 'completedAt'>): void {
    this.histories.get(key)?.push({ ...step, completedAt: this.#cluster.nowMs })
  }
}

/** Applies a fault to the leader of a partition, while all clocks jump. */
async function strike(cluster: SimCluster, victim: Machine, fault: string): Promise<void> {
  const { prng } = cluster
  if (fault === 'both' || fault === 'inbound' || fault === 'outbound') {
    cluster.isolate([victim.id], fault)
  } else if (fault === 'blackout') for (const machine of cluster.machines) machine.powerCut()
  else await victim[fault as 'stop']()
  const trueMs = (): number => cluster.clock.wallMs()
  for (let jumps = 2 + prng.below(6); jumps > 0; jumps--) {
    await cluster.sleep(500)
    for (const { clock } of cluster.running)
      clock.jumpWall(trueMs() - clock.wallMs() + prng.below(2 * SKEW_MS) - SKEW_MS)
  }
  cluster.heal()
  victim.resume()
  await cluster.startAll()
}

/** Changes a setting, the replicas of a partition, or an index. */
async function disturb(table: SimTable): Promise<void> {
  const { cluster, topic } = table
  const { prng, client, machines } = cluster
  const [name, values] = pick(prng, Object.entries(CHANGES))
  await alter(cluster, TABLE, { [name]: pick(prng, values) })
  table.replica(pick(prng, machines).id, prng.below(2))?.applier.rebuild('a test')
  const replicas = sample(prng, machines, 3).map(({ id }) => id)
  const topics = [{ name: topic.name, partitions: [{ partitionIndex: prng.below(2), replicas }] }]
  const body = { timeoutMs: 5000, topics }
  await client.retry(() =>
    client.call(client.anyBroker(), Api.alterPartitionReassignments, 0, body),
  )
}

const optionsOf = (seed: number): SimClusterOptions => {
  return { seed, brokers: 4 - (seed % 2), settings: { 'log.cleaner.backoff.ms': '1000' } }
}

const simulate = (seed: number, consistency: Consistency, rounds: number): Promise<string[]> =>
  SimCluster.run(optionsOf(seed), async (cluster) => {
    const { prng, machines } = cluster
    const table = await SimTable.create(cluster, { name: TABLE, partitions: 2, configs: CONFIGS })
    const configs = { ...CONFIGS, 'table.conflicts': 'siblings' }
    const carts = await SimTable.create(cluster, { name: 'carts', configs })
    const clients = new Clients(cluster, consistency)
    const others =
      consistency === 'any'
        ? []
        : [counters(table), sets(carts), transactions(table), watcher(table)]
    const repeat = async (workload: Workload): Promise<void> => {
      while (!clients.isStopping) {
        if (cluster.running.length > 0) await workload.step(pick(prng, cluster.running).id)
        await cluster.sleep(prng.below(400))
      }
    }
    const strikes = async (): Promise<void> => {
      for (const fault of ['both', ...sample(prng, FAULTS, rounds - 1)]) {
        await cluster.sleep(3000)
        if (fault !== 'both') await disturb(table)
        await cluster.sleep(prng.below(300))
        await strike(cluster, cluster.machine(await table.leader(prng.below(2))), fault)
      }
      clients.isStopping = true
    }
    const running = machines.flatMap((one) => [false, true].map((is) => clients.run(one, is)))
    await Promise.all([strikes(), ...running, ...others.map(repeat)])
    for (const key of KEYS) await cluster.until(() => clients.write(pick(prng, machines), [key]))
    await cluster.sleep(6 * SKEW_MS)
    for (const machine of machines) {
      for (const key of KEYS) {
        await cluster.until(async () => (await clients.read(machine, key)) !== null)
        if (key.startsWith('leased')) expect(await clients.read(machine, key)).toBe(ABSENT)
      }
    }
    for (const workload of others) await workload.finish()
    expect(cluster.logged('background work failed').concat(cluster.logged('by a bug'))).toEqual([])
    return [...clients.histories].flatMap(([key, history]) => {
      expect(history.filter(({ kind }) => kind === 'put').length).toBeGreaterThan(rounds)
      const violation = violationOf(history)
      return violation === null ? [] : [`${key}: ${violation}`]
    })
  })

test.each(Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at))(
  'A table is linearizable under the faults of seed %i',
  async (seed) => expect(await simulate(seed, 'linearizable', ROUNDS)).toEqual([]),
  600_000,
)

test('Reads from any replica are not linearizable', async () => {
  expect((await simulate(1, 'any', 1)).join()).toContain('A read misses version')
}, 120_000)

test.each<[string, Partial<Step>[]]>([
  ['A read misses version 2', [{ kind: 'read', revision: 1, value: 'a' }]],
  ['A read misses version 2', [{ kind: 'read', revision: ABSENT }]],
  ['not written', [{ kind: 'read', revision: 3, value: 'c' }]],
  ['Two writes', [{ revision: 2 }]],
  ['ignores its condition', [{ revision: 3, ifRevision: 1 }]],
  ['ignores its condition', [{ revision: 3, ifRevision: ABSENT }]],
  [
    'A read misses version 3.5',
    [
      { revision: 3, value: 'c', expiresAt: 0 },
      { kind: 'read', revision: ABSENT },
      { kind: 'read', revision: 3, value: 'c' },
    ],
  ],
])('violationOf() finds: %s', (violation, steps) => {
  const history = [{ revision: 1, value: 'a' }, { revision: 2, value: 'b' }, ...steps].map(
    (step, at): Step => ({ kind: 'put', revision: null, invokedAt: at, completedAt: at, ...step }),
  )
  expect(violationOf(history.slice(0, -1))).toBeNull()
  expect(violationOf(history)).toContain(violation)
})
