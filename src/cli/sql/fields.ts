// Finds the fields of JSON values and their types. All rows decide, because a type that was guessed
// from some would turn the values of others into nulls. Only the fields of the query are examined.
import { literal, type Engine } from './engine.ts'

/** A type in the form that DuckDB's `json_transform` takes: a name, `[item]` or an object. */
export type Structure = string | readonly [Structure] | { readonly [name: string]: Structure }

/** The column `value` where it is JSON. */
export const JSON_VALUE = 'if(json_valid(value), value, NULL)'

/** The fields of a value, and the members and forms of an object. A larger object stays JSON. */
const COUNT_MAX = 1000
/** The rows that give the order of the fields, and their case if the query has another. */
const SAMPLE_ROWS = 2000
/** An integer that may not fit 64 signed bits. */
const HUGE = String.raw`[,:[\s]-?(9[2-9]\d{17}|\d{20})`
/** A deeper value stays JSON. DuckDB recurses to find a type, and limits the depth of types. */
const DEPTH_MAX = 20
const FLAT = String.raw`(?:[^\[\]{}"]|"(?:[^"\\]|\\.)*"`
const SHALLOW = `${`${FLAT}|[\\[{]`.repeat(DEPTH_MAX)}${FLAT})*${'[\\]}])*'.repeat(DEPTH_MAX)}`
const INTEGER = /^(U?BIG|HUGE)INT$/

const isList = (type: Structure): type is readonly [Structure] => Array.isArray(type)
const isColumnName = (name: string): boolean => name !== '' && !name.includes('\0')

/** Returns the type that holds the values of both. */
function merged(a: Structure, b: Structure): Structure {
  if (a === 'NULL' || b === 'NULL' || a === b) return a === 'NULL' ? b : a
  if (typeof a === 'string' || typeof b === 'string') {
    const numbers = [a, b].filter(
      (type) => typeof type === 'string' && (type === 'DOUBLE' || INTEGER.test(type)),
    )
    return numbers.length < 2 ? 'JSON' : numbers.includes('DOUBLE') ? 'DOUBLE' : 'BIGINT'
  }
  if (isList(a) || isList(b)) return isList(a) && isList(b) ? [merged(a[0], b[0])] : 'JSON'
  const members = new Map(Object.entries(a))
  for (const [name, type] of Object.entries(b))
    members.set(name, merged(members.get(name) ?? 'NULL', type))
  return Object.fromEntries(members)
}

/** Replaces what DuckDB cannot take as a type. */
function usable(type: Structure, integer: string): Structure {
  if (typeof type === 'string') return type === 'NULL' ? 'VARCHAR' : type.replace(INTEGER, integer)
  if (isList(type)) return [usable(type[0], integer)]
  const members = Object.entries(type)
  const distinct = new Set(members.map(([name]) => name.toLowerCase()).filter(isColumnName))
  const { length } = members
  if (length === 0 || distinct.size < length || length > COUNT_MAX) return 'JSON'
  return Object.fromEntries(members.map(([name, inner]) => [name, usable(inner, integer)]))
}

/** Returns one spelling of each name that can be a field of the query. */
async function namesOf(
  engine: Engine,
  rows: string,
  wanted: readonly string[] | null,
): Promise<string[]> {
  const keys = `unnest(json_keys(${JSON_VALUE}))`
  const sampled = await engine.rows(`SELECT ${keys} FROM (FROM (${rows}) LIMIT ${SAMPLE_ROWS})`)
  const others =
    wanted ??
    (
      await engine.rows(`SELECT DISTINCT ${keys} FROM (${rows}) ORDER BY 1 LIMIT ${COUNT_MAX}`)
    ).flat()
  const folded = wanted && new Set(wanted.map((name) => name.toLowerCase()))
  const names = new Map<string, string>()
  for (const name of [...sampled.flat(), ...others] as string[]) {
    const lower = name.toLowerCase()
    const isWanted =
      folded?.has(lower) !== false && isColumnName(name) && !lower.startsWith('kafka_')
    if (isWanted && !names.has(lower) && names.size < COUNT_MAX) names.set(lower, name)
  }
  return [...names.values()]
}

/** Returns the types of the `wanted` fields that occur in `rows`, or of all if that is null. */
export async function findFields(
  engine: Engine,
  rows: string,
  wanted: readonly string[] | null,
): Promise<Map<string, Structure>> {
  const names = await namesOf(engine, rows, wanted)
  if (names.length === 0) return new Map()
  const paths = names.map((name) => literal(`/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`))
  const types = `unnest(json_type(${JSON_VALUE}, [${paths.join()}]))`
  const found = await engine.rows(
    `SELECT DISTINCT unnest([${[...names.keys()].join()}]), ${types} FROM (${rows})`,
  )
  const fields = new Map<string, Structure>()
  for (const [index, name] of names.entries()) {
    let forms = found.flatMap(([at, type]) =>
      at === index && type !== null ? [type as Structure] : [],
    )
    if (forms.includes('OBJECT') || forms.includes('ARRAY')) {
      const json = `json_extract(${JSON_VALUE}, ${paths[index] ?? ''})`
      const isDeep = `NOT regexp_full_match(${json}, ${literal(SHALLOW)})`
      const form = `if(${isDeep}, '"JSON"', json_structure(${json}))`
      const texts = await engine.rows(`SELECT DISTINCT ${form} FROM (${rows}) LIMIT ${COUNT_MAX}`)
      forms = texts.map(([text]) => (JSON.parse(String(text)) as Structure | null) ?? 'NULL')
    }
    if (forms.length > 0) fields.set(name, forms.length < COUNT_MAX ? forms.reduce(merged) : 'JSON')
  }
  const hasInteger = JSON.stringify([...fields.values()]).includes('INT"')
  const huge =
    hasInteger &&
    (await engine.rows(
      `SELECT 1 FROM (${rows}) WHERE regexp_matches(value, ${literal(HUGE)}) LIMIT 1`,
    ))
  const integer = huge && huge.length > 0 ? 'HUGEINT' : 'BIGINT'
  return new Map(Array.from(fields, ([name, type]) => [name, usable(type, integer)]))
}
