// Times to live: their typed form, and what an edit does to a key's expiry. A put without a time to
// live gets the table's, so an edit must repeat an expiry that the key has of its own.
import type { Entry } from '../../../src/services/tables/ports/tables.ts'

/** The table's time to live, none, the key's current expiry, or a typed time to live. */
export type Expiry = 'table' | 'never' | 'keep' | 'after'

const UNITS = { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 }

/** The message for text that `parseDuration` refuses. */
export const DURATION_RULE = 'Type a number and a unit: ms, s, min, h or d.'

/** Parses `90 s` or `1.5h` to milliseconds. Empty text is 0, and invalid text is null. */
export function parseDuration(text: string): number | null {
  if (/^\s*0?\s*$/.test(text)) return 0
  const [, count, unit] = /^\s*(\d+(?:\.\d+)?)\s*(d|h|min|s|ms)\s*$/.exec(text) ?? []
  if (count === undefined) return null
  // Rounding down to 0 would mean for ever.
  const ms = Number(count) * UNITS[unit as keyof typeof UNITS]
  return ms > 0 ? Math.max(1, Math.round(ms)) : 0
}

/** The exact inverse of `parseDuration`. */
export function durationText(ms: number): string {
  const [unit, size] = Object.entries(UNITS).find(([, size]) => ms % size === 0) ?? ['ms', 1]
  return ms === 0 ? '' : `${ms / size} ${unit}`
}

/** Returns the choice that leaves a key's expiry as it is. */
export function expiryOf(entry: Entry | null, tableTtlMs: number): Expiry {
  if (entry === null) return 'table'
  if (entry.expiresMs === null) return tableTtlMs === 0 ? 'table' : 'never'
  return entry.expiresMs === entry.timestampMs + tableTtlMs ? 'table' : 'keep'
}
