// The faults that never heal: a machine dies, a disk stays full, or another machine takes over a
// broker's id. The rest of the cluster must converge without an operator.
import type { Machine } from '../machine.ts'
import { pick, sample } from '../plan.ts'
import type { Loss, Run } from '../run.ts'
import type { Atlas } from './atlas.ts'
import { boot } from './boot.ts'

/** Whether the plan lets one more machine fail for good. If so, it counts as lost from now on. */
function lose(run: Run, machine: Machine, how: Loss): boolean {
  if (run.lost.size >= run.plan.lostMax || run.lost.has(machine)) return false
  run.lost.set(machine, how)
  return true
}

/** Ends a machine's process, which never starts again. */
export function die(run: Run, machine: Machine): void {
  // A new cluster has three voters for some seconds. Two changes make five, or replace a dead one.
  if (run.lost.size > 0 && run.cluster.logged('voters changed').length < 2) return
  if (!lose(run, machine, 'dead')) return
  run.note('die', { id: machine.id })
  machine[pick(run.prng, ['kill', 'powerCut'] as const)]()
}

/** Lets other files take half of the broker's reserve of disk space, or all of it. */
export function stayFull(run: Run, machine: Machine): void {
  const how = pick(run.prng, ['below reserve', 'no space'] as const)
  if (!lose(run, machine, how)) return
  run.note('stayFull', { id: machine.id, how })
  // Without any space the broker cannot follow the metadata log.
  if (how === 'no space') run.cluster.shun(machine.id)
  const reserveBytes = Number(machine.settings['disk.reserve.bytes'])
  machine.disk.leaveFree(how === 'no space' ? 0 : reserveBytes / 2)
}

/**
 * Replaces a hung broker under its id. The old process then wakes up next to one other broker, and
 * both are cut off from the rest. They must not form a quorum, because both die afterwards.
 */
export async function twin(run: Run, atlas: Atlas, old: Machine): Promise<void> {
  const { cluster, prng, plan } = run
  const isBusy = (): boolean =>
    old.state !== 'running' || cluster.replaced.some(({ state }) => state !== 'down')
  if (isBusy() || !(await atlas.permitDiskLoss([old])) || isBusy()) return
  const others = sample(prng, cluster.machines, Infinity).filter((one) => one !== old)
  const successor = cluster.replace(old.id, pick(prng, others).id, {
    'cluster.join': others.map(({ settings }) => settings['internal.listen']).join(),
  })
  atlas.transfer(old, successor)
  run.note('twin', { id: old.id, host: successor.host })
  old.pause()
  await cluster.sleep(plan.sessionMs * pick(prng, [0.1, 2]))
  boot(run, successor)
  await cluster.sleep(plan.sessionMs * pick(prng, [0.1, 1, 3, 3]))
  const [neighbour = old, ...rest] = others
  const links = [old, neighbour].flatMap((one) =>
    [successor, ...rest].map((other) => [one.host, other.host] as const),
  )
  if (prng.chance(0.8)) for (const [from, to] of links) cluster.network.cut(from, to)
  old.resume()
  for (let left = prng.between(2, 6); left > 0; left--) {
    await cluster.sleep(prng.float() * plan.sessionMs)
    await run.burst()
  }
  old.kill()
  const killsNeighbour = atlas.permit([neighbour], 'memory')
  if (killsNeighbour) neighbour.kill()
  for (const [from, to] of links) {
    cluster.network.mend(from, to)
    cluster.network.mend(to, from)
  }
  await cluster.sleep(2 * plan.sessionMs)
  boot(run, neighbour)
}
