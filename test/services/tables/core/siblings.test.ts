// Siblings against a model that keeps every write with the set of all writes that it has seen.
// SIBLING_HISTORIES=100000 runs the long form.
import { describe, expect, test } from 'vitest'
import { Prng } from '../../../../src/base/prng.ts'
import { offset } from '../../../../src/base/units.ts'
import {
  WRITERS_MAX,
  encodeContext,
} from '../../../../src/services/tables/core/conflicts/context.ts'
import { wins, writtenAt } from '../../../../src/services/tables/core/conflicts/last-write.ts'
import * as siblings from '../../../../src/services/tables/core/conflicts/siblings.ts'
import {
  causalOf,
  contextOf,
  fieldsOf,
  valuesOf,
} from '../../../../src/services/tables/core/conflicts/siblings.ts'
import { merge, write, type Causal } from '../../../../src/services/tables/core/conflicts/vector.ts'
import type { Row } from '../../../../src/services/tables/ports/table-index.ts'
import { OffsetGap } from '../../../../src/tier/bucket/offset-gap.ts'

const HISTORIES = Number(process.env['SIBLING_HISTORIES'] ?? 1500)
const encode = (text: string): Uint8Array => new TextEncoder().encode(text)
const KEY = encode('cart')
const originOf = (id: number): string => `00000000-0000-4000-8000-${String(id).padStart(12, '0')}`
const HERE = originOf(0)
const rowOf = (revision: number, fields: Partial<Row>): Row => {
  const empty = { value: null, contentType: null, causal: null }
  return { key: KEY, revision, timestampMs: 0, expiresMs: null, ...empty, ...fields }
}
const numbersOf = (row: Row | null): number[] =>
  (row === null ? [] : valuesOf(row)).map(({ bytes }) => bytes[0] ?? -1).sort((a, b) => a - b)

const REAL = {
  write: siblings.writeSibling,
  merge,
  afterLoss: (end: number): number => new OffsetGap(offset(end)).end,
}

/** A key in one cluster. `known` has a bit for each write of the model. */
interface Copy {
  row: Row | null
  known: number
}

/** Runs one history, and returns the first difference from the model or null. */
function differenceIn(seed: number, code = REAL): string | null {
  const prng = new Prng(seed)
  const pick = <T>(list: readonly T[]): T => list[prng.below(list.length)] as T
  const kind = pick(['one writer', 'many writers', 'forgetful'] as const)
  const clusters = Array.from({ length: kind === 'one writer' ? 1 : 3 }, (_, id) => {
    const copy: Copy = { row: null, known: 0 }
    const reads = [{ context: undefined as string | undefined, known: 0 }]
    const end = pick([0, 999_999_990])
    return { origin: originOf(id), copy, end, reads, backups: [copy] }
  })
  const writes: { isPut: boolean; seen: number }[] = []
  for (let step = 0; step < 30; step++) {
    const at = pick(clusters)
    const { origin, copy } = at
    const revision = (at.end += 1 + prng.below(3))
    const [id, dice] = [writes.length, prng.below(20)]
    const bytes = Uint8Array.of(id)
    if (dice < 10) {
      const { context, known: seen } = pick(at.reads)
      const value = dice < 8 ? { bytes, contentType: pick([null, 'text/plain']) } : null
      const change = { key: KEY, value, context, revision, isDrained: false }
      const row = rowOf(revision, code.write(origin, copy.row, change))
      writes.push({ isPut: value !== null, seen })
      at.copy = { row, known: copy.known | seen | (1 << id) }
    } else if (dice < 14) {
      if (copy.row) at.reads.push({ context: contextOf(origin, copy.row), known: copy.known })
    } else if (dice < 17) {
      const from = pick(clusters)
      const theirs = pick([from.copy, ...from.backups])
      if (from === at) continue
      const both = code.merge(causalOf(origin, copy.row), causalOf(from.origin, theirs.row))
      const state = write(both, [], { origin, offset: revision }, null)
      at.copy = { row: rowOf(revision, fieldsOf(state)), known: copy.known | theirs.known }
    } else if (dice === 17) at.backups.push(copy)
    else if (dice === 18) {
      at.end = code.afterLoss(at.end)
      if (kind !== 'one writer') at.copy = pick(at.backups)
    } else if (kind === 'many writers') continue
    else if (copy.row?.value === null) at.copy = { ...copy, row: null }
    else {
      writes.push({ isPut: true, seen: copy.known })
      at.copy = { row: rowOf(revision, { value: bytes }), known: copy.known | (1 << id) }
    }
    const known = [...writes.keys()].filter((one) => at.copy.known & (1 << one))
    const isReplaced = (one: number): boolean =>
      known.some((other) => (writes[other]?.seen ?? 0) & (1 << one))
    const expected = known.filter((one) => writes[one]?.isPut === true && !isReplaced(one))
    // Plain records and purged tombstones forget other writers, whose values may then return.
    const actual = numbersOf(at.copy.row).filter(
      (n) => kind !== 'forgetful' || expected.includes(n),
    )
    if (actual.join() !== expected.join()) {
      return `seed ${seed}, step ${step}: [${actual.join()}] instead of [${expected.join()}]`
    }
  }
  return null
}

function firstDifference(histories: number, code = REAL): string | null {
  for (let seed = 1; seed <= histories; seed++) {
    const difference = differenceIn(seed, code)
    if (difference !== null) return difference
  }
  return null
}

