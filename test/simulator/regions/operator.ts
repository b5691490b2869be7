// The operator of a failover drill. It repeats an order until the cluster accepts it, and fails
// the drill as soon as a status shows a stopped topic.
import type { Cutover, LinkStatus } from '../../../src/services/links/ports/links.ts'
import { Violation } from '../../support/violation.ts'
import { readLogs, type Logs, type Stored } from '../restore/contents.ts'
import { Unavailable, persist } from '../restore/fixture.ts'
import type { Region } from './fixture.ts'

/** The Kafka addresses of a cluster. */
export const addressesOf = ({ hosts }: Region): string[] => hosts.map(({ address }) => address)

/** Gives an order. */
export const order = (
  region: Region,
  request: Parameters<Region['link']>[0],
): Promise<LinkStatus> => persist(region.site, () => region.link(request))

/** Waits until the status passes a test. */
export const watch = (
  region: Region,
  holds: (status: LinkStatus) => boolean,
): Promise<LinkStatus> =>
  persist(region.site, async () => {
    const status = await region.link({ action: 'status' })
    const { state, problem, notes, cutAgeSeconds, topics } = status
    const stopped = topics.find((topic) => topic.problem !== null)
    if (stopped !== undefined) throw new Violation(`False stop: ${JSON.stringify(stopped)}`)
    if (holds(status)) return status
    const facts = JSON.stringify({ state, problem, notes, cutAgeSeconds })
    throw new Unavailable(`the link in ${region.name} stays at ${facts}`)
  })

/** Waits until the link has a cut, and all groups follow it. */
export const following = (target: Region): Promise<LinkStatus> =>
  watch(
    target,
    ({ cutAgeSeconds, notes }) => cutAgeSeconds !== null && !notes.join().includes('in use here'),
  )

/** Reads the records that a cutover has saved, by their former topic. */
export async function readSaved({ site }: Region, { topics }: Cutover): Promise<Logs> {
  const saved = new Map<string, readonly Stored[]>()
  for (const { name, savedTo } of topics) {
    if (savedTo === null) continue
    const logs = await persist(site, () => readLogs(site.http, [savedTo], new Map(), [0]))
    saved.set(name, logs.get(savedTo) ?? [])
  }
  return saved
}

/** Draws a producer id from each broker. */
export const producerIds = ({ site, hosts }: Region): Promise<number[]> =>
  Promise.all(hosts.map((host) => persist(site, () => host.producerId())))
