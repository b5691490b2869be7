// Joins the archives that each store lists. A partition counts once, by its primary, and every
// other copy is compared with that. A comparison needs both stores' lists to be complete.
import { storageCost } from '../../../src/tier/cost/cost.ts'
import { pricesOf } from '../../../src/tier/cost/prices.ts'
import { totalsOf, type ArchiveTotals } from '../../../src/tier/manifest/summary.ts'
import type { ArchivedPartition, Finding, StoreInfo } from '../../inventory/types.ts'

/** What has been read of one store. */
export interface Listing {
  readonly store: Pick<StoreInfo, 'name' | 'kind'>
  readonly partitions: readonly ArchivedPartition[]
  readonly findings: readonly Finding[]
  readonly isComplete: boolean
}

/** How far a secondary store is behind a partition's primary. */
export interface SecondaryLag {
  readonly store: string
  readonly offsets: number
  /** The difference between their newest timestamps. Null if the secondary store has no records. */
  readonly ms: number | null
}

/** The best copy of a partition. It is a secondary store only if no listed store is the primary. */
export interface PartitionRow extends ArchivedPartition {
  readonly store: string
  readonly lags: readonly SecondaryLag[]
  /** US dollars a month, for all copies. */
  readonly dollars: number
}

/** The totals of a topic. */
export interface TopicRow extends ArchiveTotals {
  readonly topic: string
  readonly partitions: readonly PartitionRow[]
  readonly dollars: number
}

/** Returns the monthly price of bytes in a store. A directory is priced like S3. */
export const dollarsOf = (bytes: number, { kind }: Listing['store']): number =>
  storageCost(bytes, pricesOf(kind))

/** Adds up a number of each item. */
export const sumOf = <T>(items: readonly T[], valueOf: (item: T) => number): number =>
  items.reduce((sum, item) => sum + valueOf(item), 0)

/** Returns each archived partition once. */
export function partitionsOf(listings: readonly Listing[]): PartitionRow[] {
  const all = listings.flatMap(({ store, partitions }) => partitions.map((own) => ({ own, store })))
  const groups = Map.groupBy(all, ({ own }) => `${own.topic}/${own.partition}`)
  return Array.from(groups.values(), (copies) => {
    const { own: best, store } = copies.reduce((a, b) =>
      (Number(a.own.isMirror) - Number(b.own.isMirror) || b.own.end - a.own.end) > 0 ? b : a,
    )
    const lags = listings.flatMap(({ store: { name }, isComplete }): SecondaryLag[] => {
      const copy = copies.find((one) => one.store.name === name)?.own
      // A store that a topic no longer lists keeps its copy for a while.
      const isWanted = best.stores.length > 0 ? best.stores.includes(name) : copy !== undefined
      if (best.isMirror || name === store.name || !isWanted || !(copy ?? isComplete)) return []
      const offsets = Math.max(best.end - Math.max(copy?.end ?? 0, best.start), 0)
      const toMs = copy?.toMs ?? null
      return [{ store: name, offsets, ms: toMs && Math.max((best.toMs ?? 0) - toMs, 0) }]
    })
    const dollars = sumOf(copies, (copy) => dollarsOf(copy.own.objectBytes, copy.store))
    return { ...best, store: store.name, lags, dollars }
  })
}

/** Adds up the partitions of each topic. */
export const topicsOf = (rows: readonly PartitionRow[]): TopicRow[] =>
  Array.from(
    Map.groupBy(rows, ({ topic }) => topic),
    ([topic, partitions]) => ({
      ...totalsOf(partitions),
      topic,
      partitions,
      dollars: sumOf(partitions, ({ dollars }) => dollars),
    }),
  )
