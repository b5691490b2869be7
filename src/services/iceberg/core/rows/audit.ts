// Finds the tables of commit 72061b47 that may have a wrong value. Their columns and the registry
// show where that release had to guess. A writer does this once, before its first new row.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { AUDITED_RULES, RULES, type Columns, type Identity } from '../format/columns.ts'
import {
  idOf,
  parsed,
  textsOf,
  withPerhaps,
  withStale,
  type Lineage,
  type Reason,
} from './history.ts'
import { isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import { hasAliases, type Version } from './versions.ts'

const AUDITED_IDS_MAX = 100

/** Returns ids of the schemas that a table of commit 72061b47 has seen, or null for another. */
export function idsToAudit({ rules, fields }: Columns): number[] | null {
  if (rules !== AUDITED_RULES) return null
  const ranks = (fields[0] ?? []).flatMap(({ firstId, lastId }) => [firstId, lastId])
  return [...new Set(ranks.map(Math.floor))].filter(Boolean).slice(0, AUDITED_IDS_MAX)
}

/** Returns the names of the records that an Avro schema may give a row. */
function topNames({ type, text }: SchemaSource): string[] {
  if (type !== 'AVRO') return []
  const types = [parsed(text) as string | { name?: string; namespace?: string }].flat()
  return types.map((each) => {
    const { name = '', namespace } = typeof each === 'string' ? { name: each } : each
    return namespace && !name.includes('.') ? `${namespace}.${name}` : name
  })
}

/** Returns the columns under the present rules. `sources` are the schemas of `idsToAudit`. */
export function audited(
  columns: Columns,
  { versions, withdrawn }: Pick<Lineage, 'withdrawn'> & { readonly versions: readonly Version[] },
  sources: readonly SchemaSource[],
): Columns {
  const structs = Object.values(columns.fields)
  const all = structs.flat().length === 0 ? [] : [...versions, ...sources]
  const isOwn = (source: SchemaSource): boolean => versions.some(({ id }) => id === idOf(source))
  const hasNamesakes = (some: readonly SchemaSource[]): boolean => {
    const names = new Set(some.flatMap(topNames))
    return new Set([...names].map(simpleName)).size < names.size
  }
  const lastId = Math.max(0, ...structs.flat().map((field) => field.lastId))
  const findings: Record<Reason, boolean> = {
    withdrawn: withdrawn.size > 0 && structs.flat().some(({ former }) => former.length > 0),
    names: structs.some((fields) => {
      const former = fields.flatMap((field) => (isNumbered(field.owners[0]) ? [] : field.former))
      // The new name may rest on one version, which a later one has left behind.
      const isLone = (field: Identity): boolean =>
        fields.some(
          (other) => other.lastId > field.lastId && other.owners[0] === field.owners[0],
        ) &&
        !isNumbered(field.owners[0]) &&
        field.former.some(([, end]) => end === field.lastId)
      return fields.some((field) => isLone(field) || former.some(([name]) => name === field.name))
    }),
    namesakes:
      all.some((source) => hasNamesakes([source])) || (!sources.every(isOwn) && hasNamesakes(all)),
    scale: all.some(
      (source) =>
        source.type === 'AVRO' &&
        textsOf(source).some((text) =>
          /"scale"\s*:\s*[^\s\d-]/.test(text.replaceAll(/"connect\.parameters"[^}]*/g, '')),
        ),
    ),
    context: sources.some(({ refusal, isContested }) => refusal !== undefined || isContested),
  }
  const reasons = (Object.keys(findings) as Reason[]).filter((reason) => findings[reason])
  const applied = versions.filter((one) => hasAliases(one) && (one.id ?? 0) <= lastId)
  const names = [...new Set(sources.flatMap(topNames))]
  const named = (field: Identity): Identity => {
    const records = names.filter((name) => field.owners.includes(`avro:${simpleName(name)}`))
    return records.length > 0 ? { ...field, records } : field
  }
  const fields = { ...columns.fields, 0: (columns.fields[0] ?? []).map(named) }
  return withStale(withPerhaps({ ...columns, fields, rules: RULES }, applied.map(idOf)), reasons)
}
