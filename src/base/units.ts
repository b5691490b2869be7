// Branded number types that keep offsets, leader epochs and Raft terms from being mixed up. Offsets
// need no `bigint`, because 2^53 offsets last 285 years at a million records per second. Reader
// rejects a wire int64 outside ±2^53. Sizes and durations are plain numbers with the unit in their
// name.

/** The zero-based position of a record in a partition. On the wire, -1 means "none". */
export type Offset = number & { readonly __offset: true }

/** A partition's leader epoch. It starts at 0 and increases with every change of leader. */
export type LeaderEpoch = number & { readonly __leaderEpoch: true }

/** The Raft term of the metadata quorum. It starts at 0 and increases with every election. */
export type Term = number & { readonly __term: true }

/** Casts a number already known to be an offset. */
export const offset = (value: number): Offset => value as Offset

/** Casts a number already known to be a leader epoch. */
export const leaderEpoch = (value: number): LeaderEpoch => value as LeaderEpoch

/** Casts a number already known to be a Raft term. */
export const term = (value: number): Term => value as Term

/** Bytes in a KiB, a MiB and a GiB. */
export const KiB = 1024
export const MiB: number = 1024 * 1024
export const GiB: number = 1024 * 1024 * 1024

const BYTES: Readonly<Record<string, number>> = {
  '': 1,
  K: 1e3,
  M: 1e6,
  G: 1e9,
  T: 1e12,
  Ki: 2 ** 10,
  Mi: 2 ** 20,
  Gi: 2 ** 30,
  Ti: 2 ** 40,
}

/** Parses a size such as `500`, `10MB` or `1.5GiB`, or returns null. Ignores a trailing `/s`. */
export function parseBytes(text: string): number | null {
  const match = /^(\d+(?:\.\d+)?)\s*([KMGT]i?)?B?(?:\/s)?$/i.exec(text)
  const unit = match?.[2] ?? ''
  const scale = BYTES[unit.charAt(0).toUpperCase() + unit.substring(1).toLowerCase()]
  return match === null || scale === undefined ? null : Number(match[1]) * scale
}

/** The largest multiple of `unit` (a power of two) at or below `value`. */
export const alignDown = (value: number, unit: number): number => value - (value % unit)

/** The smallest multiple of `unit` (a power of two) at or above `value`. */
export const alignUp = (value: number, unit: number): number => alignDown(value + unit - 1, unit)
