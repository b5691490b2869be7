// Reads the names and aliases of the records and fields in an Avro version. It compiles nothing, so
// it also takes the texts that another registry has stored.
import { parsed, textsOf } from './history.ts'
import { shortened, simpleName } from './source.ts'
import type { Version } from './versions.ts'

/** A name, and then its aliases. */
export type Names = readonly [name: string, ...aliases: string[]]

/** A record of a schema. */
export interface AvroRecord {
  /** Its full name, and those of its aliases. */
  readonly name: string
  readonly aliases: readonly string[]
  /** As in `Member`. */
  readonly owners: readonly string[]
  readonly fields: readonly Names[]
}

interface Declared {
  readonly name?: unknown
  readonly namespace?: unknown
  readonly aliases?: unknown
  readonly type?: unknown
  readonly items?: unknown
  readonly values?: unknown
  readonly fields?: unknown
}

const RECORDS = new WeakMap<Version, AvroRecord[]>()

function namesOf(json: Declared | null): Names {
  const [name = '', ...aliases] = [json?.name, json?.aliases]
    .flat()
    .flatMap((each) => (typeof each === 'string' ? shortened(simpleName(each)) : []))
  return [name, ...aliases]
}

const within = (space: string, name: string): string =>
  space === '' || name.includes('.') ? name : `${space}.${name}`

/** Returns the records of a version and its references. */
export function recordsIn(version: Version): readonly AvroRecord[] {
  const known = RECORDS.get(version)
  if (known !== undefined) return known
  const records = new Map<string, AvroRecord>()
  const texts = version.type === 'AVRO' ? textsOf(version) : []
  const types = texts.map((text): [unknown, space: string] => [parsed(text), ''])
  for (const [type, outer] of types) {
    if (Array.isArray(type)) for (const branch of type) types.push([branch, outer])
    if (typeof type !== 'object' || type === null) continue
    const json: Declared = type
    for (const inner of [json.type, json.items, json.values]) types.push([inner, outer])
    if (!Array.isArray(json.fields) || typeof json.name !== 'string') continue
    const full = within(typeof json.namespace === 'string' ? json.namespace : outer, json.name)
    const space = full.slice(0, Math.max(0, full.lastIndexOf('.')))
    const aliases = [json.aliases]
      .flat()
      .flatMap((each) => (typeof each === 'string' ? shortened(within(space, each)) : []))
    const [name, fields] = [shortened(full), json.fields as (Declared | null)[]]
    const owners = namesOf(json).map((each) => `avro:${each}`)
    records.set(name, { name, aliases, owners, fields: fields.map(namesOf) })
    types.push([fields, space])
  }
  const all = [...records.values()]
  RECORDS.set(version, all)
  return all
}
