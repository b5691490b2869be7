// Measures controller failover in virtual time on a large cluster of members without partition
// logs. scale.ts runs it.
import { ok } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { DataDirectory } from '../../../src/broker/data-directory.ts'
import { memberOptions } from '../../../src/broker/member-options.ts'
import { ClusterMember } from '../../../src/cluster/member/cluster-member.ts'
import { Settings } from '../../../src/config/settings.ts'
import { SimClock } from '../../sim/clock.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { TOOLS } from '../../simulator/records.ts'

const [MEMBERS = 100, PARTITIONS = 100_000] = process.argv.slice(2).map(Number)
const TOPIC_PARTITIONS = 1000
const FAILOVER_MS_MAX = 2000

async function startMember(cluster: SimCluster, machine: Machine) {
  const { id, host, disk } = machine
  const clock = new SimClock(cluster.scheduler)
  const crypto = simCrypto(cluster.prng.fork(), TOOLS.crypto)
  const telemetry = new SimTelemetry((level, event, fields = {}) =>
    cluster.log({ atMs: cluster.nowMs, host, level, event, fields }),
  )
  const directory = await DataDirectory.open(disk, {
    nodeId: id,
    clusterId: null,
    isJoining: true,
    newClusterId: () => '',
  })
  const settings = new Settings(new Map(Object.entries(machine.settings)))
  const options = {
    settings,
    dataDirectory: '',
    hostName: host,
    onFailure: (error: Error) => ok(false, error),
  }
  const ports = { disk, clock, crypto, telemetry, network: cluster.network.host(host) }
  const member = new ClusterMember(ports, memberOptions(options, directory, crypto))
  await member.open()
  await member.register({ endpoints: [], rack: null, host, http: null })
  return { id, host, clock, member }
}

await SimCluster.run({ start: false }, async (cluster) => {
  while (cluster.machines.length < MEMBERS) cluster.addMachine({ 'cluster.join': 'b1:9093' })
  const all = await Promise.all(cluster.machines.map((machine) => startMember(cluster, machine)))
  console.log(`${MEMBERS} members registered after ${Math.round(cluster.nowMs)} ms`)
  const controller = () =>
    must(
      all.find(({ member }) => member.isController),
      'One member leads',
    )
  for (let count = 0; count < PARTITIONS; count += TOPIC_PARTITIONS) {
    const topic = {
      name: `t${count}`,
      partitions: TOPIC_PARTITIONS,
      replicas: 3,
      assignments: [],
      configs: [],
    }
    const [created] = await controller().member.controller.createTopics([topic], false)
    ok(created?.code === 0, created?.message ?? '')
  }
  for (const fault of ['cut off', 'killed'] as const) {
    const victim = controller()
    const others = all.filter((other) => other !== victim).map(({ member }) => member)
    const startMs = cluster.nowMs
    if (fault === 'cut off') cluster.isolate([victim.id])
    else {
      victim.clock.kill()
      cluster.network.kill(victim.host, fault)
    }
    await cluster.until(() => {
      const image = must(others[0], 'A member survives').image()
      if (image.isLive(victim.id) || others.some((other) => other.image().version < image.version))
        return false
      let stranded = 0
      image.forEachPartition(({ leader }) => void (stranded += Number(!image.isLive(leader))))
      return stranded === 0
    })
    const tookMs = Math.round(cluster.nowMs - startMs)
    console.log(`controller ${fault}: all members know all new leaders after ${tookMs} ms`)
    ok(tookMs <= FAILOVER_MS_MAX)
    cluster.heal()
    await cluster.sleep(5000)
  }
  ok(cluster.logged('fenced a broker').length === 2, 'A healthy member was fenced')
})
