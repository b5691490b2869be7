// Tail page script: the record buffer and its filtered view. The buffer is bounded by count and
// size. It evicts non-matching records first, so a search through a long topic keeps its results.

/** The JavaScript source of this part. */
export const RECORDS_SCRIPT = String.raw`
const RECORDS_MAX = 10_000
const CHARACTERS_MAX = 64_000_000
/** Records are evicted in groups of this size, because each eviction copies the list. */
const SLACK = 500

/**
 * @typedef {string | null | { base64: string }} Bytes
 * @typedef {{
 *   partition: number, offset: number, timestamp: number,
 *   key: Bytes, value: Bytes, headers: [Bytes, Bytes][],
 * }} LogRecord
 */

/** Formats the first bytes of a binary value as hex. */
function hexOf(/** @type {string} */ base64, bytesMax = 64) {
  const bytes = atob(base64.slice(0, Math.ceil(bytesMax / 3) * 4)).slice(0, bytesMax)
  return Array.from(bytes, (one) => one.charCodeAt(0).toString(16).padStart(2, '0')).join(' ')
}

/** @param {Bytes} bytes */
function textOf(bytes) {
  if (bytes === null) return ''
  return typeof bytes === 'string' ? bytes : hexOf(bytes.base64)
}

/** @param {Bytes} bytes */
const sizeOf = (bytes) => (typeof bytes === 'string' ? bytes.length : (bytes?.base64.length ?? 0))

/** @param {LogRecord} record */
const weightOf = ({ key, value, headers }) =>
  headers.reduce((sum, [name, one]) => sum + sizeOf(name) + sizeOf(one), 200) +
  sizeOf(key) +
  sizeOf(value)

class Records {
  /** @type {LogRecord[]} */
  all = []
  /** Those that pass the filter. @type {LogRecord[]} */
  shown = []
  #weight = 0
  #filter = ''

  get filter() {
    return this.#filter
  }

  set filter(text) {
    this.#filter = text.toLowerCase()
    this.shown = this.all.filter((record) => this.#passes(record))
  }

  clear() {
    this.all = []
    this.shown = []
    this.#weight = 0
  }

  /** Adds records. Returns the number of shown records that were evicted. */
  add(/** @type {LogRecord[]} */ records) {
    for (const record of records) {
      this.all.push(record)
      this.#weight += weightOf(record)
      if (this.#passes(record)) this.shown.push(record)
    }
    const isLong = this.all.length > RECORDS_MAX + SLACK
    return isLong || this.#weight > CHARACTERS_MAX ? this.#shorten() : 0
  }

  #shorten() {
    const before = this.shown.length
    const isOver = () => this.all.length - gone.size > RECORDS_MAX || this.#weight > CHARACTERS_MAX
    /** @type {Set<LogRecord>} */
    const gone = new Set()
    const drop = (/** @type {LogRecord[]} */ records) => {
      for (const record of records) {
        if (!isOver()) return
        if (gone.has(record)) continue
        gone.add(record)
        this.#weight -= weightOf(record)
      }
    }
    if (this.#filter !== '') drop(this.all.filter((record) => !this.#passes(record)))
    drop(this.all.slice(0, -1))
    this.all = this.all.filter((record) => !gone.has(record))
    this.shown = this.shown.filter((record) => !gone.has(record))
    return before - this.shown.length
  }

  #passes(/** @type {LogRecord} */ { key, value, headers }) {
    const filter = this.#filter
    if (filter === '') return true
    const has = (/** @type {Bytes} */ bytes) => textOf(bytes).toLowerCase().includes(filter)
    return has(value) || has(key) || headers.some(([name, one]) => has(name) || has(one))
  }
}
`
