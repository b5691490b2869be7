// Finds the topics that a query reads, and the times that it can select from each. Only that much
// is fetched. DuckDB parses the query and evaluates its conditions, so casts, time zones and
// intervals mean the same here as in the query itself.
//
// A condition narrows the times if it compares a constant with `kafka_timestamp`, its date or its
// `date_trunc`. These never decrease with time, so both ends of a span decide for all of it.
import { UsageError } from '../../../../base/errors.ts'
import { exactNumbers } from '../../../../cli/http.ts'
import type { Times } from '../../../../ports/upstream.ts'
import { literal, type Engine } from './engine.ts'
import { OWN_NAMES } from './fields.ts'

/** A query, and its needs. */
export interface Statement {
  /** Without a final semicolon, so that it can be a subquery. */
  readonly sql: string
  /** The names that it reads from. Null times include the records without a timestamp. */
  readonly tables: ReadonlyMap<string, Times | null>
  /** The names that may be fields of values, or null if it can use any field. */
  readonly fields: readonly string[] | null
  /** The names of columns that it spells out. */
  readonly names: readonly string[]
  /** By table with times: the fields that its own SELECTs take from it, in lower case. */
  readonly expected: ReadonlyMap<string, readonly string[]>
}

/** A node of the syntax tree of DuckDB 1 or 2. Only the members that matter here are listed. */
interface Node {
  readonly class?: string
  readonly type?: unknown
  readonly column_names?: readonly string[]
  readonly function_name?: string
  readonly catalog?: string
  readonly schema?: string
  readonly qualified_name?: { readonly path?: readonly string[] }
  readonly lhs?: Node
  /** The call of a table function. */
  readonly function?: Node
  readonly cast_type?: { readonly id: string }
  readonly type_expr?: { readonly type_name?: string }
  readonly arguments?: readonly { readonly expression: Node }[]
  readonly children?: readonly Node[]
  readonly child?: Node
  readonly left?: Node
  readonly right?: Node
  readonly input?: Node
  readonly lower?: Node
  readonly upper?: Node
  readonly table_name?: string
  /** DuckDB 2 puts the table of `SHOW name` in the same node. */
  readonly show_type?: string
  readonly alias?: string
  readonly column_name_alias?: readonly string[]
  readonly using_columns?: readonly string[]
  readonly ref_type?: string
  readonly sample?: object | null
  readonly from_table?: Node
  readonly where_clause?: Node | null
}

interface Parsed {
  readonly error_type?: string
  readonly error_message?: string
  readonly statements?: readonly { readonly node: Node }[]
}

const TIME = 'kafka_timestamp'
/** The search divides the years 1970 to 2109 six times by 128, down to a millisecond. */
const END_MS = 2 ** 42
const SPANS = 128
const ROUNDS = 6
const LISTINGS = /^("tables"|__show_tables_expanded)$/i
const READERS = /^(query(_table)?|histogram(_values)?)$/i
const CLOCKS = /^(current_(date|timestamp)|localtimestamp)$/i
const TIME_TYPES = /^(date|datetime|timestamp(tz| with time zone)?)$/i
/** DuckDB 2 allows these in a WITH clause. */
const CHANGES = /^(?!(SELECT|SET_OPERATION|RECURSIVE_CTE|CTE)_NODE$).*_NODE$/
/** A semicolon that only line comments follow. It may still be inside a string. */
const END = /;(?=\s*(--[^\n]*(\n\s*|$))*$)/g

/** Yields all nodes, except those below the members in `skipped`. */
function* nodesOf(tree: unknown, skipped: readonly string[] = []): Generator<Node> {
  if (typeof tree !== 'object' || tree === null) return
  if (!Array.isArray(tree)) yield tree
  for (const [key, child] of Object.entries(tree))
    if (!skipped.includes(key)) yield* nodesOf(child, skipped)
}

/** Returns the names of a column. The parser takes the `a` of `a.upper()` for a schema. */
function namesIn(node: Node): readonly string[] {
  const path = node.class === 'FUNCTION' ? node.qualified_name?.path : undefined
  const owners = path?.slice(0, -1) ?? [node.catalog, node.schema]
  const names = node.column_names ?? node.using_columns
  return names ?? owners.flatMap((name) => (name && name !== 'main' ? name : []))
}

