// The terms of secondary indexes: how they are found in a value, and how they are stored. A stored
// term is a byte string, so SQLite and the merge of partitions use the same order:
//
//   null < false < true < numbers, as doubles < strings, by code point
//
// Objects and missing fields have no term. Neither has a value that is not JSON in UTF-8.
import type { Term } from '../../ports/tables.ts'
import { keyId } from '../record.ts'

/** An index keeps this many bytes of a string. The strings of a filter must be shorter. */
export const STRING_BYTES_MAX = 512
/** The most distinct terms of a key. Reads of all indexes wait while they are written. */
export const TERMS_PER_KEY_MAX = 10_000
/** The only term of a key that has too many. No query uses an index that has it. */
export const OVERFLOW: Uint8Array = Uint8Array.of(6)

const TAGS = { null: 1, false: 2, true: 3, number: 4, string: 5 } as const
const EVERY = -1
const decoder = new TextDecoder('utf-8', { fatal: true })
const scratch = new Uint8Array(1 + STRING_BYTES_MAX + 4)
const scratchView = new DataView(scratch.buffer)

/** The steps of a path: a field, a position in an array, or -1 for all positions. */
export type Path = readonly (string | number)[]

/** Parses a path that `indexesFault` has accepted. */
export const pathOf = (text: string): Path =>
  Array.from(
    text.matchAll(/\.([^.[]+)|\[(\d+|\*)\]/g),
    ([, field, position]) => field ?? (position === '*' ? EVERY : Number(position)),
  )

/** Encodes a term. Its first byte names its type. */
export function encodeTerm(term: Term): Uint8Array {
  if (term === null) return Uint8Array.of(TAGS.null)
  if (typeof term === 'boolean') return Uint8Array.of(term ? TAGS.true : TAGS.false)
  const length = typeof term === 'number' ? writeNumber(term) : writeString(term)
  return new Uint8Array(scratch.subarray(0, length))
}

function writeNumber(term: number): number {
  scratch[0] = TAGS.number
  // Adding zero turns -0 into 0.
  scratchView.setFloat64(1, term + 0)
  if (term >= 0) scratchView.setUint8(1, scratchView.getUint8(1) | 0x80)
  else for (const at of [1, 5]) scratchView.setUint32(at, ~scratchView.getUint32(at))
  return 9
}

/** Writes UTF-8. Unlike TextEncoder, it keeps lone surrogates apart (WTF-8). */
function writeString(term: string): number {
  scratch[0] = TAGS.string
  let at = 1
  for (let i = 0; i < term.length && at <= STRING_BYTES_MAX; i++) {
    const point = term.codePointAt(i) as number
    const extra = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3
    scratch[at++] = extra === 0 ? point : (0xff80 >> extra) | (point >> (6 * extra))
    for (let left = extra - 1; left >= 0; left--) {
      scratch[at++] = 0x80 | ((point >> (6 * left)) & 0x3f)
    }
    if (extra === 3) i++
  }
  return Math.min(at, 1 + STRING_BYTES_MAX)
}

/** Parses the values that are JSON. */
export function documentsOf(values: readonly Uint8Array[]): unknown[] {
  const documents: unknown[] = []
  for (const value of values) {
    try {
      documents.push(JSON.parse(decoder.decode(value)))
    } catch {
      // The value is stored, but no index finds it.
    }
  }
  return documents
}

/** Returns the distinct terms at a path. If it ends at an array, these are the elements. */
export function termsAt(documents: readonly unknown[], path: Path): Uint8Array[] {
  let nodes = documents
  for (const step of path) nodes = nodes.flatMap((node) => childrenOf(node, step))
  const terms = new Map<string, Uint8Array>()
  for (const node of nodes.flat()) {
    if (typeof node === 'object' && node !== null) continue
    const term = encodeTerm(node as Term)
    if (terms.set(keyId(term), term).size > TERMS_PER_KEY_MAX) return [OVERFLOW]
  }
  return [...terms.values()]
}

function childrenOf(node: unknown, step: string | number): readonly unknown[] {
  if (typeof node !== 'object' || node === null) return []
  if (Array.isArray(node) !== (typeof step === 'number')) return []
  if (step === EVERY) return node as unknown[]
  return Object.hasOwn(node, step) ? [(node as Record<string, unknown>)[step]] : []
}
