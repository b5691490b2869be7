// Scenarios in which a broker can dial its peers, but they cannot dial it.
import { deepStrictEqual, ok, strictEqual } from 'node:assert'
import { SimCluster } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { controllerOf, memberOf } from '../../cluster/member/support.ts'
import type { Scenarios } from './support.ts'

function launch(machine: Machine): void {
  machine.start().catch(() => undefined)
}

function misadvertise(machine: Machine): void {
  machine.kill()
  machine.settings['internal.advertised'] = `${machine.host}:1`
  launch(machine)
}

/** Checks that the broker waits and says why, and that it never takes part in an election. */
async function expectKeptOut(cluster: SimCluster, machine: Machine): Promise<void> {
  const sinceMs = cluster.nowMs
  await cluster.sleep(40_000)
  strictEqual(machine.state, 'starting')
  ok(
    cluster
      .logged(`cannot reach broker ${machine.id} at`)
      .some(({ host }) => host === machine.host),
  )
  const elections = cluster.logged('controller elected')
  deepStrictEqual(
    elections.filter(({ host, atMs }) => host === machine.host && atMs > sinceMs),
    [],
  )
}

async function expectAdmittedOnceCorrected(cluster: SimCluster, machine: Machine): Promise<void> {
  machine.kill()
  delete machine.settings['internal.advertised']
  launch(machine)
  await cluster.until(() => cluster.running.length === cluster.machines.length)
}

const whileThird = (fault: (third: Machine) => void) => (): Promise<void> =>
  SimCluster.run({}, async (cluster) => {
    const [second, third] = [cluster.machine(2), cluster.machine(3)]
    misadvertise(second)
    await cluster.sleep(4000)
    fault(third)
    launch(third)
    await expectKeptOut(cluster, second)
    await expectAdmittedOnceCorrected(cluster, second)
  })

const founding = (id: number) => (): Promise<void> =>
  SimCluster.run({ start: false }, async (cluster) => {
    for (const machine of cluster.machines) (machine.id === id ? misadvertise : launch)(machine)
    await expectKeptOut(cluster, cluster.machine(id))
    await expectAdmittedOnceCorrected(cluster, cluster.machine(id))
  })

/** The scenarios by title. */
export const ADMISSION_SCENARIOS: Scenarios = {
  'A wrong address stays out while another broker returns empty': whileThird((one) => one.wipe()),
  'A wrong address stays out while another broker restarts': whileThird((one) => one.kill()),
  'A wrong address founds no cluster': founding(1),
  'A wrong address stays out of a new cluster': founding(2),

  'A wrong address stays out when its only peer has just returned empty': () =>
    SimCluster.run({}, async (cluster) => {
      cluster.machine(1).kill()
      cluster.machine(3).wipe()
      misadvertise(cluster.machine(2))
      launch(cluster.machine(3))
      await expectKeptOut(cluster, cluster.machine(2))
    }),

  'A sole voter with a wrong address stays out': () =>
    SimCluster.run({ brokers: 2 }, async (cluster) => {
      misadvertise(cluster.machine(1))
      await expectKeptOut(cluster, cluster.machine(1))
      await expectAdmittedOnceCorrected(cluster, cluster.machine(1))
    }),

  'A sole voter starts although its observer cannot dial it': () =>
    SimCluster.run({ brokers: 2 }, async (cluster) => {
      cluster.machine(1).kill()
      cluster.network.firewall.add('b2>b1')
      await cluster.machine(1).start()
    }),

  'A broker that its peers can no longer dial stays fenced': () =>
    SimCluster.run({}, async (cluster) => {
      const machine = cluster.machine(1 + (controllerOf(cluster).id % 3))
      const others = cluster.machines.filter((one) => one !== machine)
      machine.pause()
      for (const { host } of others) {
        cluster.network.firewall.add(`${host}>${machine.host}`)
        cluster.network.reset(host, machine.host)
      }
      await cluster.sleep(5000)
      machine.resume()
      await cluster.sleep(20_000)
      ok(!memberOf(controllerOf(cluster)).image().isLive(machine.id))
      cluster.network.firewall.clear()
      await cluster.until(() => memberOf(machine).hasLease)
    }),

  'One observer that cannot dial keeps no broker out': () =>
    SimCluster.run({ brokers: 4 }, async (cluster) => {
      await cluster.machine(2).stop()
      cluster.network.firewall.add('b4>b2')
      await cluster.machine(2).start()
    }),
}
