// Runs one simulated column. Only one may run in a process at a time.
import { must } from '../../../src/base/assert.ts'
import { asError } from '../../../src/base/errors.ts'
import { SimCluster, formatLine } from '../../simulator/cluster.ts'
import { lossesOf } from '../losses.ts'
import { SETTINGS, newRows } from '../services/all.ts'
import { carry, type Trial } from '../table.ts'
import { SIMULATED } from './events.ts'
import { enter } from './process.ts'
import { SimSite } from './site.ts'

/** Returns the problems of a column. The seed decides the timing and the victims. */
export function simulateEvent(name: string, seed: number): Promise<string[]> {
  const event = must(SIMULATED[name], 'The event exists')
  const settings = {
    ...SETTINGS,
    'store.url': 's3://bucket',
    listeners: 'PLAINTEXT://:9092,SASL_PLAINTEXT://:9094',
    'network.unauthenticated.allow': 'true',
  }
  let leave = (): void => undefined
  const running = SimCluster.run({ seed, settings, hasHttp: true }, async (cluster) => {
    const site = new SimSite(cluster)
    leave = enter(cluster, site.fetch)
    const run = (trial: Trial): Promise<void> => event.run(site, trial)
    const problems = await carry(site.east.access, newRows(), run, lossesOf(name, event))
    for (const { cluster: one, stage } of site.regions.values()) {
      problems.push(...stage.failures.map((error) => String(asError(error).stack)))
      problems.push(...one.logged('background work failed').map(formatLine))
    }
    return problems
  })
  return running.finally(() => leave())
}
