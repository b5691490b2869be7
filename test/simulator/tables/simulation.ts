// Clients read and write a few keys of a table through all brokers, under outages, lost disks,
// clock jumps, moves and changed settings.
import assert from 'node:assert/strict'
import type { Consistency } from '../../../src/services/tables/ports/tables.ts'
import { Api } from '../../broker/requests.ts'
import { SimTable } from '../../services/tables/broker/support.ts'
import { SimCluster, type SimClusterOptions } from '../cluster.ts'
import { alter } from '../directed/support.ts'
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import { Registers, SKEW_MS, TABLE } from './registers.ts'
import { counters, sets, transactions, watcher, type Workload } from './workloads.ts'

/** Compaction is frequent. */
export const CONFIGS = {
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
export async function disturb(table: SimTable): Promise<void> {
  const { cluster, topic } = table
  const { prng, client, machines } = cluster
  const [name, values] = pick(prng, Object.entries(CHANGES))
  await alter(cluster, TABLE, { [name]: pick(prng, values) })
  const [victim, partition] = [pick(prng, machines), prng.below(2)]
  if (cluster.running.includes(victim))
    table.replica(victim.id, partition)?.applier.rebuild('a test')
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

/** Runs one seed with `rounds` faults, and returns the violations of the registers. */
export const simulateTables = (
  seed: number,
  consistency: Consistency,
  rounds: number,
): Promise<string[]> =>
  SimCluster.run(optionsOf(seed), async (cluster) => {
    const { prng, machines } = cluster
    const table = await SimTable.create(cluster, { name: TABLE, partitions: 2, configs: CONFIGS })
    const configs = { ...CONFIGS, 'table.conflicts': 'siblings' }
    const carts = await SimTable.create(cluster, { name: 'carts', configs })
    const clients = new Registers(cluster, consistency)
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
    const violations = await clients.finish()
    for (const workload of others) await workload.finish()
    assert.deepEqual(
      [...cluster.logged('background work failed'), ...cluster.logged('by a bug')],
      [],
    )
    for (const history of clients.histories.values())
      assert(history.filter(({ kind }) => kind === 'put').length > rounds, 'Each key is written')
    return violations
  })
