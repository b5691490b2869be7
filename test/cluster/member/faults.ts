// A seeded fault simulation of founding, joining and replacing brokers. Faults begin before the
// cluster exists. At most one disk is lost or restored until the quorum has healed.
// Run more seeds with: node test/cluster/member/faults.ts FIRST_SEED COUNT
import { deepStrictEqual, ok } from 'node:assert'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError } from '../../../src/base/errors.ts'
import type { Prng } from '../../../src/base/prng.ts'
import { encodeSnapshot } from '../../../src/cluster/snapshot.ts'
import type { SimDisk } from '../../sim/disk.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'
import { controllerOf, create, memberOf } from './support.ts'

const ROUNDS = 3
const FAULTS_PER_ROUND = 12
const SETTINGS = {
  'broker.replacement.delay.ms': '3000',
  'metadata.log.max.record.bytes.between.snapshots': '1000',
}

const pick = <T>(prng: Prng, items: readonly T[]): T =>
  must(items[prng.below(items.length)], 'A list has items')

/** Starts a broker that is down. The log check reports a failure. */
function launch(machine: Machine): void {
  if (machine.state === 'down') machine.start().catch(() => undefined)
}

async function injectFaults(
  cluster: SimCluster,
  results: Map<string, number | undefined>,
): Promise<void> {
  const { prng } = cluster
  for (let step = 0; step < FAULTS_PER_ROUND; step++) {
    await cluster.sleep(prng.below(pick(prng, [10, 100, 1000, 5000])))
    if (cluster.running.length > 0) {
      const name = `topic-${cluster.nowMs}-${step}`
      create(pick(prng, cluster.running), name).then(
        (code) => results.set(name, code),
        (error: unknown) => error instanceof KafkaError || results.set(String(error), -1),
      )
      await cluster.sleep(prng.below(6))
    }
    const machine = pick(prng, cluster.machines)
    pick<() => unknown>(prng, [
      () => machine.kill(),
      () => machine.powerCut(),
      () => machine.stop().catch(() => undefined),
      () => machine.pause(),
      () => cluster.isolate([machine.id], pick(prng, ['both', 'inbound', 'outbound'] as const)),
      () => cluster.network.cut(machine.host, pick(prng, cluster.machines).host),
      () => cluster.network.reset(machine.host, pick(prng, cluster.machines).host),
      () =>
        cluster.machines.length < 5 &&
        launch(cluster.addMachine({ 'cluster.join': 'b1:9093,b2:9093' })),
      () => cluster.machines.forEach(launch),
      () => repair(cluster),
      () => repair(cluster),
    ])()
  }
}

function repair(cluster: SimCluster): void {
  cluster.heal()
  for (const machine of cluster.machines) {
    machine.resume()
    launch(machine)
  }
}

/** Ends all faults and waits until all brokers have had a lease and all voters for a while. */
async function heal(cluster: SimCluster): Promise<void> {
  let sinceMs = cluster.nowMs
  await cluster.until(() => {
    repair(cluster)
    const isHealthy = cluster.machines.every(
      (machine) =>
        machine.state === 'running' &&
        memberOf(machine).hasLease &&
        memberOf(machine).voters.length === (cluster.machines.length < 5 ? 3 : 5),
    )
    if (!isHealthy) sinceMs = cluster.nowMs
    return cluster.nowMs - sinceMs > 3000
  }, 30_000)
}

function check(cluster: SimCluster, results: ReadonlyMap<string, number | undefined>): void {
  const image = memberOf(controllerOf(cluster)).image()
  for (const machine of cluster.machines) {
    const own = memberOf(machine).image()
    deepStrictEqual([own.clusterId, own.topicNames()], [image.clusterId, image.topicNames()])
    if (own.version === image.version) deepStrictEqual(encodeSnapshot(own), encodeSnapshot(image))
  }
  for (const [name, code] of results) {
    // A topic cannot be placed while all brokers are fenced.
    if (code === ErrorCode.INVALID_REPLICATION_FACTOR) continue
    ok(code === 0 && image.topicByName(name), `${name} got code ${code} or is lost`)
  }
  const leaders = new Map<unknown, unknown>()
  for (const {
    fields: { term, controllerId },
  } of cluster.logged('controller elected')) {
    ok((leaders.get(term) ?? controllerId) === controllerId, 'A term has two controllers')
    leaders.set(term, controllerId)
  }
  deepStrictEqual(
    cluster.logs.filter(({ level, event }) => level === 'fatal' && !event.includes('older copy')),
    [],
  )
}

/** Runs one seed and returns the number of topics that were created. Throws on a violation. */
export const simulateMembership = (seed: number): Promise<number> =>
  SimCluster.run({ seed, start: false, settings: SETTINGS }, async (cluster) => {
    const results = new Map<string, number | undefined>()
    const restored = new Set<string>()
    for (let round = 0; round < ROUNDS; round++) {
      const victim = pick(cluster.prng, cluster.machines)
      const backup: SimDisk = victim.disk.copy()
      cluster.machines.forEach(launch)
      await injectFaults(cluster, results)
      await heal(cluster)
      check(cluster, results)
      for (const { host } of cluster.logged('older copy'))
        ok(restored.has(host), `${host} is wrongly called older`)
      victim.wipe()
      if (round === 0 || cluster.prng.chance(0.5)) continue
      victim.disk = backup
      restored.add(victim.host)
      await heal(cluster)
    }
    return results.size
  })

if (import.meta.main) {
  const [first = 1, count = 100] = process.argv.slice(2).map(Number)
  for (let seed = first; seed < first + count; seed++) {
    await simulateMembership(seed).catch((error: unknown) => {
      console.error(`seed ${seed}:`, error)
      process.exitCode = 1
    })
  }
}
