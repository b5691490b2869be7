// Schedules the sweeps for expired Durable Streams, which only the controller makes. A broker's
// first sweep comes soon after it starts or is elected, because it may not keep the role for long.
import { Loop, type LoopDeps } from '../../flow/loop.ts'

const SWEEP_MS = 3_600_000
const FIRST_MS = 300_000

/** Dependencies of the sweeps. */
export interface SweepDeps extends LoopDeps {
  isController(): boolean
  sweep(): Promise<void>
}

/** Starts the sweeps. Close the result to end them. */
export function startStreamSweeps(deps: SweepDeps): Loop {
  const round = async (): Promise<number | void> => (deps.isController() ? deps.sweep() : FIRST_MS)
  const loop = new Loop(deps, { name: 'sweep streams', pauseMs: SWEEP_MS, round })
  loop.start(FIRST_MS)
  return loop
}
