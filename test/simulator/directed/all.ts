// All directed scenarios. test/mutants/directed.ts names the bugs that they must find.
import { FULL_FOLLOWERS } from './full-followers.ts'
import { INTERNAL } from './internal-topics.ts'
import { REPLACED } from './replaced.ts'
import { SPARES } from './spares.ts'
import type { Scenarios } from './support.ts'
import { TOMBSTONES } from './tombstones.ts'

/** The scenarios by the sentence that each proves. */
export const DIRECTED: Scenarios = {
  ...FULL_FOLLOWERS,
  ...INTERNAL,
  ...REPLACED,
  ...SPARES,
  ...TOMBSTONES,
}
