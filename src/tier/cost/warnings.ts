// Decides whether a cold class costs a topic more than it saves, and says what a lock commits to.
// Amounts are for one terabyte from its upload to its deletion, so they need no produce rate.
import { DAY_MS } from './classes.ts'
import { MONTH_MS } from './cost.ts'
import { Life, type BilledSettings, type BilledStore, type Load } from './life.ts'
import { monthOf, type Item } from './month.ts'

/** The settings of a topic, and what is known of its traffic. */
export interface Archived extends BilledSettings {
  /** Whether compaction ends a segment's life before retention does. */
  readonly isReplaced?: boolean
  /** The produce rate of all partitions. Without it, segments count as full. */
  readonly bytesPerSecond?: number
  readonly partitions?: number
}

/** The fields of `TopicSettings` that decide a segment's life. */
interface Values extends BilledSettings {
  readonly isDeleting: boolean
  readonly isCompacting: boolean
  readonly maxCompactionLagMs: number
}

/** An unlimited retention counts as ten years. */
const UNLIMITED_MS = 3650 * DAY_MS
/** The longest time between two replacements of a compacted archive, by default. */
const REPLACED_MS = 7 * DAY_MS
const STORED: readonly Item[] = ['standard', 'cold', 'old versions', 'early deletions']

const limitOf = (ms: number, fallback: number): number =>
  ms < 0 || ms >= Number.MAX_SAFE_INTEGER ? fallback : ms

/** Gives a topic's settings the retention that its segments really have. */
export function archivedOf(values: Values): Archived {
  const keptMs = limitOf(values.isDeleting ? values.retentionMs : -1, UNLIMITED_MS)
  // A replacement has the old timestamps, so it moves at once.
  const coldMs = values.isCompacting ? limitOf(values.maxCompactionLagMs, REPLACED_MS) : Infinity
  const replacedMs = (values.cold?.afterMs ?? 0) + coldMs
  return { ...values, retentionMs: Math.min(keptMs, replacedMs), isReplaced: replacedMs < keptMs }
}

const loadOf = (topic: Archived): Load => ({
  ...topic,
  readFraction: 0,
  bytesPerSecond: topic.bytesPerSecond || topic.segmentBytes / 60,
})

/** The dollars that one terabyte causes in some lines of the bill. */
function perTerabyte(life: Life, ...items: Item[]): number {
  const month = monthOf(life)
  const terabytes = (life.load.bytesPerSecond * MONTH_MS) / 1000 / 1e12
  return items.reduce((sum, item) => sum + month[item].dollars / terabytes, 0)
}

const lifetimeCost = (life: Life): number => perTerabyte(life, ...STORED, 'moves and locks')
const dollars = (amount: number): string => `$${amount.toFixed(2)}`
const days = (ms: number): string => `${Number((ms / DAY_MS).toFixed(1))} days`

/** Returns a warning for each store in which the topic would be cheaper without its cold class. */
export function coldWarnings(topic: Archived, stores: readonly BilledStore[]): string[] {
  const load = loadOf(topic)
  if (topic.cold !== undefined && topic.cold.afterMs >= topic.retentionMs) {
    const [ends, moves] = [days(topic.retentionMs), days(topic.cold.afterMs)]
    return [`No segment goes cold after ${moves}, because retention deletes it after ${ends}`]
  }
  return stores.flatMap((store) => {
    const life = new Life(load, store, Infinity)
    const plain = new Life({ ...load, cold: undefined }, store, Infinity)
    const [cost, before] = [lifetimeCost(life), lifetimeCost(plain)]
    if (life.cold === null || cost < before) return []
    const { name, daysMin } = life.cold
    const moves = perTerabyte(life, 'moves and locks') - perTerabyte(plain, 'moves and locks')
    const early = perTerabyte(life, 'early deletions')
    const ends = topic.isReplaced ? 'compaction replaces' : 'retention deletes'
    const stay = `${ends} a segment ${days(life.endMs - life.coldMs)} after its move`
    const size = `${Math.round(life.shape.bytes / 1024)} KiB`
    let reason = early > 0 ? `${stay}, and the class bills ${daysMin} days` : stay
    if (moves > early && moves >= cost - before)
      reason = `it costs ${dollars(moves)} to move and track its segments of ${size}`
    return (
      `${name} in the store ${store.name} costs more than it saves: a terabyte costs ` +
      `${dollars(cost)} until its deletion instead of ${dollars(before)}, because ${reason}`
    )
  })
}

/** Says what each terabyte of a locked topic will cost in its stores. */
export function lockCostText(topic: Archived, stores: readonly BilledStore[]): string {
  const load = loadOf(topic)
  const cost = stores.reduce((sum, store) => sum + lifetimeCost(new Life(load, store, Infinity)), 0)
  const names = stores.map(({ prices }) => prices.id).join(' and ')
  const price = `${dollars(cost)} at the list prices of ${names}`
  const mode = topic.lockMode === undefined ? '' : ` in ${topic.lockMode} mode`
  const stay = `each terabyte, archived now or later${mode}, stays for ${days(load.retentionMs)}`
  return stores.length > 0 ? `${stay} and costs ${price}` : stay
}
