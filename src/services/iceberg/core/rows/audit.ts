// Finds the tables of commit 72061b47 that may have a wrong value. Their columns and the registry
// show where that release had to guess. A writer does this whenever that release has committed.
import type { SchemaSource } from '../../../schemas/ports/schemas.ts'
import { AUDITED_RULES, RULES, type Columns, type Identity } from '../format/columns.ts'
import { idOf, parsed, textsOf, withStale, type Reason } from './history.ts'
import { isAvro, isNumbered } from './identity.ts'
import { simpleName } from './source.ts'
import type { Subjects } from './versions.ts'
import { UNCONFIRMED } from './vouch.ts'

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

/** Puts the result of `vouched` under today's rules. `sources` are the schemas of `idsToAudit`. */
export function audited(
  columns: Columns,
  subjects: Subjects,
  sources: readonly SchemaSource[],
): Columns {
  const versions = subjects.all.flat()
  const structs = Object.values(columns.fields)
  const all = structs.flat().length === 0 ? [] : [...versions, ...sources]
  const isOwn = (source: SchemaSource): boolean => versions.some(({ id }) => id === idOf(source))
  const hasNamesakes = (some: readonly SchemaSource[]): boolean => {
    const names = new Set(some.flatMap(topNames))
    return new Set([...names].map(simpleName)).size < names.size
  }
  // That release gave a renamed field the values of a later one with its old name.
  const hasLaterValues = ({ name, former, lastId }: Identity): boolean =>
    former.length > 0 &&
    all.some(
      (one) =>
        one.type === 'AVRO' && idOf(one) === lastId && !textsOf(one).join().includes(`"${name}"`),
    )
  const findings: Partial<Record<Reason, boolean>> = {
    names: structs.some((fields) => {
      const avro = fields.filter(isAvro)
      if (avro.some((one) => one.doubt?.endsWith(UNCONFIRMED) || hasLaterValues(one))) return true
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
  const names = [...new Set(sources.flatMap(topNames))]
  const named = (field: Identity): Identity => {
    const records = names.filter((name) => field.owners.includes(`avro:${simpleName(name)}`))
    return records.length > 0 ? { records, ...field } : field
  }
  const fields = { ...columns.fields, 0: (columns.fields[0] ?? []).map(named) }
  return withStale({ ...columns, fields, rules: RULES }, reasons)
}
