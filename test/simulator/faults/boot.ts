// Starts a machine during a run, as a process supervisor would.
import type { Machine } from '../machine.ts'
import type { Run } from '../run.ts'

const DRIFT_PPM_MAX = 2000

/** Starts a machine that is down and still exists. checks/monitor.ts judges a failed start. */
export function boot(run: Run, machine: Machine): void {
  const isGone = run.lost.get(machine) === 'dead' || run.cluster.replaced.includes(machine)
  if (machine.state !== 'down' || isGone) return
  run.note('start', { id: machine.id })
  machine.clockOptions = { driftPpm: run.prng.between(-DRIFT_PPM_MAX, DRIFT_PPM_MAX) }
  machine.start().catch(() => undefined)
}