/** Returns the fields that a SELECT from `table` alone names, and that `all` do not define. */
function expectedIn(select: Node | undefined, table: string, all: readonly Node[]): string[] {
  const lower = (name = ''): string => name.toLowerCase()
  const defined = all.flatMap(({ alias, table_name: name, lhs }) =>
    [alias, name, ...[...nodesOf(lhs)].flatMap(namesIn)].map(lower),
  )
  return [...nodesOf(select, ['subquery', 'cte_map'])].flatMap((node) => {
    const [first = '', second = ''] = namesIn(node).map(lower)
    const name = first === table ? second : first
    return [...defined, ...OWN_NAMES, 'value'].includes(name) || CLOCKS.test(name) ? [] : name
  })
}

/** The parser takes `current_date` for a column. */
const isConstant = (tree: Node | undefined): boolean =>
  [...nodesOf(tree)].every((node) => {
    const { class: kind = 'CONSTANT', function_name: name = '' } = node
    if (namesIn(node).length > 0) return CLOCKS.test(namesIn(node).join())
    return /^(CONSTANT|CAST|TYPE|FUNCTION)$/.test(kind) && !/random|uuid|nextval/.test(name)
  })

/** Returns the expression for the column `end` in place of the time, or null if it may decrease. */
function at(node: Node | undefined, table: string, end: string): Node | null {
  if (node?.class === 'COLUMN_REF') {
    const name = node.column_names?.join('.').toLowerCase()
    return name === TIME || name === `${table}.${TIME}` ? { ...node, column_names: [end] } : null
  }
  const type = node?.type_expr?.type_name ?? node?.cast_type?.id ?? ''
  if (node?.class === 'CAST' && TIME_TYPES.test(type)) {
    const child = at(node.child, table, end)
    return child && { ...node, child }
  }
  const isRounding = /^(date_?trunc|date|epoch(_ms)?)$/.test(node?.function_name ?? '')
  const given = node?.arguments?.map(({ expression }) => expression) ?? node?.children ?? []
  const others = given.slice(0, -1)
  const child = isRounding && others.every(isConstant) ? at(given.at(-1), table, end) : null
  if (child === null) return null
  const named = node?.arguments?.map((one, i) => ({ ...one, expression: others[i] ?? child }))
  return named ? { ...node, arguments: named } : { ...node, children: [...others, child] }
}

const comparison = (type: string, left: Node, right: Node): Node => ({
  class: 'COMPARISON',
  type,
  left,
  right,
})

/** Returns conditions on `first` and `last` that hold if a time between them fulfils `node`. */
function relax(node: Node | null | undefined, table: string): Node[] {
  const atMost = (low: Node | undefined, high: Node | undefined, suffix: string): Node[] => {
    const left = isConstant(low) ? low : isConstant(high) && at(low, table, 'first')
    const right = isConstant(high) ? high : at(high, table, 'last')
    return left && right ? [comparison(`COMPARE_LESSTHAN${suffix}`, left, right)] : []
  }
  if (!node) return []
  const { left, right, type } = node
  if (type === 'CONJUNCTION_AND')
    return node.children?.flatMap((child) => relax(child, table)) ?? []
  if (type === 'COMPARE_BETWEEN') {
    return [
      ...atMost(node.lower, node.input, 'OREQUALTO'),
      ...atMost(node.input, node.upper, 'OREQUALTO'),
    ]
  }
  if (type === 'COMPARE_EQUAL')
    return [...atMost(left, right, 'OREQUALTO'), ...atMost(right, left, 'OREQUALTO')]
  const [, side, suffix = ''] = /^COMPARE_(LESS|GREATER)THAN(OREQUALTO)?$/.exec(String(type)) ?? []
  if (side === undefined) return []
  return side === 'LESS' ? atMost(left, right, suffix) : atMost(right, left, suffix)
}

async function parse(engine: Engine, sql: string): Promise<Parsed> {
  const [[json] = []] = await engine.rows(`SELECT json_serialize_sql(${literal(sql)})`)
  return JSON.parse(json as string, exactNumbers) as Parsed
}

async function withoutEnd(engine: Engine, text: string): Promise<string> {
  for (const { index } of text.matchAll(END)) {
    const sql = text.substring(0, index)
    if ((await parse(engine, sql)).error_type === undefined) return sql
  }
  return text
}