describe('the model of causality', () => {
  test(`agrees with siblings in ${HISTORIES} histories`, { timeout: 600_000 }, () => {
    expect(firstDifference(HISTORIES)).toBeNull()
  })

  test.each<[string, Partial<typeof REAL>]>([
    [
      'a stale context that removes all siblings',
      {
        write: (origin, row, change) => {
          const context = row && change.context ? contextOf(origin, row) : change.context
          return REAL.write(origin, row, { ...change, context })
        },
      },
    ],
    ['a merge that ignores removals', { merge: (a, b) => ({ ...merge(a, b), ...kept(a, b) }) }],
    ['a restore that stays the same writer', { afterLoss: (end) => end + 1000 }],
  ])('catches %s', (_, bug) => {
    expect(firstDifference(1500, { ...REAL, ...bug })).toMatch(/instead of/)
  })

  const kept = <V>(a: Causal<V>, b: Causal<V>): Pick<Causal<V>, 'siblings'> =>
    merge(a, { ...b, vector: [] })
})

const put = (row: Row | null, revision: number, rest: Partial<siblings.SiblingWrite> = {}): Row => {
  const value = { bytes: Uint8Array.of(revision), contentType: null }
  const change = { key: KEY, value, context: undefined, revision, isDrained: false, ...rest }
  return rowOf(revision, siblings.writeSibling(HERE, row, change))
}

describe('the record of a key with siblings', () => {
  test('has golden bytes', () => {
    const hex = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString('hex')
    const one = put(null, 5, { value: { bytes: encode('a'), contentType: 'x/y' } })
    expect(one).toMatchObject({ value: encode('a'), contentType: 'x/y' })
    const two = put(one, 7)
    expect(two.contentType).toBe('application/vnd.stratalog.siblings')
    expect(hex(two.value)).toBe('0003782f790000000161' + 'ffff0000000107')
    expect(hex(two.causal)).toBe('0101' + '00000000000040008000000000000000' + '07' + '00050007')
  })

  test('keeps a value that looks like a set of siblings', () => {
    const value = { bytes: put(put(null, 1), 2).value ?? KEY, contentType: siblings.SIBLINGS_TYPE }
    expect(valuesOf(put(null, 3, { value }))).toEqual([value])
  })

  test('stays usable whatever its header and value hold', () => {
    const prng = new Prng(1)
    const valid = put(put(null, 1), 2)
    const damaged = (bytes: Uint8Array | null): Uint8Array =>
      Uint8Array.from(bytes ?? [], (byte) => (prng.chance(0.1) ? prng.below(256) : byte))
    for (let i = 0; i < 1000; i++) {
      const row = { ...valid, causal: damaged(valid.causal), value: damaged(valid.value) }
      expect(numbersOf(put(row, 3, { context: contextOf(HERE, row) }))).toEqual([3])
    }
  })

  test('limits siblings, and still takes drained puts and puts that add none', () => {
    const first = put(null, 0)
    let row = first
    for (let revision = 1; revision < 100; revision++) row = put(row, revision)
    expect(() => put(row, 100)).toThrow('The key has 100 siblings: get the key, merge')
    row = put(row, 100, { isDrained: true })
    expect(valuesOf(put(row, 101, { context: contextOf(HERE, first) }))).toHaveLength(101)
  })

  test('limits the vector without losing a sibling', () => {
    let [merged, kept] = [put(null, 0), put(null, 0)]
    for (let era = 1; era < 3 * WRITERS_MAX; era++) {
      merged = put(merged, era * 1e9, { context: contextOf(HERE, merged) })
      if (era < WRITERS_MAX) kept = put(kept, era * 1e9)
    }
    expect(causalOf(HERE, merged).vector).toHaveLength(WRITERS_MAX)
    expect(valuesOf(merged)).toHaveLength(1)
    expect(() => put(kept, 1e11)).toThrow('siblings from 32 writers')
    expect(valuesOf(put(kept, 1e11, { context: contextOf(HERE, kept) }))).toHaveLength(1)
  })
})

describe('a context', () => {
  const row = put(null, 5)
  const context = contextOf(HERE, row)
  const future = encodeContext(HERE, KEY, [{ origin: HERE, offset: 6 }])

  test('is refused if it is cut or changed anywhere', () => {
    for (let at = 0; at < context.length - 1; at++) {
      const changed =
        context.slice(0, at) + (context[at] === 'B' ? 'C' : 'B') + context.slice(at + 1)
      for (const bad of [context.slice(0, at), changed]) {
        expect(() => put(row, 6, { context: bad })).toThrow(/^The context is (malformed|damaged)/)
      }
    }
  })

  test.each([
    ['another key', contextOf(HERE, { ...row, key: encode('carts') }), 'belongs to another key'],
    ['another or a recreated table', contextOf(originOf(1), row), 'another table'],
    ['the future', future, 'has not happened'],
  ])('is refused if it comes from %s', (_, bad, text) => {
    expect(() => put(row, 6, { context: bad })).toThrow(text)
  })

  test('from the future removes nothing if the intake has acknowledged its put', () => {
    expect(numbersOf(put(row, 6, { context: future, isDrained: true }))).toEqual([5, 6])
  })
})

test('wins() compares the times of writes, and prefers the newcomer on a tie', () => {
  const drained = rowOf(1, { timestampMs: 900, causal: writtenAt(100) })
  expect([99, 100, 101].map((ms) => wins(ms, drained))).toEqual([false, true, true])
  expect([899, 900].map((ms) => wins(ms, { ...drained, causal: null }))).toEqual([false, true])
})
