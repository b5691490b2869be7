// Reads and writes the JSON of schemas. Numbers keep their digits, because a default or a bound
// may be a 64-bit integer.
import { NESTING_MAX, SchemaError } from './limits.ts'

const STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/y
const TOKEN = new RegExp(`${STRING.source}|[^\\s,:[\\]{}]+|[[\\]{}]`, 'g')

/** Whether a JSON value is an object. */
export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Parses JSON of at most `NESTING_MAX` levels. Throws SchemaError. */
export function parseJson(text: string): unknown {
  let depth = 0
  for (let at = 0, isQuoted = false; at < text.length; at++) {
    const character = text[at]
    if (character === '"') isQuoted = !isQuoted
    else if (isQuoted) at += character === '\\' ? 1 : 0
    else if (character === ']' || character === '}') depth--
    else if ((character === '[' || character === '{') && ++depth > NESTING_MAX) {
      throw new SchemaError(`it is nested deeper than ${NESTING_MAX} levels`)
    }
  }
  try {
    return JSON.parse(text)
  } catch (cause) {
    throw new SchemaError(`it is not JSON: ${(cause as Error).message}`, { cause })
  }
}

/** JSON in the order of its text: the token of a scalar, an array, or an object. */
export type Tree = string | Tree[] | Map<string, Tree>

/** Returns the tree of a text that `parseJson` accepts. */
export function treeOf(text: string): Tree {
  const tokens = text.matchAll(TOKEN)
  const next = (): string => tokens.next().value?.[0] ?? ''
  const read = (token: string): Tree => {
    if (token === '[') {
      const items = []
      while ((token = next()) !== ']') items.push(read(token))
      return items
    }
    if (token !== '{') return token.includes('\\') ? JSON.stringify(JSON.parse(token)) : token
    const members = new Map<string, Tree>()
    while ((token = next()) !== '}') members.set(JSON.parse(token) as string, read(next()))
    return members
  }
  return read(next())
}

/** Compares by code units, which no locale changes. */
export const byText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/** Prints a tree without white space. */
export function printTree(tree: Tree, sortsKeys = false): string {
  if (typeof tree === 'string') return tree
  if (Array.isArray(tree)) return `[${tree.map((item) => printTree(item, sortsKeys)).join()}]`
  const members = sortsKeys ? [...tree].sort(([a], [b]) => byText(a, b)) : [...tree]
  const texts = members.map(([key, item]) => `${JSON.stringify(key)}:${printTree(item, sortsKeys)}`)
  return `{${texts.join()}}`
}

/** Shortens a user's value for an error message. */
export const shown = (value: unknown): string =>
  value === undefined ? 'nothing' : JSON.stringify(value).slice(0, 100)

/** Returns a text that is the same for equal JSON values. */
export const keyOf = (value: unknown): string => printTree(treeOf(JSON.stringify(value)), true)
