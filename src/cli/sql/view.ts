// Defines a topic as a view of its Parquet files. Older files are matched to the current columns by
// their ids. If values are JSON without a schema, their fields become columns too.
import type { Column, ColumnType, Schema } from '../../iceberg/format/columns.ts'
import { SCHEMA_KEY } from '../../iceberg/parquet/file.ts'
import { holdsText } from '../../iceberg/rows/convert.ts'
import { identifier, literal, type Engine } from './engine.ts'
import { JSON_VALUE, findFields, type Structure } from './fields.ts'
import type { LocalFile, TopicFiles } from './files.ts'

const TYPES: Readonly<Record<string, string>> = { long: 'BIGINT', binary: 'BLOB' }

function sqlType(type: ColumnType): string {
  if (typeof type === 'string') return TYPES[type] ?? type
  if (type.type === 'list') return `${sqlType(type.element)}[]`
  if (type.type === 'map') return `MAP(${sqlType(type.key)}, ${sqlType(type.value)})`
  const members = type.fields.map((field) => `${identifier(field.name)} ${sqlType(field.type)}`)
  return `STRUCT(${members.join(', ')})`
}

/** Returns the expression of the current `column` over the `stored` columns of a file or struct. */
function columnOf(prefix: string, stored: readonly Column[], { id, type }: Column): string {
  const old = stored.find((column) => column.id === id)
  return old
    ? converted(prefix + identifier(old.name), old.type, type, id)
    : `NULL::${sqlType(type)}`
}

function converted(value: string, old: ColumnType, type: ColumnType, id: number): string {
  if (JSON.stringify(old) === JSON.stringify(type)) return value
  const item = `item${id}`
  if (typeof old === 'string' || typeof type === 'string') return `${value}::${sqlType(type)}`
  if (old.type === 'list' && type.type === 'list') {
    const inner = converted(item, old.element, type.element, type['element-id'])
    return `list_transform(${value}, lambda ${item}: ${inner})`
  }
  if (old.type === 'map' && type.type === 'map') {
    const inner = converted(`${item}.value`, old.value, type.value, type['value-id'])
    const entry = `lambda ${item}: (${item}.key, ${inner})`
    return `map_from_entries(list_transform(map_entries(${value}), ${entry}))`
  }
  const [stored = [], fields = []] = [old, type].map((struct) =>
    'fields' in struct ? struct.fields : [],
  )
  const members = fields.map(
    (field) => `${identifier(field.name)} := ${columnOf(`${value}.`, stored, field)}`,
  )
  return `if(${value} IS NULL, NULL, struct_pack(${members.join(', ')}))`
}

/** DuckDB takes a path for a pattern. */
const pathOf = ({ path }: LocalFile): string => literal(path.replaceAll(/[*?[]/g, '[$&]'))
const scanOf = (files: readonly LocalFile[]): string =>
  `read_parquet([${files.map(pathOf).join(', ')}], hive_partitioning = false)`

async function rowsOf(engine: Engine, { columns: { schema }, files }: TopicFiles): Promise<string> {
  const select = (stored: readonly Column[]): string => {
    const named = (field: Column): string =>
      `${columnOf('', stored, field)} AS ${identifier(field.name)}`
    return `SELECT ${schema.fields.map(named).join(', ')}`
  }
  const parts = []
  for (const [id, group] of Map.groupBy(files, ({ schemaId }) => schemaId)) {
    let stored = schema
    if (id !== schema['schema-id']) {
      const footer = `parquet_kv_metadata(${pathOf(group[0] as LocalFile)})`
      const [[json] = []] = await engine.rows(
        `SELECT decode(value) FROM ${footer} WHERE key = '${SCHEMA_KEY}'`,
      )
      stored = JSON.parse(json as string) as Schema
    }
    parts.push(`${select(stored.fields)} FROM ${scanOf(group)}`)
  }
  return parts.join(' UNION ALL ') || `${select([])} WHERE false`
}

/** Adds the fields of the JSON objects in the text column `value`. */
function withFields(
  rows: string,
  { fields }: Schema,
  types: ReadonlyMap<string, Structure>,
): string {
  if (types.size === 0) return rows
  const found = new Map([...types.keys()].map((name) => [name.toLowerCase(), name]))
  const type = literal(JSON.stringify(Object.fromEntries(types)))
  // A topic that has moved from JSON to a schema has a field in both places.
  const columns = fields.map(({ name, type: own }) => {
    const twin = found.get(name.toLowerCase())
    if (twin === undefined) return identifier(name)
    if (name === 'value') return 'value AS kafka_value'
    found.delete(name.toLowerCase())
    const fromJson = `TRY_CAST(kafka_json.${identifier(twin)} AS ${sqlType(own)})`
    return `coalesce(${identifier(name)}, ${fromJson}) AS ${identifier(name)}`
  })
  for (const name of found.values())
    columns.push(`kafka_json.${identifier(name)} AS ${identifier(name)}`)
  const parsed = `SELECT *, json_transform(${JSON_VALUE}, ${type}) AS kafka_json FROM (${rows})`
  return `SELECT ${columns.join(', ')} FROM (${parsed})`
}

/** Creates the view `name`. It has the given fields of JSON values, or all if that is null. */
export async function createView(
  engine: Engine,
  name: string,
  topic: TopicFiles,
  fields: readonly string[] | null,
): Promise<void> {
  let rows = await rowsOf(engine, topic)
  if (fields?.length !== 0 && holdsText(topic.columns)) {
    rows = withFields(rows, topic.columns.schema, await findFields(engine, rows, fields))
  }
  if (topic.deadLetters.length > 0) {
    const renamed = '* RENAME (value AS kafka_bytes, reason AS kafka_error)'
    rows = `FROM (${rows}) UNION ALL BY NAME SELECT ${renamed} FROM ${scanOf(topic.deadLetters)}`
  }
  await engine.rows(`CREATE VIEW ${identifier(name)} AS ${rows}`)
}
