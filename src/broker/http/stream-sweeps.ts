// Schedules the sweeps for expired Durable Streams, which only the controller makes. A broker's
// first sweep comes soon after it starts or is elected, because it may not keep the role for long.
import { Rounds } from '../../log/retention/rounds.ts'
import type { Clock } from '../../ports/clock.ts'

const SWEEP_MS = 3_600_000
const FIRST_MS = 300_000

/** Dependencies of the sweeps. */
export interface SweepDeps {
  readonly clock: Clock
  readonly background: (name: string, work: Promise<void>) => void
  isController(): boolean
  sweep(): Promise<void>
}

/** Starts the sweeps. Close the result to end them. */
export function startStreamSweeps(deps: SweepDeps): Rounds {
  const { clock, background } = deps
  const schedule = { name: 'sweep streams', everyMs: SWEEP_MS, pauseMs: 1, background }
  const rounds = new Rounds(clock, schedule, async () => {
    if (!deps.isController()) return FIRST_MS
    await deps.sweep()
    return false
  })
  rounds.start(FIRST_MS)
  return rounds
}
