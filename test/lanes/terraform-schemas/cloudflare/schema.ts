// Reads the Cloudflare provider's schema from its generated bindings, and checks values against it.
// The bindings keep names, types, required fields and enumerations, but no rules between fields.
import { readFileSync } from 'node:fs'

/** A Terraform type. Lists include sets. */
export type Type =
  | 'string'
  | 'number'
  | 'bool'
  | 'dynamic'
  | { readonly kind: 'list' | 'map'; readonly element: Type }
  | { readonly kind: 'object'; readonly fields: readonly Field[] }

/** An attribute of a resource or of a nested object. */
export interface Field {
  readonly name: string
  readonly type: Type
  readonly use: 'required' | 'optional' | 'computed'
  readonly choices?: readonly string[] | undefined
}

interface Reference {
  readonly primitive?: string
  readonly fqn?: string
  readonly collection?: { kind: string; elementtype: Reference }
  readonly union?: { types: Reference[] }
}

interface Declaration {
  readonly kind: string
  readonly properties?: {
    name: string
    type: Reference
    optional?: boolean
    static?: boolean
    immutable?: boolean
    docs?: { summary?: string; remarks?: string }
  }[]
}

type Declarations = Readonly<Record<string, Declaration>>

const PRIMITIVES: Record<string, Type> = { string: 'string', number: 'number', boolean: 'bool' }
const snakeCase = (name: string): string => name.replace(/[A-Z]/g, '_$&').toLowerCase()

/** A type that contains itself becomes dynamic below `parent`. */
function typeOf(
  all: Declarations,
  { primitive, fqn, collection, union }: Reference,
  parent?: string,
): Type {
  if (union)
    return typeOf(all, union.types.find((each) => each.fqn !== 'cdktn.IResolvable') ?? {}, parent)
  if (collection) {
    const kind = collection.kind === 'map' ? 'map' : 'list'
    return { kind, element: typeOf(all, collection.elementtype, parent) }
  }
  if (fqn !== undefined && fqn !== parent && all[fqn]?.kind === 'interface') {
    return { kind: 'object', fields: argumentsOf(all, fqn) }
  }
  return PRIMITIVES[primitive ?? ''] ?? 'dynamic'
}

function argumentsOf(all: Declarations, fqn: string): Field[] {
  return (all[fqn]?.properties ?? []).map(({ name, type, optional, docs }) => {
    const text = `${docs?.summary ?? ''} ${docs?.remarks ?? ''}`
    const choices = /Available values: ("[^"]*"(, "[^"]*")*)/.exec(text)?.[1]
    return {
      name: /#(\w+) \w+#\1\}/.exec(text)?.[1] ?? snakeCase(name),
      type: typeOf(all, type, fqn),
      use: optional === true ? 'optional' : 'required',
      choices: choices?.slice(1, -1).split('", "'),
    }
  })
}

/** Returns the fields of each resource by type. Data sources have the prefix `data_`. */
export function readSchemas(path: string): Map<string, Field[]> {
  const { types: all } = JSON.parse(readFileSync(path, 'utf8')) as { types: Declarations }
  const schemas = new Map<string, Field[]>()
  for (const [fqn, { properties = [] }] of Object.entries(all)) {
    if (!properties.some(({ name }) => name === 'tfResourceType')) continue
    const fields = argumentsOf(all, `${fqn}Config`)
    for (const { name, type, immutable, static: isStatic } of properties) {
      if (immutable !== true || isStatic === true || name.endsWith('Input')) continue
      if (fields.some((field) => field.name === snakeCase(name))) continue
      fields.push({ name: snakeCase(name), type: typeOf(all, type), use: 'computed' })
    }
    const name = snakeCase(fqn.split('.')[1] ?? '')
    schemas.set(name.startsWith('data_') ? name : `cloudflare_${name}`, fields)
  }
  return schemas
}

/** Lists the ways in which `value` violates `type`. An unknown value is undefined. */
export function problemsOf(path: string, type: Type, value: unknown): string[] {
  if (value === undefined || value === null || type === 'dynamic') return []
  if (typeof type === 'string') {
    // Terraform converts between strings and the other primitive types.
    const pattern = { string: /^[^[{]/, number: /^"?-?[\d.]+"?$/, bool: /^"?(true|false)"?$/ }[type]
    return pattern.test(JSON.stringify(value)) ? [] : [`${path} must be a ${type}`]
  }
  if (typeof value !== 'object' || Array.isArray(value) !== (type.kind === 'list')) {
    return [`${path} must be of type ${type.kind}`]
  }
  const given = new Map<string, unknown>(Object.entries(value))
  if (type.kind !== 'object') {
    return [...given.values()].flatMap((each) => problemsOf(path, type.element, each))
  }
  const unknown = [...given.keys()].filter((key) => !type.fields.some(({ name }) => name === key))
  return type.fields
    .flatMap(({ name, type: inner, use, choices }) => {
      const each = given.has(name) ? given.get(name) : null
      if (each === null && use === 'required') return [`${path}.${name} is required`]
      if (typeof each === 'string' && choices?.includes(each) === false) {
        return [`${path}.${name} cannot be ${each}`]
      }
      return problemsOf(`${path}.${name}`, inner, each)
    })
    .concat(unknown.map((key) => `${path}.${key} does not exist`))
}
