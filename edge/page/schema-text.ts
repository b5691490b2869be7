// Prints a JSON schema in TypeScript-like notation for /docs. It supports the keywords that the
// route schemas use and ignores others.
import type { Schema } from '../route.ts'

/** The type that `schema` describes; descriptions of members become comments. */
export function schemaText(schema: Schema, indent = ''): string {
  const { type, properties, items, prefixItems, oneOf, enum: words, const: word } = schema
  if (word !== undefined) return JSON.stringify(word)
  if (Array.isArray(words)) return words.map((item) => JSON.stringify(item)).join(' | ')
  if (Array.isArray(oneOf))
    return oneOf.map((item) => schemaText(schemaOf(item), indent)).join(' | ')
  if (Array.isArray(prefixItems)) {
    return `[${prefixItems.map((item) => schemaText(schemaOf(item), indent)).join(', ')}]`
  }
  if (type === 'array') {
    const text = items === undefined ? 'any' : schemaText(schemaOf(items), indent)
    return text.includes(' | ') && !/^[[{]/.test(text) ? `(${text})[]` : `${text}[]`
  }
  if (properties !== undefined) return objectText(schema, indent)
  if (Array.isArray(type)) return type.join(' | ')
  return typeof type === 'string' ? type : 'any'
}

function objectText({ properties, required }: Schema, indent: string): string {
  const inner = `${indent}  `
  const needed: readonly unknown[] = Array.isArray(required) ? required : []
  const members = Object.entries(schemaOf(properties)).map(([name, value]) => {
    const schema = schemaOf(value)
    const { description } = schema
    const comment = typeof description === 'string' ? `  // ${description}` : ''
    const mark = needed.includes(name) ? '' : '?'
    return `${inner}${name}${mark}: ${schemaText(schema, inner)}${comment}`
  })
  const [only = ''] = members
  if (members.length === 1 && !only.includes('\n')) {
    return `{ ${only.replace(/ {2}\/\/.*/, '').trim()} }`
  }
  return `{\n${members.join('\n')}\n${indent}}`
}

const schemaOf = (value: unknown): Schema =>
  typeof value === 'object' && value !== null ? (value as Schema) : {}
