// Measures how long a table is unavailable after the SIGKILL of its leader. A writer and a reader
// use the other two brokers. Each round has a new cluster, and kills the controller or another one.
import { setTimeout as sleep } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import { Client } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import type { Bench, Row } from '../bench.ts'
import { createAssigned, withClient } from '../cluster/admin.ts'
import { IDS, removeCluster, startOurCluster, topicSettings } from '../cluster/clusters.ts'
import { atMost, formatNumber } from '../report.ts'
import type { OurTarget } from '../targets/ours.ts'
import { TABLE, TABLE_SETTINGS } from './stores.ts'

/** The successful requests of each client before the kill. */
const WARM_UP_REQUESTS = 100
const WAIT_MS_MAX = 60_000

async function controllerOf({ port }: OurTarget): Promise<number> {
  const client = await Client.connect({ host: '127.0.0.1', port })
  const log = { topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }
  const { topics } = await client.call(Api.describeQuorum, 1, { topics: [log] })
  await client.close()
  return must(topics[0]?.partitions[0], 'quorum').leaderId
}

/** Repeats a request until it succeeds, and returns its body. */
async function untilServed({ httpPort }: OurTarget, key: string, value?: string): Promise<string> {
  const url = `http://127.0.0.1:${httpPort}/v1/tables/${TABLE}/keys/${key}`
  for (const startMs = performance.now(); ;) {
    const response = await fetch(url, value === undefined ? {} : { method: 'PUT', body: value })
    const text = await response.text()
    if (response.ok) return text
    if (performance.now() > startMs + WAIT_MS_MAX) throw new Error(text)
    await sleep(5)
  }
}

/** Returns the time from the kill until both a new put and a new get have succeeded. */
async function failOver(bench: Bench, isController: boolean): Promise<number> {
  const brokers = await startOurCluster(bench)
  const byId = (id: number | undefined): OurTarget => must(brokers[(id ?? 0) - 1], 'broker')
  const controller = await controllerOf(byId(1))
  const rest = IDS.filter((id) => id !== controller)
  const copyset = isController ? [controller, ...rest] : [...rest, controller]
  const [leader, writer, reader] = [byId(copyset[0]), byId(copyset[1]), byId(copyset[2])]
  const settings = { ...topicSettings('ours', 'fsync'), ...TABLE_SETTINGS }
  await withClient(leader.port, (client) => createAssigned(client, TABLE, [copyset], settings))
  const check = async (value: string): Promise<void> => {
    const found = await untilServed(reader, 'read')
    if (found !== value) throw new Error(`A get returned ${found} instead of ${value}`)
  }
  for (let count = 1; count <= WARM_UP_REQUESTS; count++) {
    await untilServed(writer, 'read', String(count))
    await check(String(count))
  }
  const startMs = performance.now()
  await leader.stop({ kill: true })
  await Promise.all([untilServed(writer, 'written', '1'), check(String(WARM_UP_REQUESTS))])
  const tookMs = performance.now() - startMs
  await removeCluster(brokers)
  bench.say(`  ${isController ? 'with' : 'without'} the controller: ${formatNumber(tookMs)} ms`)
  return tookMs
}

/** The row. It reports the slowest round. */
export const tableFailoverRow: Row = {
  name: 'table-failover',
  title: "three replicas, a put and a get after the leader's SIGKILL",
  run: async (bench) => {
    const checks = []
    for (const isController of [false, true]) {
      const times: number[] = []
      while (times.length < bench.plan.rounds) times.push(await failOver(bench, isController))
      const what = isController ? 'leader and controller' : 'leader'
      checks.push(atMost(what, Math.max(...times), 500, 'ms'))
    }
    return { figures: {}, checks }
  },
}
