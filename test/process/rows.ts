// Random steps on tables, each with its final table by brute force.
import type { Prng } from '../../src/base/prng.ts'
import type { Processor, Stream } from '../../src/process/process.ts'

export interface Change {
  readonly key: string
  readonly value: number | null
  readonly timestamp: number
}

type Rows = Map<string, number>

interface Both {
  readonly table: Stream<number | null>
  readonly rows: Rows
}

export const KEYS = ['a', 'a b', 'é%0020', '', '😀', 'a\0']

/** Two partitions. Each key has its own clock, so the timestamps say nothing of the offsets. */
export function randomChanges(prng: Prng): Change[][] {
  const times = KEYS.map(() => prng.below(200))
  const changes = Array.from({ length: 60 }, (): Change => {
    const at = prng.below(KEYS.length)
    times[at] = (times[at] ?? 0) + prng.below(40)
    const value = prng.chance(0.2) ? null : prng.below(100)
    return { key: KEYS[at] ?? '', value, timestamp: times[at] }
  })
  return [0, 1].map((at) => changes.filter(({ key }) => key.length % 2 === at))
}

/** The last value of each key. */
export function rowsOf(changes: readonly Pick<Change, 'key' | 'value'>[]): Rows {
  const last = new Map(changes.map(({ key, value }) => [key, value]))
  return new Map([...last].flatMap(([key, value]) => (value === null ? [] : [[key, value]])))
}

const keyOf = (value: number | null): string => KEYS[Number(value) % KEYS.length] ?? ''
const mix = (a: number | null, b: number | null): number => ((a ?? 7) * 31 + (b ?? 11)) % 1009
const isLow = (value: number | null): boolean => Number(value) % 100 < 70
const copiesOf = (value: number | null): number[] => [Number(value), 6].slice(Number(value) % 3)

function regroup({ table, rows }: Both, name: string, prng: Prng): Both {
  const counts = prng.chance(0.3)
  const grouped = table
    .filter(({ value }) => isLow(value))
    .flatMap(({ value }) => copiesOf(value))
    .groupBy(({ value }) => keyOf(value))
  const totals = counts
    ? grouped.count(name)
    : grouped.reduce(
        name,
        (a, b) => a + b,
        (a, b) => a - b,
      )
  const sums: Rows = new Map()
  for (const value of [...rows.values()].filter(isLow).flatMap(copiesOf))
    sums.set(keyOf(value), (sums.get(keyOf(value)) ?? 0) + (counts ? 1 : value))
  // A group that has lost its rows stays with 0.
  return {
    table: totals.where(({ value }) => value !== 0),
    rows: new Map([...sums].filter(([, sum]) => sum !== 0)),
  }
}

function join(left: Both, right: Both, name: string, prng: Prng): Both {
  const isForeign = prng.chance(0.6)
  const type = (['inner', 'left', 'outer'] as const)[prng.below(isForeign ? 2 : 3)] ?? 'inner'
  const partnerOf = (value: number): string | null => (value % 7 === 0 ? null : keyOf(value))
  const foreignKey = ({ value }: { value: number }): string | null => partnerOf(value)
  const joined = left.table.joinRows(name, right.table, { type, ...(isForeign && { foreignKey }) })
  const rows: Rows = new Map()
  for (const [key, value] of left.rows) {
    const partner = right.rows.get((isForeign ? partnerOf(value) : key) ?? 'none') ?? null
    if (partner !== null || type !== 'inner') rows.set(key, mix(value, partner))
  }
  for (const [key, value] of type === 'outer' ? right.rows : [])
    if (!left.rows.has(key)) rows.set(key, mix(null, value))
  return { rows, table: joined.map(({ value }) => value && mix(value.left, value.right)) }
}

/** Adds steps on these topics, and returns the table that each output must end with. */
export function randomTables(
  app: Processor,
  prng: Prng,
  topics: ReadonlyMap<string, readonly Change[][]>,
  prefix: string,
): Map<string, Rows> {
  const all = [...topics].map(([topic, changes]): Both => {
    return { table: app.table<number>(topic), rows: rowsOf(changes.flat()) }
  })
  const some = (): Both => all[prng.below(all.length)] as Both
  const expected = new Map<string, Rows>()
  for (let left = 1 + prng.below(4); left > 0; left--) {
    const name = `rows${left}`
    const next = prng.chance(0.5) ? regroup(some(), name, prng) : join(some(), some(), name, prng)
    next.table.to(prefix + name)
    expected.set(prefix + name, next.rows)
    all.push(next)
  }
  return expected
}
