// Simulated clusters that share the table `table`.
import type { LinkOptions } from '../../../../src/services/links/ports/links.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { SimTable, bytes, text } from '../../tables/broker/support.ts'
import { addressesOf, request, topicIn } from '../regions.ts'

/** The modes that can be shared. */
export const MODES = ['siblings', 'last-write-wins'] as const

/** Creates a table that is compacted at once, and purges its tombstones after `keptMs`. */
export function create(
  cluster: SimCluster,
  mode: string,
  { partitions = 2, keptMs = 4000 } = {},
): Promise<SimTable> {
  const configs = {
    'table.conflicts': mode,
    'segment.ms': '500',
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': String(keptMs),
  }
  return SimTable.create(cluster, { partitions, configs })
}

/** The table in one cluster. */
export const tableIn = (cluster: SimCluster): SimTable =>
  new SimTable(cluster, topicIn(cluster, 'table'), 2)

/** Creates a link that only shares. */
export async function offer(
  target: SimCluster,
  source: SimCluster,
  name = 'dr',
  more: Partial<LinkOptions> = {},
): Promise<void> {
  const options = { from: addressesOf(source), topics: ['!*'], sharedTables: ['table'], ...more }
  await request(target, { action: 'create', name, options })
}

/** Waits until each active link has merged all writes from before the call. */
export async function merged(...clusters: SimCluster[]): Promise<void> {
  for (const cluster of clusters) {
    const sinceMs = cluster.nowMs
    await cluster.until(async () => {
      await cluster.sleep(1000)
      const links = (await request(cluster, { action: 'list', name: '' })).filter(
        ({ state }) => state === 'active',
      )
      return links.every(({ topics }) =>
        topics.some(
          ({ state, lagRecords, lagSeconds }) =>
            state === 'shared' &&
            lagRecords === 0 &&
            1000 * (lagSeconds ?? Infinity) < cluster.nowMs - sinceMs,
        ),
      )
    }, 120_000)
  }
}

/** The sorted values of a key. */
export async function valuesIn(cluster: SimCluster, key: string): Promise<string[]> {
  const entry = await cluster.client.retry(() => tableIn(cluster).entry(key))
  return entry?.values.map((value) => text(value.bytes)).sort() ?? []
}

/** Deletes the values that a cluster has of a key. */
export async function erase(cluster: SimCluster, key: string): Promise<void> {
  const context = (await tableIn(cluster).entry(key))?.context ?? undefined
  await tableIn(cluster).write([{ kind: 'delete', key: bytes(key), context }])
}
