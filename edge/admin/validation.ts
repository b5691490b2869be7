// Checks the query and the body of an admin request against its description. It enforces the
// keywords of `Rules`, and an object with `properties` may have no other members. An error names
// the member and what it must be, and never echoes the request.
//
// zod could read the same descriptions with `fromJSONSchema`, but that adds about 130 kB to the
// Worker and 0.1 s of CPU to the first request.
import { badRequest } from '../problems.ts'
import type { Schema } from '../route.ts'

interface Rules {
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly minimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly maxItems?: number
  readonly items?: Rules
  readonly properties?: Readonly<Record<string, Rules>>
  readonly required?: readonly string[]
  readonly additionalProperties?: Rules
  readonly default?: unknown
}

function typeOf(value: unknown): string {
  if (Array.isArray(value)) return 'array'
  if (Number.isSafeInteger(value)) return 'integer'
  return value === null ? 'null' : typeof value
}

function fits(rules: Rules, value: unknown): boolean {
  const { minimum = -Number.MAX_VALUE, maximum = Number.MAX_VALUE, minLength = 0 } = rules
  const types = [rules.type ?? typeOf(value)].flat()
  const isNumber = typeof value === 'number'
  if (!types.includes(typeOf(value)) && !(isNumber && types.includes('number'))) return false
  if (isNumber && (value < minimum || value > maximum)) return false
  const length = typeof value === 'string' || Array.isArray(value) ? value.length : minLength
  if (length < minLength || length > (rules.maxLength ?? rules.maxItems ?? Infinity)) return false
  return rules.enum?.includes(value) ?? true
}

function expected({ type, minimum, maximum, minLength, maxLength, ...rules }: Rules): string {
  if (rules.enum !== undefined) return `one of ${rules.enum.map(String).join(', ')}`
  const [kind = 'value', ...others] = [type ?? []].flat()
  return [
    /^[aeiou]/.test(kind) ? 'an' : 'a',
    kind,
    maximum === undefined ? [] : `from ${minimum} to ${maximum}`,
    maxLength === undefined ? [] : `of ${minLength} to ${maxLength} characters`,
    rules.maxItems === undefined ? [] : `of at most ${rules.maxItems} items`,
    others.map((other) => `or ${other}`),
  ]
    .flat()
    .join(' ')
}

function check(rules: Rules, value: unknown, path: string): void {
  const subject = path === '' ? 'The body' : `'${path}'`
  if (!fits(rules, value)) throw badRequest(`${subject} must be ${expected(rules)}.`)
  const { items = {}, properties, additionalProperties } = rules
  if (Array.isArray(value) && rules.items !== undefined)
    value.forEach((item, index) => check(items, item, `${path}[${index}]`))
  if (typeOf(value) !== 'object' || (properties ?? additionalProperties) === undefined) return
  const absent = rules.required?.find((name) => !Object.hasOwn(value as object, name))
  if (absent !== undefined) throw badRequest(`${subject} needs the member '${absent}'.`)
  for (const [name, member] of Object.entries(value as object)) {
    const isNamed = properties !== undefined && Object.hasOwn(properties, name)
    const inner = isNamed ? properties[name] : additionalProperties
    if (inner === undefined)
      throw badRequest(`${subject} allows only '${Object.keys(properties ?? {}).join("', '")}'.`)
    check(inner, member, `${path}${path && '.'}${isNamed ? name : '*'}`)
  }
}

/** Parses a JSON body. An empty one counts as `{}`. Throws a 400 problem if it does not fit. */
export function parseBody(schema: Schema, bytes: Uint8Array): unknown {
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes) || '{}')
  } catch {
    // Drop the parser's message, which could quote a password.
    throw badRequest('The body must be JSON in UTF-8.')
  }
  check(schema, value, '')
  return value
}

function converted({ type, items = {} }: Rules, texts: readonly string[]): unknown {
  const [text = ''] = texts
  if (type === 'array') return texts.map((one) => converted(items, [one]))
  const isLiteral = type !== 'string' && /^(true|false|-?(0|[1-9]\d*)(\.\d+)?)$/.test(text)
  return isLiteral ? JSON.parse(text) : text
}

/** Converts the described parameters and ignores others. Throws a 400 problem if one is invalid. */
export function parseQuery(
  parameters: Readonly<Record<string, Schema>>,
  given: Readonly<Record<string, readonly string[]>>,
): object {
  const query: Record<string, unknown> = {}
  for (const [name, rules] of Object.entries<Rules>(parameters)) {
    const texts = given[name]
    const value = texts === undefined ? rules.default : converted(rules, texts)
    if (value === undefined) continue
    check(rules, value, name)
    query[name] = value
  }
  return query
}
