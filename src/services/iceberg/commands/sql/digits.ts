// Keeps the digits of JSON numbers. DuckDB reads each number with a fraction as a double, so long
// ones pass through its parser as marked strings. Their digits then decide the type of a field.
import { randomUUID } from 'node:crypto'
import { literal, type Engine } from './engine.ts'

/** No record has this text, because it is new in each process. */
export const MARK: string = `#${randomUUID().slice(-12)}#`
/** Finds an integer that may not fit 64 signed bits. */
export const HUGE: string = literal(String.raw`[,:[\s]-?(9[2-9]\d{17}|\d{20})`)
/** Finds a number that a double may not hold. */
export const LONG: string = literal(String.raw`(^|[,:[\s])-?([\d.]{16}|[\d.]+[eE][+-]?\d{3})`)

const NEXT_NUMBER = String.raw`((?:"(?:[^"\\]|\\.)*"|[^"\d-]|-[A-Za-z])*)(-?\d[\d.eE+-]*)`
const PARTS = String.raw`^-?(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$`
const DIGITS_MAX = 38

/** Marks all numbers of a JSON text. An added last one keeps the search out of the last strings. */
export function marked(json: string, pattern: string): string {
  const all = `regexp_replace(${json} || ' 0', ${literal(NEXT_NUMBER)}, '\\1"${MARK}\\2"', 'g')`
  return `if(regexp_matches(${json}, ${pattern}), left(${all}, -${MARK.length + 4}), ${json})`
}

/** Undoes `marked` in JSON text, or in the content of one string. */
export const unmarked = (text: string): string =>
  `replace(regexp_replace(${text}, '"${MARK}([^"]*)"', '\\1', 'g'), '${MARK}', '')`

/** The type that holds the most numbers, and the count of the others. */
export interface NumberType {
  readonly type: string
  readonly misses: number
}

/** A field's place, its digits before and after the point, what holds it, and its count. */
type Size = [number, number, number, boolean, boolean, boolean, bigint]

function bestType(sizes: readonly Size[]): NumberType {
  const decimals = Array.from({ length: DIGITS_MAX }, (_, at) => [
    `DECIMAL(${DIGITS_MAX}, ${at + 1})`,
    ([, whole, scale]: Size) => scale <= at + 1 && whole < DIGITS_MAX - at,
  ])
  const types = [
    ['BIGINT', (size: Size) => size[3]],
    ['DOUBLE', (size: Size) => size[4]],
    ['HUGEINT', (size: Size) => size[5]],
    ...decimals,
  ] as [string, (size: Size) => boolean][]
  return types
    .map(([type, holds]) => {
      const misses = sizes.reduce((sum, size) => sum + (holds(size) ? 0 : Number(size[6])), 0)
      return { type, misses }
    })
    .reduce((best, next) => (next.misses < best.misses ? next : best))
}

/** Returns a type for each of `lists`, which are expressions over `rows` for marked JSON texts. */
export async function numberTypes(
  engine: Engine,
  rows: string,
  lists: readonly string[],
): Promise<NumberType[]> {
  if (lists.length === 0) return []
  const fits = (type: string): string => `(isWhole AND TRY_CAST(text AS ${type}) IS NOT NULL)`
  const ofDouble = `regexp_replace(TRY_CAST(text AS DOUBLE)::VARCHAR, 'e.*|[-.]', '', 'g')`
  const sizes = (await engine.rows(
    `WITH lists AS (SELECT unnest([${[...lists.keys()].join()}]) AS place,
        unnest([${lists.join()}]) AS list FROM (${rows})),
      texts AS (SELECT place, ${unmarked('unnest(list)')} AS text FROM lists),
      matches AS (SELECT *, regexp_extract(text, ${literal(PARTS)}, ['w', 'f', 'e']) AS p
        FROM texts WHERE regexp_matches(text, '^-?[0-9NnIi]')),
      parts AS (SELECT *, p.w != '' AND p.f = '' AND p.e = '' AS isWhole,
        coalesce(TRY_CAST(p.e AS SMALLINT), if(p.w != '' AND p.e = '', 0, 999)) AS power
        FROM matches)
    SELECT place, least(length(ltrim(p.w, '0')) + power, 99)::INT,
      least(length(rtrim(p.f, '0')) - power, 99)::INT, ${fits('BIGINT')},
      if(isWhole, length(p.w) < 16, p.w = '' OR trim(p.w || p.f, '0') = trim(${ofDouble}, '0')),
      ${fits('HUGEINT')}, count(*) FROM parts GROUP BY ALL`,
  )) as Size[]
  const groups = Map.groupBy(sizes, ([place]) => place)
  return lists.map((_, place) => bestType(groups.get(place) ?? []))
}
