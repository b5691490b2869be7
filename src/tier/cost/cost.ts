// Computes object store costs, both from measured usage and as an estimate for a planned workload.
// These are pure functions over a price table. Amounts are unrounded US dollars; callers format
// them.
import { assert, must } from '../../base/assert.ts'
import { PRICES } from './prices.ts'
import type { StoreId, StorePrices } from './prices.ts'
import { usageOf, type Usage } from './traffic.ts'

/** The providers' billing month of 730 hours. */
export const MONTH_MS: number = 730 * 3_600_000

/** A cost breakdown in US dollars. */
export interface Cost {
  /** Stored bytes. */
  readonly storage: number
  /** Puts, parts and listings, plus any per-byte upload fee. */
  readonly puts: number
  /** Gets and heads, plus any per-byte retrieval fee. */
  readonly gets: number
  /** Bytes that leave the region. */
  readonly egress: number
  readonly total: number
}

const costOf = (parts: Omit<Cost, 'total'>): Cost => ({
  ...parts,
  total: parts.storage + parts.puts + parts.gets + parts.egress,
})

/**
 * Returns the cost of `usage`, excluding storage. `egressFraction`, in [0, 1], is the share of
 * downloaded bytes that left the store's region.
 */
export function usageCost(usage: Usage, prices: StorePrices, egressFraction: number): Cost {
  assert(egressFraction >= 0, 'egressFraction is at least 0')
  assert(egressFraction <= 1, 'egressFraction is at most 1')
  const upGb = usage.bytesUp / prices.gigabyte
  const downGb = usage.bytesDown / prices.gigabyte
  return costOf({
    storage: 0,
    puts: ((usage.putRequests + usage.list) / 1000) * prices.putsPer1000 + upGb * prices.putGb,
    gets: ((usage.get + usage.head) / 1000) * prices.getsPer1000 + downGb * prices.gotGb,
    egress: downGb * egressFraction * prices.egressGb,
  })
}

/** Returns the cost of storing `bytes` for a month. */
export const storageCost = (bytes: number, prices: StorePrices): number =>
  (bytes / prices.gigabyte) * prices.storedGbMonth

/** The workload to estimate. */
export interface CostPlan {
  /** Produce rate over all partitions, in stored bytes. */
  readonly bytesPerSecond: number
  readonly retentionMs: number
  /** Size at which a segment is sealed and uploaded. */
  readonly segmentBytes: number
  /** Average number of times that each byte is read from the store. */
  readonly readFraction: number
  readonly store: StoreId
  /** Share of read bytes that leave the region, in [0, 1]. Defaults to 1. */
  readonly egressFraction?: number
  /** Number of evenly loaded partitions. Defaults to 1. */
  readonly partitions?: number
  /** Age at which a partly filled segment is uploaded. Defaults to never. */
  readonly uploadLagMs?: number
  /** Part size of multipart uploads. Defaults to 16 MiB. */
  readonly partBytes?: number
  /** Size of one read. Defaults to 1 MiB. */
  readonly readBytes?: number
  /** Defaults to `PRICES`. */
  readonly prices?: Readonly<Record<StoreId, StorePrices>>
}

/** The monthly cost of one store in the steady state, when retention is full. */
export interface CostRow extends Cost {
  readonly store: StoreId
  readonly name: string
  /** Year and month of the prices. */
  readonly asOf: string
  readonly storedBytes: number
  /** Requests per month. Puts include parts, heads and hints. Gets include upload verification. */
  readonly putRequests: number
  readonly getRequests: number
}

/** The estimate for the chosen store and its alternatives. */
export interface CostEstimate {
  readonly chosen: CostRow
  /** The other stores, the cheapest first. */
  readonly others: readonly CostRow[]
}

/** Estimates the monthly cost. `readFraction` should exclude cache hits. */
export function planCost(plan: CostPlan): CostEstimate {
  for (const value of [plan.bytesPerSecond, plan.retentionMs, plan.readFraction]) {
    assert(Number.isFinite(value), 'A plan has finite figures')
    assert(value >= 0, 'A plan has no negative figures')
  }
  assert(plan.segmentBytes > 0, 'A segment has a size')
  const usage = monthlyUsage(plan)
  const storedBytes = (plan.bytesPerSecond * plan.retentionMs) / 1000
  const rowOf = (prices: StorePrices): CostRow => {
    const spent = usageCost(usage, prices, plan.egressFraction ?? 1)
    return {
      ...costOf({ ...spent, storage: storageCost(storedBytes, prices) }),
      store: prices.id,
      name: prices.name,
      asOf: prices.asOf,
      storedBytes,
      putRequests: usage.putRequests,
      getRequests: usage.get + usage.head,
    }
  }
  const rows = Object.values(plan.prices ?? PRICES).map(rowOf)
  return {
    chosen: must(
      rows.find(({ store }) => store === plan.store),
      'A plan is for a store of the table',
    ),
    others: rows
      .filter(({ store }) => store !== plan.store)
      .sort((a, b) => a.total - b.total || (a.store < b.store ? -1 : 1)),
  }
}

/** Computes one month of usage. */
function monthlyUsage(plan: CostPlan): Usage {
  const { bytesPerSecond: bytes, partitions = 1, partBytes, readBytes: requestBytes } = plan
  assert(partitions >= 1, 'There is a partition')
  // A quiet partition seals by age, before its segments are full.
  const byAge = bytes === 0 ? 0 : (partitions * 1000) / (plan.uploadLagMs ?? Infinity)
  const segments = Math.max(bytes / plan.segmentBytes, byAge)
  const readBytes = bytes * plan.readFraction
  const load = { bytes, segments, readBytes, partitions, partBytes, requestBytes }
  return usageOf(MONTH_MS / 1000, ({ archive }) => archive?.(load))
}
