// The simulations that a soak runs. A seed decides everything in each of them.
import { asError } from '../../../src/base/errors.ts'
import { simulateMembership } from '../../cluster/member/faults.ts'
import { withEncryptedFixtures } from '../../log/encrypted/support.ts'
import { simulateShortages } from '../../log/shortage-scenario.ts'
import { simulate as simulateRaft } from '../../raft/simulation.ts'
import { runDamageHistory } from '../../replication/damage-history.ts'
import { runRetryHistory } from '../../replication/retry-history.ts'
import { SIMULATED } from '../../survival/simulated/events.ts'
import '../../survival/simulated/preload.ts'
import { simulateEvent } from '../../survival/simulated/simulation.ts'
import { noChaosCounts } from '../../tier/chaos/counts.ts'
import { simulate as simulateTier } from '../../tier/chaos/simulation.ts'
import { simulateDiskless } from '../diskless/simulation.ts'
import { simulateHistories } from '../histories/drill.ts'
import { simulateEvents } from '../events/simulation.ts'
import { simulateHolds } from '../holds/simulation.ts'
import { simulateLocks } from '../locks/simulation.ts'
import { simulateMoves } from '../moves/simulation.ts'
import { simulateProduct } from '../product/simulation.ts'
import { simulatePush } from '../push/simulation.ts'
import { simulateRegions } from '../regions/simulated.ts'
import { simulateRestore } from '../restore/simulated.ts'
import { simulate } from '../simulation.ts'
import { simulateTables } from '../tables/simulation.ts'
import { simulateTour } from '../tours/tour.ts'
import type { Kind } from './schedule.ts'

type Simulation = (seed: number) => Promise<string | null>

const throwing =
  (run: (seed: number) => unknown): Simulation =>
  async (seed) => {
    await run(seed)
    return null
  }

const SIMULATIONS: Record<Kind, Simulation> = {
  product: async (seed) => (await simulateProduct(seed)).violation,
  cluster: async (seed) => (await simulate(seed)).violation,
  diskless: async (seed) => (await simulateDiskless(seed)).violation,
  restore: throwing(simulateRestore),
  histories: throwing(simulateHistories),
  moves: throwing(simulateMoves),
  events: throwing(simulateEvents),
  holds: throwing(simulateHolds),
  locks: throwing(simulateLocks),
  push: throwing(simulatePush),
  regions: throwing(simulateRegions),
  tours: throwing(simulateTour),
  tables: async (seed) => (await simulateTables(seed, 'linearizable', 7))[0] ?? null,
  survival: async (seed) => {
    const names = Object.keys(SIMULATED)
    const name = names[seed % names.length] ?? ''
    return (await simulateEvent(name, seed)).map((text) => `${name}: ${text}`).join('\n') || null
  },
  membership: throwing(simulateMembership),
  tier: throwing((seed) => simulateTier(seed, noChaosCounts())),
  log: throwing(simulateShortages),
  retries: throwing(runRetryHistory),
  damage: throwing(runDamageHistory),
  'encrypted-damage': throwing((seed) => withEncryptedFixtures(() => runDamageHistory(seed))),
  raft: throwing(simulateRaft),
}

/** Runs one seed, and returns its failure or null. */
export const runSeed = (kind: Kind, seed: number): Promise<string | null> =>
  SIMULATIONS[kind](seed).catch((error: unknown) => String(asError(error).stack))
