// The faults of the whole-product simulation. None may cost an acknowledged write: every topic
// syncs, and a run loses at most one disk before its disaster.
import assert from 'node:assert/strict'
import { NOTICE_MS } from '../directed/cut-off.ts'
import type { Machine } from '../machine.ts'
import { pick } from '../plan.ts'
import { PARTITIONS } from '../restore/layout.ts'
import type { Fault } from './plan.ts'
import { isOutage, type Fixture } from './fixture.ts'

/** Any two clocks stay within the second that tables demand. */
const SKEW_MS = 450
const STORE_RATES = { before: 0.1, lost: 0.1, drop: 0.05, slow: 0.05, late: 0.3 }

/** Applies a fault. It lasts until `mend`. */
const APPLY: Record<Fault, (world: Fixture, victim: Machine, forMs: number) => unknown> = {
  kill: (_, victim) => victim.kill(),
  stop: (world, victim) => void victim.stop().catch(world.fail),
  pause: (_, victim) => victim.pause(),
  powerCut: (_, victim) => victim.powerCut(),
  blackout: ({ cluster }) => cluster.machines.map((machine) => machine.powerCut()),
  wipe: (_, victim) => victim.wipe(),
  clockJump: ({ cluster, prng }) => setClocks(cluster, () => prng.below(2 * SKEW_MS) - SKEW_MS),
  isolate: ({ cluster }, { id }) => cluster.isolate([id]),
  cutOneWay: ({ cluster, prng }, { id }) =>
    cluster.isolate([id], pick(prng, ['inbound', 'outbound'] as const)),
  resetLinks: ({ cluster }, { host }) =>
    [...cluster.machines, { host: 'client' }].map((to) => cluster.network.reset(host, to.host)),
  storeOutage: ({ cluster: { bucket, nowMs } }, _, forMs) =>
    bucket.faults.window('outage', nowMs, nowMs + forMs),
  storeErrors: ({ cluster }) => (cluster.bucket.faults.rates = STORE_RATES),
}

function setClocks(cluster: Fixture['cluster'], skewMs: () => number): void {
  for (const { clock } of cluster.machines.filter(({ state }) => state !== 'down')) {
    clock.jumpWall(cluster.clock.wallMs() - clock.wallMs() + skewMs())
  }
}

/** Applies one or two of `faults` for a while. The caller mends them. */
export async function strike(world: Fixture, faults: readonly Fault[]): Promise<void> {
  const { cluster, prng, plan } = world
  const forMs = prng.below(pick(prng, [300, 3000, 7000]))
  const struck: [Fault, Machine][] = []
  for (let left = prng.chance(0.3) ? 2 : 1; left > 0 && cluster.running.length > 0; left--) {
    const [fault, victim] = [pick(prng, faults), pick(prng, cluster.running)]
    // A lost disk is the first fault, and the only one until its replicas are whole.
    if (fault === 'wipe' && (plan.brokers === 1 || 'strike' in world.counts)) continue
    world.count('strike')
    world.note(fault, { id: victim.id, forMs })
    APPLY[fault](world, victim, forMs)
    struck.push([fault, victim])
    if (fault === 'wipe') return replaceDisk(world, victim)
  }
  await cluster.sleep(forMs)
  const [[fault, victim] = [], second] = struck
  const isAlone = second === undefined && plan.brokers > 1
  if (fault === 'isolate' && victim && isAlone && forMs > NOTICE_MS) await askCutOff(world, victim)
}

async function replaceDisk({ cluster, prng }: Fixture, victim: Machine): Promise<void> {
  await cluster.sleep(prng.below(3000))
  await victim.start()
  await cluster.sleep(8000)
}

/** A broker that is cut off from its peers sends its clients elsewhere. */
async function askCutOff(world: Fixture, { id }: Machine): Promise<void> {
  const client = world.cluster.newClient('client')
  const { name } = pick(world.prng, world.topics)
  const asking = client.describe({ name, topicId: '' }, pick(world.prng, PARTITIONS), id)
  const found = await asking.catch((error: unknown) => assert(isOutage(error), String(error)))
  assert.notEqual(found?.leaderId, id, `Held clients: broker ${id} is cut off and leads ${name}`)
  world.count('cut-off broker asked')
}

/** Ends all faults, and starts the brokers that are down. */
export async function mend(world: Fixture): Promise<void> {
  const { cluster } = world
  cluster.heal()
  cluster.bucket.faults.rates = {}
  for (const machine of cluster.machines) machine.resume()
  setClocks(cluster, () => 0)
  await cluster.until(() => cluster.machines.every(({ state }) => state !== 'stopping'), 120_000)
  await cluster.startAll()
  world.note('mended')
}
