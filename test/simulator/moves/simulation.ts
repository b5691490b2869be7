// Moves a cluster between stores in the ways that the guides describe, in a random sequence.
// INV-96: after each move the cluster has its records, takes writes, archives and can be restored.
import { must } from '../../../src/base/assert.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { SimCluster } from '../cluster.ts'
import { pick } from '../plan.ts'
import { restoreMachine } from '../restored.ts'
import { close } from './closing.ts'
import { MoveFixture, SETTINGS } from './fixture.ts'

const LISTS = [['main'], ['cold'], ['main', 'cold'], ['cold', 'main']]
const MOVES_PER_SEED = 4

/** Gives all topics a list of stores, and returns it. */
async function list(site: MoveFixture): Promise<readonly string[]> {
  const { prng } = site.cluster
  const names = pick(prng, LISTS)
  const acks = 1 + prng.below(names.length)
  await site.configure({ 'tier.stores': names.join(), 'tier.ack.stores': String(acks) })
  return names
}

/** Stops the cluster, copies all stores and starts it on the copies. `key` becomes the only key. */
async function copy(site: MoveFixture, key?: number): Promise<void> {
  const { cluster, keyring } = site
  const pairs = Object.entries(site.stores).map(([name, from]) => {
    return { name, from, to: site.newBucket() }
  })
  const copyAll = async (): Promise<void> => {
    for (const { from, to } of pairs) await site.copy(from, to)
  }
  // An early run shortens the stop, but would leave objects under the old key.
  if (key === undefined && cluster.prng.chance(0.5)) await copyAll()
  if (cluster.prng.chance(0.3)) await site.checkCollection()
  await site.write()
  if (cluster.prng.chance(0.5)) for (const machine of site.machines) machine.kill()
  else await Promise.all(site.machines.map((machine) => machine.stop()))
  await cluster.sleep(2000)
  if (key !== undefined) site.keyring = keyring ? keyringOf(key, key - 1) : keyringOf(key)
  await copyAll()
  if (key !== undefined) site.keyring = keyringOf(key)
  site.stores = Object.fromEntries(pairs.map(({ name, to }) => [name, to]))
  await site.start()
}

/** Gives up the mirror, moves the one store that is left, and adds a new mirror. */
async function copyAlone(site: MoveFixture): Promise<void> {
  const restartWith = async (others: MoveFixture['stores']): Promise<void> => {
    await Promise.all(site.machines.map((machine) => machine.stop()))
    site.stores = { main: must(site.stores['main'], 'A store'), ...others }
    await site.start()
  }
  await site.configure({ 'tier.stores': 'main', 'tier.ack.stores': null })
  await site.checkCollection()
  await site.checkRestorable(['main'])
  await restartWith({})
  await copy(site)
  await site.write()
  await site.checkRestorable()
  await restartWith({ cold: site.newBucket() })
}

/** Loses all disks, and restores from a listed store or its copy. A mirror is added later. */
async function restore(site: MoveFixture): Promise<void> {
  const { cluster } = site
  const names = await list(site)
  await site.write()
  await site.checkRestorable(names)
  const name = pick(cluster.prng, names)
  const [source, other] = [site.stores[name], site.stores[name === 'main' ? 'cold' : 'main']]
  for (const machine of site.machines) machine.wipe()
  await cluster.sleep(2000)
  const main = cluster.prng.chance(0.5) ? must(source, 'A store') : site.newBucket()
  if (main !== source) await site.copy(must(source, 'A store'), main)
  const machine = cluster.addMachine()
  await restoreMachine(cluster, machine, site.open(main))
  Object.assign(site, { machines: [machine], stores: { main } })
  await site.start()
  await site.write()
  await site.checkRestorable()
  await machine.stop()
  site.stores = { main, cold: cluster.prng.chance(0.5) ? must(other, 'A store') : site.newBucket() }
  await site.start()
}

/** Runs one seed, and returns its moves. Throws if an invariant breaks. */
export function simulateMoves(seed: number): Promise<string[]> {
  const options = { seed, brokers: seed % 2 ? 1 : 3, settings: SETTINGS, limitMs: 3_600_000 }
  return SimCluster.run({ ...options, start: false }, async (cluster) => {
    const { prng } = cluster
    let key = 1
    const site = new MoveFixture(cluster, prng.chance(0.5) ? keyringOf(key) : null)
    const moves = {
      list: () => list(site),
      async unset() {
        await list(site)
        await site.write()
        await cluster.sleep(pick(prng, [0, 1500, 10_000]))
        await site.configure({ 'tier.stores': null, 'tier.ack.stores': null })
      },
      copy: () => copy(site),
      copyAlone: () => copyAlone(site),
      rewrap: () => copy(site, ++key),
      close: () => close(site, ++key),
      restore: () => restore(site),
    }
    const names = Object.keys(moves) as (keyof typeof moves)[]
    const plan = Array.from({ length: MOVES_PER_SEED }, () => pick(prng, names))
    cluster.client.requestTimeoutMs = 40_000
    await site.start()
    await site.createTopics()
    await site.write()
    for (const move of [...plan, 'restore'] as const) {
      cluster.log({ atMs: cluster.nowMs, host: 'operator', level: 'info', event: move, fields: {} })
      await moves[move]()
      await site.write()
      await site.checkReads()
      await site.checkRestorable()
      if (prng.chance(0.5)) await site.checkCollection()
    }
    return plan
  })
}
