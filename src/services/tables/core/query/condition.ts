// Checks a user's query, and turns its comparisons into ranges of stored terms. A key matches a
// range if one of its terms lies in it. A range never leaves the type of its bound, so `gt 5`
// matches no string. `not` also matches the keys that have no term.
import { compareBytes } from '../../../../base/bytes.ts'
import type { Filter, Query, Term } from '../../ports/tables.ts'
import { successorOf } from './order.ts'
import { STRING_BYTES_MAX, encodeTerm } from './terms.ts'

/** The most operators and comparisons of a filter. */
const FILTER_NODES_MAX = 64
/** The deepest nesting of a filter. */
const FILTER_DEPTH_MAX = 8

/** The terms `[from, to)` of one index. */
export interface TermRange {
  readonly op: 'range'
  readonly index: string
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Whether it holds one term, so that its entries are in the order of their keys. */
  readonly isPoint: boolean
}

/** A filter over stored terms. An empty `and` matches every key, and an empty `or` none. */
export type Condition =
  | TermRange
  | { readonly op: 'and' | 'or'; readonly parts: readonly Condition[] }
  | { readonly op: 'not'; readonly part: Condition }

type Comparison = Extract<Filter, { readonly index: string }>

/** Returns why a query cannot run on a table with these indexes, or null. */
export function queryFault({ filter, orderBy }: Query, indexes: readonly string[]): string | null {
  const indexFault = (name: string): string | null =>
    indexes.includes(name)
      ? null
      : `The table has no index ${JSON.stringify(name.substring(0, 64))}: ` +
        `declare it first. Its indexes are: ${indexes.join(', ') || 'none'}`
  let nodes = 0
  const faultOf = (node: Filter, depth: number): string | null => {
    if (++nodes > FILTER_NODES_MAX) return `A filter has at most ${FILTER_NODES_MAX} parts`
    if (depth > FILTER_DEPTH_MAX) return `A filter has at most ${FILTER_DEPTH_MAX} levels`
    if ('index' in node) return indexFault(node.index) ?? termFault(node)
    for (const child of node.op === 'not' ? [node.filter] : node.filters) {
      const fault = faultOf(child, depth + 1)
      if (fault !== null) return fault
    }
    return null
  }
  return (orderBy === null ? null : indexFault(orderBy)) ?? (filter && faultOf(filter, 1))
}

function termFault({ op, term }: Comparison): string | null {
  if (typeof term === 'string') {
    if (encodeTerm(term).length <= STRING_BYTES_MAX) return null
    return `A string in a filter must be shorter than ${STRING_BYTES_MAX} bytes`
  }
  if (op === 'prefix') return 'A prefix must be a string'
  if (typeof term !== 'number') return op === 'eq' ? null : 'A bound must be a number or a string'
  if (!Number.isFinite(term)) return 'A number in a filter must be finite'
  if (op !== 'eq' || Math.abs(term) <= Number.MAX_SAFE_INTEGER) return null
  return 'An index cannot tell integers of 2^53 or more apart: store them as strings'
}

/** Compiles a valid filter. The bounds on one index in one `and` form a single range. */
export function conditionOf(filter: Filter | null): Condition {
  if (filter === null) return { op: 'and', parts: [] }
  if ('index' in filter) return rangeOf(filter)
  if (filter.op === 'not') return { op: 'not', part: conditionOf(filter.filter) }
  if (filter.op === 'or') return { op: 'or', parts: filter.filters.map(conditionOf) }
  const bounds = new Map<string, TermRange>()
  const parts: Condition[] = []
  for (const child of filter.filters) {
    if (!('index' in child) || child.op === 'eq' || child.op === 'prefix') {
      parts.push(...conjunctsOf(conditionOf(child)))
      continue
    }
    const range = rangeOf(child)
    const { from, to } = bounds.get(child.index) ?? range
    bounds.set(child.index, {
      ...range,
      from: compareBytes(from, range.from) > 0 ? from : range.from,
      to: compareBytes(to, range.to) < 0 ? to : range.to,
    })
  }
  return { op: 'and', parts: [...bounds.values(), ...parts] }
}

/** Returns the conditions that must all hold. */
export const conjunctsOf = (condition: Condition): readonly Condition[] =>
  condition.op === 'and' ? condition.parts : [condition]

/** Returns the terms by which a query sorts: its first range on that index, or else all terms. */
export const orderRangeOf = (condition: Condition, index: string): TermRange =>
  conjunctsOf(condition).find(
    (part): part is TermRange => part.op === 'range' && part.index === index,
  ) ?? { op: 'range', index, from: Uint8Array.of(0), to: Uint8Array.of(0xff), isPoint: false }

/** Returns the order in which a filter's matches are cheapest to count. */
export function countOrderOf(filter: Filter | null): string | null {
  const ranges = conjunctsOf(conditionOf(filter)).filter((part) => part.op === 'range')
  return ranges.some(({ isPoint }) => isPoint) ? null : (ranges[0]?.index ?? null)
}

/** Returns the names of the indexes that a valid query uses. */
export function indexNamesOf({ filter, orderBy }: Query): Set<string> {
  const namesOf = (node: Filter): string[] =>
    'index' in node
      ? [node.index]
      : node.op === 'not'
        ? namesOf(node.filter)
        : node.filters.flatMap(namesOf)
  return new Set([...(orderBy === null ? [] : [orderBy]), ...(filter ? namesOf(filter) : [])])
}

function rangeOf({ op, index, term }: Comparison): TermRange {
  const [from, to] = boundsOf(op, term)
  return { op: 'range', index, from, to, isPoint: op === 'eq' }
}

function boundsOf(op: Comparison['op'], term: Term): [Uint8Array, Uint8Array] {
  const bytes = encodeTerm(term)
  const tag = bytes[0] as number
  switch (op) {
    case 'eq':
      return [bytes, successorOf(bytes)]
    case 'lt':
      return [Uint8Array.of(tag), bytes]
    case 'lte':
      return [Uint8Array.of(tag), successorOf(bytes)]
    case 'gt':
      return [successorOf(bytes), Uint8Array.of(tag + 1)]
    case 'gte':
      return [bytes, Uint8Array.of(tag + 1)]
    case 'prefix':
      // UTF-8 never contains 0xff.
      return [bytes, Uint8Array.of(...bytes, 0xff)]
  }
}
