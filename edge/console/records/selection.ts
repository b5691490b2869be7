// Reads from the URL which records the view shows, and turns that into a search request.
import type { Query } from '../app/url.ts'
import type { Scope } from './rows.ts'

/** Where reading starts. `at` is the offset, or the time in Unix ms. */
export type Start =
  { readonly kind: 'end' | 'start' } | { readonly kind: 'offset' | 'time'; readonly at: number }

/** The modes of the search box: the label, the route's parameter, and the filter's scope. */
export const MODES = {
  text: ['Text', 'text', 'all'],
  key: ['Key', 'key', 'key'],
  header: ['Header', 'header', 'header'],
  hex: ['Hex', 'text', 'all'],
  'key-hex': ['Hex key', 'key', 'key'],
} as const satisfies Readonly<Record<string, readonly [string, string, Scope]>>

/** A key of MODES. */
export type Mode = keyof typeof MODES

/** The records to read or to search. */
export interface Selection {
  readonly topic: string
  /** The number of partitions that the topic has. */
  readonly partitions: number
  /** Null for all. */
  readonly partition: number | null
  readonly start: Start
  readonly decode: boolean
}

type Parameters = Readonly<Record<string, string | undefined>>

const wholeOf = (text = ''): number | null => (/^\d{1,15}$/.test(text) ? Number(text) : null)

/** Parses the position. An invalid part counts as absent. A time without a zone is local. */
export function positionOf(
  query: Parameters,
  partitions: number,
): Pick<Selection, 'partition' | 'start'> {
  const wanted = wholeOf(query['partition'])
  const partition = wanted !== null && wanted < partitions ? wanted : null
  const offset = wholeOf(query['offset'])
  if (offset !== null) return { partition, start: { kind: 'offset', at: offset } }
  const timeMs = wholeOf(query['time']) ?? Date.parse(query['time'] ?? '')
  if (!Number.isNaN(timeMs)) return { partition, start: { kind: 'time', at: Math.max(timeMs, 0) } }
  return { partition, start: { kind: query['from'] === 'start' ? 'start' : 'end' } }
}

/** The parameters of the URL for a start. */
export const startQuery = (start: Start): Query => ({
  from: start.kind === 'start' ? 'start' : null,
  offset: start.kind === 'offset' ? start.at : null,
  time: start.kind === 'time' ? new Date(start.at).toISOString() : null,
})

/** Parses the mode. */
export const modeOf = (text = ''): Mode => (Object.hasOwn(MODES, text) ? (text as Mode) : 'text')

/** The parameters of the search route. Without an offset or a time it searches all records. */
export function searchQuery(selection: Selection, mode: Mode, term: string): Query {
  const { partition, start, decode } = selection
  return {
    [MODES[mode][1]]: term,
    encoding: mode.endsWith('hex') ? 'hex' : null,
    partitions: partition,
    fromOffset: start.kind === 'offset' ? start.at : null,
    from: start.kind === 'time' ? start.at : null,
    decode: decode || null,
  }
}
