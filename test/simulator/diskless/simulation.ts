// Runs the simulations of the cluster, the whole product and two regions with diskless topics.
import { disklessProfileOf } from '../plan.ts'
import { drawDisklessPlan } from '../product/plan.ts'
import { simulateProduct } from '../product/simulation.ts'
import { simulateRegions } from '../regions/simulated.ts'
import { simulate } from '../simulation.ts'
import { simulateBystanders } from './bystanders.ts'

/** These share no factor with the number of profiles, so each profile gets its seeds. */
const SEEDS_PER_PRODUCT = 11
const SEEDS_PER_REGIONS = 23
const SEEDS_PER_BYSTANDERS = 29

/** Runs one seed. */
export function simulateDiskless(seed: number): Promise<{ readonly violation: string | null }> {
  if (seed % SEEDS_PER_PRODUCT === 0) return simulateProduct(seed, drawDisklessPlan)
  const outcomeOf = (run: Promise<unknown>) =>
    run.then(() => null, String).then((violation) => ({ violation }))
  if (seed % SEEDS_PER_REGIONS === 0) return outcomeOf(simulateRegions(seed, true))
  if (seed % SEEDS_PER_BYSTANDERS === 0) return outcomeOf(simulateBystanders(seed))
  return simulate(seed, disklessProfileOf(seed))
}
