// The export formats: NDJSON, CSV (RFC 4180), Parquet and Kafka batches. In CSV, a type column
// before each key and value distinguishes text, base64 and null.
//
// Spreadsheets evaluate cells that start like a formula, and some split lines at semicolons even
// inside quotes. The encoder inserts an apostrophe wherever a formula could start (OWASP, "CSV
// Injection"). It also doubles an existing apostrophe there, so the escaping is reversible. The
// file starts with a byte order mark because Excel needs one to detect UTF-8.
import type { BatchRecord } from '../../src/record/reader.ts'
import { toBase64 } from '../../src/base/base64.ts'
import { headersJson, recordJson, textOf } from '../json/records-out.ts'
import { BATCH_TYPE, LINES_TYPE } from '../media-types.ts'

/** An export format. */
export interface ExportFormat {
  /** Content type. */
  readonly type: string
  /** File name extension. */
  readonly extension: string
  /** Text written before the first record. */
  readonly preamble: string
  /** Encodes one record. Null if the format passes whole batches through without decoding them. */
  readonly row: ((partition: number, record: BatchRecord) => string) | null
  /** Takes the records in place of `row`, in a format whose rows depend on each other. */
  readonly file?: RowFile
}

/** The state of one export. Both methods return the next bytes to send. */
export interface RowFile {
  add(partition: number, record: BatchRecord): Uint8Array | null
  finish(): Uint8Array
}

const CSV_COLUMNS = 'partition,offset,timestamp,keyType,key,valueType,value,headers'

/** All formats by name. */
export const EXPORT_FORMATS = {
  ndjson: {
    type: LINES_TYPE,
    extension: 'ndjson',
    preamble: '',
    row: (partition, record) => `{"partition":${partition},${recordJson(record).slice(1)}\n`,
  },
  csv: {
    type: 'text/csv; charset=utf-8; header=present',
    extension: 'csv',
    preamble: `\ufeff${CSV_COLUMNS}\r\n`,
    row: (partition, { offset, timestampMs, key, value, headers }) =>
      `${partition},${offset},${timestampMs},${typedCells(key)},${typedCells(value)},` +
      `${cell(headersJson(headers))}\r\n`,
  },
  parquet: {
    type: 'application/vnd.apache.parquet',
    extension: 'parquet',
    preamble: '',
    row: () => '',
  },
  kafka: { type: BATCH_TYPE, extension: 'batches', preamble: '', row: null },
} as const satisfies Readonly<Record<string, ExportFormat>>

function typedCells(bytes: Uint8Array | null): string {
  if (bytes === null) return 'null,'
  const text = textOf(bytes)
  // Many CSV readers treat NUL as the end of the file.
  const isText = text !== null && !text.includes('\0')
  return isText ? `text,${cell(text)}` : `base64,${cell(toBase64(bytes))}`
}

/** Characters that start a formula, their full-width forms, and the escaping apostrophe. */
export const FORMULA: string = `=+\\-@'\uff1d\uff0b\uff0d\uff20`
/** Matches each position where a spreadsheet could see a formula. Plain numbers are exempt. */
const FORMULA_START: RegExp = new RegExp(
  `^(?!-\\d+(?:\\.\\d+)?$)(?=[${FORMULA}\t\r\n])|(?<=[;\t\r\n])(?=[${FORMULA}])`,
  'g',
)

/** Inserts an apostrophe wherever a spreadsheet could see a formula. */
export const defused = (text: string): string => text.replace(FORMULA_START, "'")

/** Escapes and quotes untrusted text as a CSV cell. */
function cell(stored: string): string {
  const text = defused(stored)
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}
