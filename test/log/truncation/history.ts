// The model of a replica's log: its batches and epoch starts in order. It is independent of the
// log's lineage and truncation code, and it judges a live or recovered log.
import { PartitionState } from '../../../src/log/state/partition-state.ts'
import { AbortedList } from '../../../src/log/state/aborted.ts'
import type { PartitionLog } from '../../../src/log/partition/partition-log.ts'
import { joined } from '../batches.ts'

/** A batch, or an epoch start if `bytes` is null. */
export interface Item {
  readonly epoch: number
  readonly base: number
  readonly end: number
  readonly bytes: Uint8Array | null
}

/** One possible state of a log. */
export interface History {
  items: Item[]
  /** Number of leading items that the log has reported as held. */
  held: number
  logStart: number
  localStart: number
  /** The highest log start requested. */
  startAsked: number
  /** Producer state is exact for the batches from this offset on. */
  producersFrom: number
}

/** The history of a new log. */
export const emptyHistory = (): History => ({
  items: [],
  held: 0,
  logStart: 0,
  localStart: 0,
  startAsked: 0,
  producersFrom: 0,
})

/** The number of leading items up to offset `end` and epoch `epoch`. */
export const countUpTo = (items: readonly Item[], end: number, epoch: number): number =>
  items.filter((item) => item.end <= end && item.epoch <= epoch).length

/** The items that a restart may lose. After a power cut, `unsynced` includes empty epochs. */
export type Loss = 'nothing' | 'unheld' | 'held' | 'unsynced'

/** Returns the prefix of `history` that `log` holds, or a description of the difference. */
export function match(
  history: History,
  log: PartitionLog,
  data: Uint8Array,
  loss: Loss,
): History | string {
  const { logStart, localStart, nextOffset } = log
  const lineage = log.state.lineage.entries()
  const count = countUpTo(history.items, nextOffset, log.state.lineage.latestEpoch ?? -1)
  const least = { nothing: history.items.length, unheld: history.held, held: 0, unsynced: 0 }[loss]
  if (count < least) return `has ${count} items instead of ${least}`
  let items = history.items.slice(0, count)
  if ((items.at(-1)?.end ?? 0) !== nextOffset) return `ends at ${nextOffset}`
  if (logStart < history.logStart || logStart > history.startAsked) return `starts at ${logStart}`
  if (localStart !== Math.max(history.localStart, logStart)) return `local start ${localStart}`
  if (loss === 'unsynced') {
    const isKept = ({ epoch, base }: Item): boolean =>
      base < logStart ||
      lineage.some((entry) => entry.epoch === epoch) ||
      items.some((item) => item.epoch === epoch && item.bytes !== null)
    items = items.filter(isKept)
  }
  const starts = items.filter(({ bytes }) => bytes === null)
  const wanted = starts
    .filter((_, i) => (starts[i + 1]?.base ?? Infinity) >= logStart)
    .map(({ epoch, base }) => `${epoch}@${Math.max(base, logStart)}`)
  const got = lineage.map(({ epoch, start }) => `${epoch}@${start}`)
  if (got.join() !== wanted.join()) return `has epochs ${got.join()} instead of ${wanted.join()}`
  if (Buffer.compare(bytesOf(items, localStart, nextOffset), data) !== 0) return 'has other bytes'
  const producersFrom = Math.max(history.producersFrom, logStart)
  const expected = windowsOf(stateAfter(items), producersFrom)
  const actual = windowsOf(log.state, producersFrom)
  if (actual !== expected) return `has producers ${actual} instead of ${expected}`
  return { items, held: items.length, logStart, localStart, startAsked: logStart, producersFrom }
}

/** The batches in the offsets [from, to). */
export const bytesOf = (items: readonly Item[], from: number, to: number): Uint8Array =>
  joined(items.flatMap(({ bytes, end }) => (bytes && end > from && end <= to ? [bytes] : [])))

/** The state of a log that only ever appended `items`. */
export function stateAfter(items: readonly Item[]): PartitionState {
  const state = new PartitionState(1)
  for (const { bytes } of items) {
    if (bytes !== null) state.apply(bytes, 0, bytes.length, 0, new AbortedList())
  }
  return state
}

function windowsOf(state: PartitionState, from: number): string {
  const batches: string[] = []
  for (const entry of state.producers.parts.entries) {
    for (let i = 0; i < entry.count; i++) {
      const base = entry.baseOffsetAt(i)
      if (base >= from) batches.push(`${entry.producerId}:${entry.firstSequenceAt(i)}@${base}`)
    }
  }
  return batches.sort().join()
}
