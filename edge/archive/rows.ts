// Records as an export writes them, one behind the other: lines of JSON, or CSV (RFC 4180). A
// column beside each key and value tells text from base64 and from null.
//
// Spreadsheets take a cell that begins like a formula for one, and some split lines at semicolons,
// whatever is quoted. So an apostrophe stands before whatever they would run (OWASP, "CSV
// Injection"), and before an apostrophe in the same place: a program that drops one there has what
// was stored. Excel takes a file for UTF-8 only if a byte order mark says so.
import type { BatchRecord } from '../../src/record/reader.ts'
import { toBase64 } from '../json/base64.ts'
import { headersJson, recordJson, textOf } from '../json/records-out.ts'
import { BATCH_TYPE, LINES_TYPE } from '../media-types.ts'

/** A format of exports. */
export interface ExportFormat {
  /** Content type. */
  readonly type: string
  /** Ending of the file's name. */
  readonly ending: string
  /** What stands before the first record. */
  readonly head: string
  /** One record. Null: batches are given whole, and records are not looked at. */
  readonly row: ((partition: number, record: BatchRecord) => string) | null
}

const CSV_COLUMNS = 'partition,offset,timestamp,keyType,key,valueType,value,headers'

/** All formats by name. */
export const EXPORT_FORMATS = {
  ndjson: {
    type: LINES_TYPE,
    ending: 'ndjson',
    head: '',
    row: (partition, record) => `{"partition":${partition},${recordJson(record).slice(1)}\n`,
  },
  csv: {
    type: 'text/csv; charset=utf-8; header=present',
    ending: 'csv',
    head: `\ufeff${CSV_COLUMNS}\r\n`,
    row: (partition, { offset, timestampMs, key, value, headers }) =>
      `${partition},${offset},${timestampMs},${typedCells(key)},${typedCells(value)},` +
      `${cell(headersJson(headers))}\r\n`,
  },
  kafka: { type: BATCH_TYPE, ending: 'batches', head: '', row: null },
} as const satisfies Readonly<Record<string, ExportFormat>>

function typedCells(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null,'
  const text = textOf(bytes)
  // Many readers of CSV take a NUL for the end of the file.
  const isText = text !== null && !text.includes('\0')
  return isText ? `text,${cell(text)}` : `base64,${cell(toBase64(bytes))}`
}

/** Characters that begin a formula, those of East Asian width too, and the one that prevents it. */
const FORMULA = `=+\\-@'\uff1d\uff0b\uff0d\uff20`
/** Where a cell begins, or might for a spreadsheet, with a formula. A number is none. */
const RISKY: RegExp = new RegExp(
  `^(?!-\\d+(?:\\.\\d+)?$)(?=[${FORMULA}\t\r\n])|(?<=[;\t\r\n])(?=[${FORMULA}])`,
  'g',
)

/** What somebody has stored, as a cell that stays text. */
function cell(stored: string): string {
  const text = stored.replace(RISKY, "'")
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}
