// Runs one simulated column or case. Only one may run in a process at a time.
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { lossesOf } from '../losses.ts'
import { SETTINGS, newRows } from '../services/all.ts'
import { carry } from '../table.ts'
import { User } from '../user.ts'
import { CASES } from './cases.ts'
import { SIMULATED, healthy } from './events.ts'
import { enter } from './process.ts'
import { SimFixture } from './fixture.ts'

function simulate(seed: number, run: (site: SimFixture) => Promise<string[]>): Promise<string[]> {
  const settings = {
    ...SETTINGS,
    'store.url': 's3://bucket',
    listeners: 'PLAINTEXT://:9092,SASL_PLAINTEXT://:9094',
    'network.unauthenticated.allow': 'true',
  }
  let leave = (): void => undefined
  const running = SimCluster.run({ seed, settings, hasHttp: true }, async (cluster) => {
    const site = new SimFixture(cluster)
    leave = enter(cluster, site.fetch)
    const problems = await run(site)
    for (const { cluster: one, stage } of site.regions.values()) {
      problems.push(...stage.failures.map((error) => String(asError(error).stack)))
      problems.push(...one.logged('background work failed').map(formatLine))
    }
    return problems
  })
  return running.finally(() => leave())
}

/** Returns the problems of a column. The seed decides the timing and the victims. */
export function simulateEvent(name: string, seed: number): Promise<string[]> {
  const event = must(SIMULATED[name], 'The event exists')
  return simulate(seed, (site) =>
    carry(site.east.access, newRows(), (trial) => event.run(site, trial), lossesOf(name, event)),
  )
}

/** Returns the problems of a case, or throws. */
export const simulateCase = (name: string, seed: number): Promise<string[]> =>
  simulate(seed, async (site) => {
    const user = new User(site.east.access)
    await healthy(user)
    await must(CASES[name], 'The case exists')(site, user)
    return []
  })
