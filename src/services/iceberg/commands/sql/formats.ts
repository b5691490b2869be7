// Makes every value of a result valid and exact in the machine formats. DuckDB alone writes wide
// integers to Parquet as doubles, NaN to JSON as a bare word, and formulas to CSV as they are.
import type { DuckDBPreparedStatement, DuckDBType } from '@duckdb/node-api'
import { FORMULA, defused } from '../../../../../edge/archive/rows.ts'
import { LONG, MARK, marked } from './digits.ts'
import { identifier, literal } from './engine.ts'
import { eachOf, memberOf, structOf } from './types.ts'

/** A format that DuckDB writes. */
export interface Format {
  /** The options of COPY. */
  readonly options: string
  /** Further options for a result with floating-point numbers. */
  readonly floatOptions?: string
  /** Returns the expression that is written for a column. */
  value(sql: string, type: DuckDBType): string
  title?(name: string): string
  /** Corrects whole lines of the file. */
  lines?(text: string): string
}

/** Matches the names of the types of numbers. */
export const NUMBER: RegExp = /^(U?[A-Z]*INT(EGER)?|BIGNUM|FLOAT|DOUBLE|DECIMAL\([\d,]*\))$/

const nameOf = (type: DuckDBType): string => type.alias ?? String(type)

/** Applies `convert` to each single value inside `sql`, by the name of its type. */
function inside(
  sql: string,
  type: DuckDBType,
  convert: (sql: string, type: string) => string,
): string {
  const visit = (inner: string, of: DuckDBType) => ({ sql: inside(inner, of, convert), type: '' })
  if ('valueType' in type) {
    const values = (key?: string): string => eachOf(sql, (at) => visit(at, type.valueType), key).sql
    if (!('keyType' in type)) return values()
    const keys = eachOf(`map_keys(${sql})`, (key) => visit(key, type.keyType)).sql
    const map = values(String(type.keyType))
    return keys === `map_keys(${sql})` ? map : `map(${keys}, map_values(${map}))`
  }
  if (!('entryNames' in type)) return convert(sql, nameOf(type))
  const parts = type.entryNames.map((name, at) => {
    const part = name === '' ? `struct_extract(${sql}, ${at + 1})` : memberOf(sql, name)
    return { name, part, value: visit(part, type.entryTypes[at] as DuckDBType) }
  })
  if (parts.every(({ part, value }) => part === value.sql)) return sql
  return structOf(sql, new Map(parts.map(({ name, value }, at) => [name || `v${at + 1}`, value])))
    .sql
}

/** The rule of `defused`, for a regular expression engine without lookarounds. */
function csvValue(sql: string, type: DuckDBType): string {
  if (NUMBER.test(nameOf(type)) || /^(BOOLEAN|DATE|TIME|UUID)[ A-Z_]*$/.test(nameOf(type)))
    return sql
  const text = `${sql}::VARCHAR`
  const later = `regexp_replace(${text}, ${literal(`([;\t\r\n])([${FORMULA}])`)}, '\\1''\\2', 'g')`
  const starts = `regexp_matches(${text}, ${literal(`^[${FORMULA}\t\r\n]`)})`
  const isNumber = String.raw`regexp_full_match(${text}, '-\d+(\.\d+)?')`
  return `if(${starts} AND NOT ${isNumber}, '''', '') || ${later}`
}

function jsonValue(sql: string, type: string): string {
  if (type === 'FLOAT') return `${sql}::VARCHAR::DOUBLE`
  if (type === 'JSON') return `(${marked(`${sql}::VARCHAR`, LONG)})::JSON`
  return sql
}

const MAY_BE_INVALID = new RegExp(`NaN|Infinity|[:,[]-?\\.|${MARK}`, 'i')
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|-?(?:NaN|Infinity)|(?<!\d)\./gi

/** JSON has no NaN or infinity, so they are strings, as over HTTP. A point needs a digit first. */
function jsonLines(text: string): string {
  if (!MAY_BE_INVALID.test(text)) return text
  return text.replaceAll(TOKEN, (token) => {
    if (token.startsWith(MARK, 1)) return token.slice(MARK.length + 1, -1)
    return token === '.' ? '0.' : token.startsWith('"') ? token : `"${token}"`
  })
}

/** Parquet has no type for the zone of a time, and only 32 bits of milliseconds in an interval. */
function parquetValue(sql: string, type: string): string {
  if (/^U?HUGEINT$/.test(type)) return `${sql}::DECIMAL(38, 0)`
  return /^(INTERVAL|BIGNUM|TIME WITH TIME ZONE)$/.test(type) ? `${sql}::VARCHAR` : sql
}

/** The formats by their names. */
export const FORMATS: Readonly<Record<'csv' | 'ndjson' | 'parquet', Format>> = {
  csv: { options: 'csv, HEADER', value: csvValue, title: defused },
  ndjson: { options: 'json', value: (sql, type) => inside(sql, type, jsonValue), lines: jsonLines },
  parquet: {
    options: 'parquet, COMPRESSION zstd',
    // A dictionary would give 0.0 and -0.0 one entry.
    floatOptions: 'DICTIONARY_SIZE_LIMIT 0',
    value: (sql, type) => inside(sql, type, parquetValue),
  },
}

/** DuckDB's package writes wrong texts for infinite dates and those before the year 1. */
function tableValue(sql: string, type: string): string {
  if (type === 'FLOAT') return jsonValue(sql, type)
  return /^(DATE|TIMESTAMP)/.test(type) ? `${sql}::VARCHAR` : sql
}

/** The values of the format `table`. */
export const TABLE: Pick<Format, 'value'> = { value: (sql, type) => inside(sql, type, tableValue) }

/** Returns the options of COPY for the columns of `prepared`. */
export function optionsOf(format: Format, prepared: DuckDBPreparedStatement): string {
  const types = Array.from({ length: prepared.columnCount }, (_, at) => prepared.columnType(at))
  const { options, floatOptions } = format
  const isPlain = floatOptions === undefined || !/\b(FLOAT|DOUBLE)\b/.test(types.join())
  return isPlain ? options : `${options}, ${floatOptions}`
}

/** Returns the query for a format, or null if `sql` serves. `prepared` has the columns of `sql`. */
export function selectOf(
  format: Pick<Format, 'value' | 'title'>,
  prepared: DuckDBPreparedStatement,
  sql: string,
): string | null {
  const columns = Array.from({ length: prepared.columnCount }, (_, at) => {
    const name = prepared.columnName(at)
    const value = format.value(`#${at + 1}`, prepared.columnType(at))
    const title = format.title?.(name) ?? name
    return {
      text: `${value} AS ${identifier(title)}`,
      isSame: value === `#${at + 1}` && title === name,
    }
  })
  if (columns.every(({ isSame }) => isSame)) return null
  return `SELECT ${columns.map(({ text }) => text).join(', ')} FROM (${sql}\n)`
}
