// Resolves a requested range of times or offsets to fixed offsets. This happens once, before the
// first read. An export therefore ends even while producers append, and its headers can state the
// offsets in advance.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import { UNCOMMITTED, type Call, type Place, type Upstream } from '../../src/ports/upstream.ts'
import { badRequest } from '../problems.ts'
import { TIME_FORMS, parseTime, parseUnsigned } from '../query.ts'

/** A requested range. `from` and `to` are Unix times in ms. Omitted bounds are null. */
export interface RequestedRange {
  readonly from: number | null
  readonly to: number | null
  readonly fromOffset: number | null
  readonly toOffset: number | null
}

/** Offsets `[from, to)` of a partition. */
export interface Range {
  readonly partition: number
  readonly from: number
  readonly to: number
  /** The exclusive end of the offsets that may hold late records of the range. At least `to`. */
  readonly searchEnd: number
  /** Whether the range stops at the end of the archive because no broker supplied the rest. */
  readonly isCut: boolean
  /** The same for the search, which goes on to `searchEnd`. */
  readonly isSearchCut: boolean
}

/** Parses `from`, `to`, `fromOffset` and `toOffset`. Throws a 400 problem if they are invalid. */
export function parseRange(textOf: (name: string) => string | undefined): RequestedRange {
  const read = (name: string, parse: typeof parseTime, expected: string): number | null => {
    const text = textOf(name)
    if (text === undefined) return null
    const value = parse(text)
    if (value === null) throw badRequest(`'${name}' must be ${expected}.`)
    return value
  }
  const requested = {
    from: read('from', parseTime, TIME_FORMS),
    to: read('to', parseTime, TIME_FORMS),
    fromOffset: read('fromOffset', parseUnsigned, 'an offset'),
    toOffset: read('toOffset', parseUnsigned, 'an offset'),
  }
  const { from, to, fromOffset, toOffset } = requested
  if ((from ?? 0) > (to ?? Infinity) || (fromOffset ?? 0) > (toOffset ?? Infinity)) {
    throw badRequest('The range ends before it begins.')
  }
  return requested
}

/**
 * Resolves a range to offsets. A time stands for the first record that reaches it. Throws
 * OFFSET_OUT_OF_RANGE, and propagates errors of `source`.
 */
export async function resolveRange(
  source: Pick<Upstream, 'bounds' | 'offsetAt'>,
  place: Place,
  { from, to, fromOffset, toOffset }: RequestedRange,
  call: Call = {},
): Promise<Range> {
  const before = await source.bounds(place, call)
  const first = from === null ? 0 : await source.offsetAt(place, from, call)
  const last =
    to === null ? toOffset : Math.min(await source.offsetAt(place, to, call), toOffset ?? Infinity)
  // Fetch the bounds again. During a leader change the search may have seen only the archive.
  const after = to === null ? before : await source.bounds(place, call)
  const { start } = after
  const end = Math.min(before.end, after.end)
  const isArchiveOnly = before.isArchiveEnd === true || after.isArchiveEnd === true
  // An offset behind an open transaction exists. Its range is still empty.
  const isUnwritten = async (at: number): Promise<boolean> =>
    at > end && !isArchiveOnly && at > (await source.bounds(place, { ...call, ...UNCOMMITTED })).end
  if (fromOffset !== null && (fromOffset < start || (await isUnwritten(fromOffset)))) {
    throw new KafkaError(
      ErrorCode.OFFSET_OUT_OF_RANGE,
      `Partition ${place.partition} has offsets from ${start} up to ${end}: start in that range.`,
    )
  }
  const begin = Math.max(fromOffset ?? 0, Math.min(Math.max(first, start), end))
  // A time search without a match returns the end offset, and a match may still follow it.
  const isPastEnd = last === null || last > end || (to !== null && last === end)
  return {
    partition: place.partition,
    from: begin,
    to: Math.max(begin, Math.min(last ?? end, end)),
    searchEnd: Math.max(begin, Math.min(toOffset ?? end, end)),
    isCut: isArchiveOnly && isPastEnd,
    isSearchCut: isArchiveOnly && (toOffset ?? Infinity) > end,
  }
}
