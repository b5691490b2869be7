// The clients and checks of two other simulations, as features beside the rest.
import { SimTable } from '../../../services/tables/broker/support.ts'
import { pick } from '../../plan.ts'
import type { Logs } from '../../restore/contents.ts'
import { checkRestore, finish, readBucket, report } from '../../restore/drill.ts'
import { create } from '../../restore/layout.ts'
import { Pipeline } from '../../restore/pipeline.ts'
import { Registers, TABLE } from '../../tables/registers.ts'
import { CONFIGS, disturb } from '../../tables/simulation.ts'
import { counters, sets, transactions, watcher } from '../../tables/workloads.ts'
import type { Feature, Fixture } from '../fixture.ts'

/** The exactly-once pipeline of the restore drill. */
export async function pipeline(world: Fixture): Promise<Feature> {
  const { site } = world
  const layout = { ...world.plan, brokers: world.replicas }
  const drill = { site, layout, excused: new Set<string>() }
  await create(site, layout)
  world.topics.push({ name: 'invoices', isTiered: true })
  let clients = new Pipeline(site, layout)
  let archived: Logs = new Map()
  return {
    start() {
      clients = new Pipeline(site, layout, clients)
      clients.start()
    },
    async check() {
      await finish(drill, clients)
      world.count('checked commits', clients.commits.length)
    },
    async lost() {
      await clients.stop()
      archived = await readBucket(site)
    },
    async restored(disaster) {
      await checkRestore(drill, clients, archived, disaster)
    },
  }
}

/** Linearizable registers, counters, sets and a watch. They end with their first check. */
export async function tables(world: Fixture): Promise<Feature> {
  const { cluster, prng, plan } = world
  if (plan.strikes === 0) return { check: () => Promise.resolve() }
  const table = await SimTable.create(cluster, { name: TABLE, partitions: 2, configs: CONFIGS })
  const configs = { ...CONFIGS, 'table.conflicts': 'siblings' }
  const carts = await SimTable.create(cluster, { name: 'carts', configs })
  const registers = new Registers(cluster, 'linearizable')
  const others = [counters(table), sets(carts), transactions(table), watcher(table)]
  const isChanged = plan.features.includes('settings') && plan.brokers > 1
  const actions = [
    ...[false, true, true].map(
      (writes) => (via: number) => registers.step(cluster.machine(via), writes),
    ),
    ...others.map((workload) => (via: number) => workload.step(via)),
    ...(isChanged ? [() => (prng.chance(0.15) ? disturb(table) : null)] : []),
  ]
  const steps = actions.map((action) => async () => {
    if (cluster.running.length > 0) await action(pick(prng, cluster.running).id)
  })
  return {
    steps,
    async check() {
      if (steps.splice(0).length === 0) return
      // Each workload demands that it has succeeded once.
      for (const workload of others.slice(0, 3)) {
        for (let left = 12; left > 0; left--) await workload.step(1)
      }
      report(await registers.finish(), 'Found in the registers.')
      for (const workload of others) await workload.finish()
      world.count('checked table operations', [...registers.histories.values()].flat().length)
    },
  }
}