/** Returns times outside which no record fulfils the conditions. */
async function timesOf(engine: Engine, conditions: readonly Node[]): Promise<Times> {
  const { statements: [probe] = [] } = await parse(engine, 'SELECT min(ms), max(ms) FROM spans')
  const where = { class: 'CONJUNCTION', type: 'CONJUNCTION_AND', children: conditions }
  const json = JSON.stringify({ statements: [{ node: { ...probe?.node, where_clause: where } }] })
  const [[select] = []] = await engine.rows(`SELECT json_deserialize_sql(${literal(json)})`)
  let [fromMs, lastMs, width] = [0, 0, END_MS]
  for (let round = 0; round < ROUNDS; round++) {
    width /= SPANS
    const range = (ms: number): string => `FROM range(${ms}, ${ms + width * SPANS}, ${width})`
    // The last span has no end.
    const last = `if(ms + ${width} = ${END_MS}, 253402300800000, ms + ${width} - 1) * 1000`
    const [[min = null, max] = []] = await engine.rows(
      `WITH spans AS (SELECT ms, make_timestamptz(ms * 1000) AS first,
        make_timestamptz(${last}) AS last
        FROM (${range(fromMs)} UNION ${range(lastMs)}) AS starts(ms)) ${select as string}`,
    )
    if (min === null) return { fromMs: 0, toMs: 0 }
    ;[fromMs, lastMs] = [Number(min), Number(max)]
  }
  return { fromMs, toMs: lastMs + width === END_MS ? Infinity : lastMs + width }
}

/** Analyses one SELECT statement. Throws UsageError for anything else. */
export async function analyse(engine: Engine, text: string): Promise<Statement> {
  const sql = await withoutEnd(engine, text)
  const { error_type: failure, error_message: message, statements = [] } = await parse(engine, sql)
  if (failure === 'parser') throw new UsageError(`The query has a ${message}`)
  const nodes = [...nodesOf(statements)]
  const isChange = nodes.some(({ type }) => typeof type === 'string' && CHANGES.test(type))
  if (statements.length !== 1 || isChange)
    throw new UsageError('The query must be one SELECT statement')
  if (
    nodes.some(({ type, table_name: name }) => type === 'SHOW_REF' && LISTINGS.test(name ?? ''))
  ) {
    throw new UsageError("A query knows only the topics that it names: run 'stratalog topic list'")
  }
  // These functions can name a table in an argument, and read it without any condition.
  const isOpaque = nodes.some((node) => READERS.test(node.function?.function_name ?? ''))
  const uses = nodes.filter(
    (node) => node.type === 'BASE_TABLE' || (node.show_type === 'SHOW' && node.table_name),
  )
  // DuckDB ignores the case of names, so all spellings read one view.
  const folded = new Map<string, Times | null>()
  const expected = new Map<string, string[]>()
  for (const table of uses) {
    const { table_name: name = '', alias, column_name_alias: renamed = [], sample } = table
    const select = nodes.find((node) => node.from_table === table && !node.sample)
    const where = renamed.length > 0 || sample || isOpaque ? null : select?.where_clause
    const conditions = relax(where, (alias || name).toLowerCase()).filter(
      (node) => !isConstant(node),
    )
    const times = conditions.length === 0 ? null : await timesOf(engine, conditions)
    const own = times ? expectedIn(select, (alias || name).toLowerCase(), nodes) : []
    expected.set(name, [...new Set([...(expected.get(name) ?? []), ...own])])
    const key = name.toLowerCase()
    const other = folded.has(key) ? folded.get(key) : times
    const fromMs = Math.min(times?.fromMs ?? 0, other?.fromMs ?? 0)
    folded.set(key, times && other ? { fromMs, toMs: Math.max(times.toMs, other.toMs) } : null)
  }
  const tables = new Map(
    uses.map(({ table_name: name = '' }) => [name, folded.get(name.toLowerCase()) ?? null]),
  )
  const names = nodes.flatMap(namesIn)
  return { sql, tables, names, expected, fields: isOpaque ? null : fieldsOf(nodes) }
}

function fieldsOf(nodes: readonly Node[]): string[] | null {
  const lists = nodes.map(namesIn)
  const tables = nodes.flatMap(({ table_name: name, alias }) =>
    name ? [(alias || name).toLowerCase()] : [],
  )
  const usesRow = lists.some((names) =>
    tables.includes(
      names
        .join('.')
        .toLowerCase()
        .replace(/^(memory\.)?(main\.)?/, ''),
    ),
  )
  const usesAll = nodes.some(
    ({ class: kind, type, ref_type: join, column_name_alias: renamed = [] }) =>
      kind === 'STAR' ||
      type === 'PIVOT' ||
      kind === 'POSITIONAL_REFERENCE' ||
      join === 'NATURAL' ||
      renamed.length > 0,
  )
  if (usesRow || usesAll) return null
  return lists
    .flat()
    .flatMap((name) => (name === 'kafka_value' ? 'value' : OWN_NAMES.includes(name) ? [] : name))
}
