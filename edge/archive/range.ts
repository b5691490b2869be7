// Which records somebody wants, as times or as offsets, and which offsets that means. It is settled
// once, before the first record is read: so the export of a topic that is written to has an end,
// and who gets it can be told beforehand what belongs to it.
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import type { Call, Place, Upstream } from '../../src/ports/upstream.ts'
import { badRequest } from '../problems.ts'
import { parseTime, parseWhole } from '../query.ts'

/** What is asked for: ms since 1970, or offsets; null where that is not said. */
export interface Asked {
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
  /** More was asked for than is archived, and no broker tells of the rest. */
  readonly isCut: boolean
}

/** Reads `from`, `to`, `fromOffset` and `toOffset`, each as text. Throws a problem. */
export function parseAsked(textOf: (name: string) => string | undefined): Asked {
  const read = (name: string, parse: typeof parseTime, what: string): number | null => {
    const text = textOf(name)
    if (text === undefined) return null
    const value = parse(text)
    if (value === null) throw badRequest(`'${name}' is ${what}.`)
    return value
  }
  const time = 'a time: ms since 1970 or a date like 2026-01-01T00:00:00Z'
  const asked = {
    from: read('from', parseTime, time),
    to: read('to', parseTime, time),
    fromOffset: read('fromOffset', parseWhole, 'an offset'),
    toOffset: read('toOffset', parseWhole, 'an offset'),
  }
  const { from, to, fromOffset, toOffset } = asked
  if ((from !== null && fromOffset !== null) || (to !== null && toOffset !== null)) {
    throw badRequest('A range begins, and ends, at a time or at an offset, not at both.')
  }
  if ((from ?? 0) > (to ?? Infinity) || (fromOffset ?? 0) > (toOffset ?? Infinity)) {
    throw badRequest('The range ends before it begins.')
  }
  return asked
}

/** The offsets that are meant. Throws OFFSET_OUT_OF_RANGE, and as `source` does. */
export async function settle(
  source: Pick<Upstream, 'bounds' | 'offsetAt'>,
  place: Place,
  { from, to, fromOffset, toOffset }: Asked,
  call: Call = {},
): Promise<Range> {
  const before = await source.bounds(place, call)
  const first = from === null ? 0 : await source.offsetAt(place, from, call)
  const last = to === null ? toOffset : await source.offsetAt(place, to, call)
  // Asked again: the search may have seen only the archive, while a leader changed.
  const after = to === null ? before : await source.bounds(place, call)
  const { start } = after
  const end = Math.min(before.end, after.end)
  const isPart = before.isArchiveEnd === true || after.isArchiveEnd === true
  if (fromOffset !== null && (fromOffset < start || (fromOffset > end && !isPart))) {
    throw new KafkaError(
      ErrorCode.OFFSET_OUT_OF_RANGE,
      `Partition ${place.partition} has the offsets from ${start} up to ${end}: begin there.`,
    )
  }
  const begin = fromOffset ?? Math.min(Math.max(first, start), end)
  // A search by time that finds nothing gives the end, behind which there may be such a record.
  const isBehind = last === null || last > end || (to !== null && last === end)
  return {
    partition: place.partition,
    from: begin,
    to: Math.max(begin, Math.min(last ?? end, end)),
    isCut: isPart && isBehind,
  }
}
