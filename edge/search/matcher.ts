// Decides which records match a search. Terms are literal, and matching takes linear time, so
// neither a term nor a record can make a search expensive.
import { equalBytes } from '../../src/base/bytes.ts'
import type { BatchRecord } from '../../src/record/reader.ts'

/** A record matches if it meets all terms that are not null. */
export interface Terms {
  /** Occurs in the key, the value or a header. A string matches in any case, and bytes exactly. */
  readonly text: string | Uint8Array | null
  /** Equals the key. */
  readonly key: Uint8Array | null
  /** Equals a header. A null value matches any. */
  readonly header: { readonly name: Uint8Array; readonly value: Uint8Array | null } | null
}

/** The compiled terms. */
export interface Matcher {
  /** False if no record in these bytes can match. It saves parsing most batches. */
  mayMatch(section: Uint8Array): boolean
  matches(record: BatchRecord): boolean
}

type Finder = (bytes: Uint8Array) => boolean

const encoder = new TextEncoder()
const SAME = Uint8Array.from({ length: 256 }, (_, byte) => byte)
const LOWER = SAME.map((byte) => (byte >= 65 && byte <= 90 ? byte + 32 : byte))

/** Compiles the terms. */
export function matcherOf({ text, key, header }: Terms): Matcher {
  const [mayHaveText = null, hasText = null] = text === null ? [] : textFinders(text)
  const has = (bytes: Uint8Array | null): boolean => bytes !== null && hasText?.(bytes) === true
  const is = (bytes: Uint8Array | null, wanted: Uint8Array | null): boolean =>
    wanted === null || (bytes !== null && equalBytes(bytes, wanted))
  const exact = key ?? header?.value ?? header?.name
  return {
    mayMatch: mayHaveText ?? finderOf(exact ?? new Uint8Array(0), SAME),
    matches: (record) =>
      is(record.key, key) &&
      (header === null ||
        record.headers.some((one) => is(one.key, header.name) && is(one.value, header.value))) &&
      (hasText === null ||
        has(record.value) ||
        has(record.key) ||
        record.headers.some((one) => has(one.key) || has(one.value))),
  }
}

/** Returns a finder that is fast but may report too much, and one that is exact. */
function textFinders(text: string | Uint8Array): readonly [Finder, Finder] {
  const fold = typeof text === 'string' ? foldOf(text) : SAME
  const rough = finderOf(typeof text === 'string' ? encoder.encode(text) : text, fold)
  if (typeof text !== 'string' || equalBytes(fold, LOWER)) return [rough, rough]
  // Unlike lower case, upper case does not depend on the neighbours of a letter.
  const find = finderOf(encoder.encode(text.toUpperCase()), SAME)
  const upper = (bytes: Uint8Array): Uint8Array =>
    encoder.encode(new TextDecoder().decode(bytes).toUpperCase())
  return [rough, (bytes) => rough(bytes) && find(upper(bytes))]
}

/** Merges the bytes in which the cases of a letter differ. Cases of other lengths stay apart. */
function foldOf(text: string): Uint8Array {
  let fold = LOWER
  for (const letter of new Set(text)) {
    const upper = letter.toUpperCase()
    const own = encoder.encode(letter)
    for (const form of [upper, upper.toLowerCase(), ...(upper === 'Σ' ? ['ς'] : [])]) {
      const other = encoder.encode(form)
      if (other.length !== own.length) continue
      for (const [at, byte] of other.entries()) {
        const [from, to] = [fold[byte], fold[own[at] as number] as number]
        if (from !== to) fold = fold.map((one) => (one === from ? to : one))
      }
    }
  }
  return fold
}

/** Knuth-Morris-Pratt, with Horspool's skips while no prefix matches. `fold` maps each byte. */
function finderOf(term: Uint8Array, fold: Uint8Array): Finder {
  if (term.length === 0) return () => true
  const needle = term.map((byte) => fold[byte] as number)
  const last = needle.length - 1
  const skips = Int32Array.from(fold, (byte) => last - needle.lastIndexOf(byte))
  const borders = new Int32Array(needle.length)
  const advance = (from: number, byte: number): number => {
    let matched = from
    while (matched > 0 && needle[matched] !== byte) matched = borders[matched - 1] as number
    return needle[matched] === byte ? matched + 1 : 0
  }
  for (let at = 1; at <= last; at++) {
    borders[at] = advance(borders[at - 1] as number, needle[at] as number)
  }
  return (bytes) => {
    for (let at = 0, matched = 0; at + last - matched < bytes.length;) {
      const skip = matched === 0 ? (skips[bytes[at + last] as number] as number) : 0
      if (skip > 0) at += skip
      else {
        matched = advance(matched, fold[bytes[at++] as number] as number)
        if (matched > last) return true
      }
    }
    return false
  }
}
