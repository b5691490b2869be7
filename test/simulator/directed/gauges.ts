// Scenarios in which the gauges and /stopz must show a fault.
import { deepStrictEqual, match, ok, strictEqual } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { scenario } from '../../replication/scenario.ts'
import type { SimCluster } from '../cluster.ts'
import type { Scenarios } from './support.ts'

/** Scrapes a broker and returns its offline partitions, its verdict and its problems of `kind`. */
async function scrape(cluster: SimCluster, id: number, kind: string): Promise<number[]> {
  const { broker, telemetry } = cluster.machine(id)
  await cluster.sleep(1000)
  const startMs = cluster.nowMs
  await broker.probes.refreshGauges()
  ok(cluster.nowMs - startMs < 1100, 'A scrape waits for at most a second')
  return [
    telemetry.metric('stratalog_partitions_offline'),
    telemetry.metric('stratalog_health_ok'),
    telemetry.metric('stratalog_health_problems', { kind }),
  ]
}

const whyNotStop = async (cluster: SimCluster, id: number): Promise<string> =>
  (await cluster.machine(id).broker.probes.whyNotStop()) ?? ''

const losingTwo = (fault: 'kill' | 'pause') =>
  scenario({}, async (_, cluster) => {
    deepStrictEqual(await scrape(cluster, 3, 'no-quorum'), [0, 1, 0])
    for (const id of [1, 2]) cluster.machine(id)[fault]()
    deepStrictEqual(await scrape(cluster, 3, 'no-quorum'), [1, 0, 1])
  })

/** The scenarios by title. */
export const GAUGE_SCENARIOS: Scenarios = {
  'A partition counts as offline although no controller can fence its dead leader':
    losingTwo('kill'),
  'A partition counts as offline while its leader and the quorum hang': losingTwo('pause'),

  'A full disk that has not fallen behind keeps the others from stopping': scenario(
    {},
    async (it, cluster) => {
      await it.produce('a')
      const third = cluster.machine(3)
      await third.stop()
      third.settings['disk.reserve.bytes'] = String(2 ** 52)
      await third.start()
      await cluster.sleep(5000)
      deepStrictEqual(await scrape(cluster, 1, 'disk-full'), [0, 0, 1])
      match(await whyNotStop(cluster, 1), /broker 3 has a full disk/)
      strictEqual(await whyNotStop(cluster, 3), '')
      strictEqual(cluster.logged('the disk is full').length, 1)
    },
  ),

  'A damaged replica keeps the others from stopping': scenario({}, async (it, cluster) => {
    await it.produce('a')
    const { damage } = must(cluster.machine(2).broker.store, 'The broker has a store')
    const partition = { topicId: it.topic.topicId, index: 0 }
    // No repair starts while another one seems to run.
    must(it.replica(2), 'The replica is open').log.repairing = { abort: () => Promise.resolve() }
    damage.report({ ...partition, path: 'a.seg', from: 0, to: 1, finder: 'scrub', reason: 'test' })
    deepStrictEqual(await scrape(cluster, 1, 'damaged'), [0, 0, 1])
    match(await whyNotStop(cluster, 3), /broker 2 has 1 damaged replica/)
    damage.forget(partition)
    deepStrictEqual(await scrape(cluster, 1, 'damaged'), [0, 1, 0])
  }),

  'A single broker judges itself': scenario({ brokers: 1, replicas: [1] }, async (it, cluster) => {
    deepStrictEqual(await scrape(cluster, 1, 'no-quorum'), [0, 1, 0])
    await it.produce('a')
    deepStrictEqual(await scrape(cluster, 1, 'no-quorum'), [0, 1, 0])
  }),
}
