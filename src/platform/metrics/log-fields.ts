// Sanitises log fields so that a line contains no secrets, payloads or unbounded data.
// - A field with a secret-like name is redacted at any depth.
// - Credentials in URLs, query strings and key=value text are redacted from every string.
// - Binary data is replaced by its length.
// - Depth, list length and string length are capped, because clients control many values.
import { HIDDEN, redactUrls } from '../../base/redact.ts'
import { OperatingError } from '../../base/errors.ts'

/** Matches the names of fields to redact, ignoring case. */
const SECRET_NAME = new RegExp(
  [
    'passw|passphrase|secret|token|credential|authoriz|authenticat(?!ed)|cookie|jaas',
    'api.?key|(?:private|access|account|signing|shared).?key|salt|signature|^sig$',
  ].join('|'),
  'i',
)

/** Limits of one line. */
const DEPTH_MAX = 5
const ITEMS_MAX = 50
const TEXT_MAX = 4_000

const SECRETS_IN_TEXT: readonly (readonly [pattern: RegExp, replacement: string])[] = [
  // query and form parameters, and key=value texts such as JAAS and connection strings
  [
    new RegExp(
      [
        String.raw`\b((?:[\w.-]{0,40}(?:passw(?:or)?d|passphrase|secret|token|signature|`,
        String.raw`credential|apikey|accountkey|accesskey)|sig)\s*[=:]\s*)`,
        String.raw`("[^"]*"|'[^']*'|[^\s&;,'"]+)`,
      ].join(''),
      'gi',
    ),
    `$1${HIDDEN}`,
  ],
  [/\b(bearer|basic)\s+[\w.~+/=-]{8,}/gi, `$1 ${HIDDEN}`],
]

/** Returns a redacted and truncated copy of `fields`. */
export function loggable(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  return sanitizeRecord(fields, 0)
}

/** Redacts known secret patterns from `text` and truncates it. */
export function loggableText(text: string): string {
  // Redact before the final truncation, because a truncated secret may not match its pattern.
  let clean = redactUrls(text.slice(0, 2 * TEXT_MAX))
  for (const [pattern, replacement] of SECRETS_IN_TEXT) clean = clean.replace(pattern, replacement)
  return clean.length > TEXT_MAX ? `${clean.slice(0, TEXT_MAX)}… (${text.length})` : clean
}

function sanitize(value: unknown, depth: number): unknown {
  switch (typeof value) {
    case 'string':
      return loggableText(value)
    case 'number':
      // JSON cannot represent NaN or Infinity.
      return Number.isFinite(value) ? value : String(value)
    case 'boolean':
    case 'undefined':
      return value
    case 'bigint':
    case 'symbol':
      return String(value)
    case 'function':
      return '[function]'
    case 'object':
      return value === null ? null : sanitizeObject(value, depth)
  }
}

function sanitizeObject(value: object, depth: number): unknown {
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer)
    return `[${value.byteLength} bytes]`
  if (value instanceof Date)
    return Number.isNaN(value.getTime()) ? 'Invalid Date' : value.toISOString()
  if (depth >= DEPTH_MAX) return '[deeper]'
  if (value instanceof Error) return errorFields(value, depth)
  if (value instanceof Map)
    return sanitizeEntries([...value.entries()].slice(0, ITEMS_MAX + 1), depth)
  if (Array.isArray(value) || value instanceof Set) {
    const items = [...value].slice(0, ITEMS_MAX).map((item) => sanitize(item, depth + 1))
    const size = value instanceof Set ? value.size : value.length
    return size > ITEMS_MAX ? [...items, `… (${size})`] : items
  }
  return sanitizeRecord(value, depth)
}

function sanitizeRecord(value: object, depth: number): Record<string, unknown> {
  return sanitizeEntries(Object.entries(value), depth)
}

function sanitizeEntries(
  entries: readonly (readonly [unknown, unknown])[],
  depth: number,
): Record<string, unknown> {
  const out: [string, unknown][] = []
  for (const [key, item] of entries.slice(0, ITEMS_MAX)) {
    const name = String(key)
    out.push([name, isSecret(name, entries) ? HIDDEN : sanitize(item, depth + 1)])
  }
  if (entries.length > ITEMS_MAX) out.push(['…', entries.length])
  // Object.fromEntries treats __proto__ as an ordinary key.
  return Object.fromEntries(out)
}

/** Whether a field is secret by name, or as the value in { name: 'ssl.key.password', value }. */
function isSecret(name: string, entries: readonly (readonly [unknown, unknown])[]): boolean {
  if (SECRET_NAME.test(name)) return true
  if (name !== 'value') return false
  return entries.some(
    ([key, item]) =>
      (key === 'name' || key === 'key') && typeof item === 'string' && SECRET_NAME.test(item),
  )
}

function errorFields(error: Error, depth: number): Record<string, unknown> {
  const code = 'code' in error ? error.code : undefined
  const cause = error.cause === undefined ? undefined : sanitize(error.cause, depth + 1)
  return {
    type: error.name,
    message: loggableText(error.message),
    ...(error instanceof OperatingError ? { kind: error.kind } : {}),
    ...(code === undefined ? {} : { code: sanitize(code, depth + 1) }),
    ...(error.stack === undefined ? {} : { stack: loggableText(error.stack) }),
    ...(cause === undefined ? {} : { cause }),
  }
}
