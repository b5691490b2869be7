// Reads and writes the subjects of the schema registry. The registry decides whether two texts are
// the same schema. A new text becomes a new version, and a deletion is soft.
import { orNull, pathOf } from '../../client/admin/registry.ts'
import type { Call } from '../../client/admin/registry.ts'
import type { Spec } from '../kinds.ts'
import { isCreation, type Change, type Driver, type Fields, type State } from '../model.ts'
import { isRefusal, sendEach } from './batches.ts'

type References = NonNullable<Spec<'Schema'>['references']>

interface Version {
  readonly id: number
  readonly version: number
  readonly schema: string
  readonly schemaType?: string
  readonly references?: References
}

/** Returns the references among the fields of a subject. */
export const referencesOf = (fields: Fields | undefined): References =>
  JSON.parse(fields?.['references'] ?? '[]') as References

const latestOf = (call: Call, subject: string): Promise<Version | null> =>
  call<Version>(`GET ${pathOf('subjects', subject)}/versions/latest`).catch(orNull)

/** After a soft deletion the versions count on, and after a permanent one the ids do. */
async function idOf(call: Call, subject: string, latest: Version): Promise<string> {
  const list = `GET ${pathOf('subjects', subject)}/versions`
  const { version, id } =
    latest.version === 1
      ? latest
      : await call<Version>(`${list}/${(await call<number[]>(list))[0]}`)
  return `${version} ${id}`
}

/** A reference without a version means the latest. */
async function bodyOf(call: Call, fields: Fields): Promise<object> {
  const references = []
  for (const one of referencesOf(fields)) {
    const version = one.version ?? (await latestOf(call, one.subject))?.version ?? -1
    references.push({ ...one, version })
  }
  return { schemaType: fields['type']?.toUpperCase(), schema: fields['schema'], references }
}

/** Orders subjects so that each follows those to which it refers. */
function referencedFirst(subjects: ReadonlyMap<string, Fields | undefined>): string[] {
  const seen = new Set<string>()
  const visit = (name: string): string[] => {
    if (seen.has(name) || !subjects.has(name)) return []
    seen.add(name)
    return [...referencesOf(subjects.get(name)).flatMap(({ subject }) => visit(subject)), name]
  }
  return [...subjects.keys()].flatMap(visit)
}

async function isRegistered(call: Call, subject: string, fields: Fields): Promise<boolean> {
  try {
    await call(`POST ${pathOf('subjects', subject)}`, await bodyOf(call, fields))
    return true
  } catch (error) {
    if (isRefusal(error)) return false
    throw error
  }
}

const fieldsOf = ({ schemaType = 'AVRO', schema, references = [] }: Version): Fields => ({
  type: schemaType.toLowerCase(),
  schema,
  ...(references.length > 0 && { references: JSON.stringify(references) }),
})

/** Drops the number from each reference to a latest version. Another cluster counts anew. */
async function portable(call: Call, schema: Version): Promise<Version> {
  const references = []
  for (const { version, ...one } of schema.references ?? []) {
    const isLatest = version === (await latestOf(call, one.subject))?.version
    references.push(isLatest ? one : { ...one, version })
  }
  return { ...schema, references }
}

const levelEdit = ({ edits }: Change): Change['edits'][number] | undefined =>
  edits.find(({ field }) => field === 'compatibility')
const addsVersion = ({ edits }: Change): boolean =>
  edits.some(({ field }) => field !== 'compatibility')

/** Subjects, each with one version and its compatibility level. */
export const schemas: Driver = {
  holdsData: true,
  renewsId: isCreation,

  read: (cluster, wanted) =>
    cluster.http(async (call) => {
      const names = wanted === null ? await call<string[]>('GET /subjects') : [...wanted.keys()]
      const subjects = new Map(names.map((name) => [name, wanted?.get(name)?.fields]))
      const changing = new Set<string>()
      const states: State[] = []
      for (const name of referencedFirst(subjects)) {
        const { compatibility: _, ...own } = subjects.get(name) ?? {}
        const follows = referencesOf(own).some((one) => !one.version && changing.has(one.subject))
        const isKnown = 'schema' in own && !follows && (await isRegistered(call, name, own))
        if ('schema' in own && !isKnown) changing.add(name)
        const latest = await latestOf(call, name)
        if (latest === null) continue
        const config = await call<Fields>(`GET ${pathOf('config', name)}`).catch(orNull)
        const compatibility = config?.['compatibilityLevel']
        const fields = {
          ...(isKnown ? own : fieldsOf(wanted === null ? await portable(call, latest) : latest)),
          ...(compatibility && { compatibility }),
        }
        states.push({ type: 'schema', name, id: await idOf(call, name, latest), fields })
      }
      return states
    }),

  check(run, changes) {
    const due = changes.filter(addsVersion)
    const changing = new Set(due.map(({ name }) => name))
    return sendEach(run, due, async (call, change) => {
      const fields = change.item?.fields ?? {}
      // The registry can judge a schema only once its references exist.
      if (referencesOf(fields).some(({ subject }) => changing.has(subject))) return
      const request = `POST ${pathOf('compatibility/subjects', change.name)}/versions?verbose=true`
      const { messages } = await call<{ messages: string[] }>(request, await bodyOf(call, fields))
      if (messages.length > 0 && (!change.state || !levelEdit(change)))
        run.fail(change, `it is incompatible: ${messages.join('; ')}`)
    })
  },

  write(run, changes) {
    const subjects = new Map(changes.map((one) => [one.name, (one.item ?? one.state)?.fields]))
    const ranks = new Map(referencedFirst(subjects).map((name, rank) => [name, rank]))
    const rankOf = ({ name, item }: Change): number => (ranks.get(name) ?? 0) * (item ? 1 : -1)
    const sorted = changes.toSorted((a, b) => rankOf(a) - rankOf(b))
    return sendEach(run, sorted, async (call, change) => {
      const [subject, config] = [pathOf('subjects', change.name), pathOf('config', change.name)]
      if (change.item === undefined) return call(`DELETE ${subject}`)
      const level = levelEdit(change)
      if (level?.to !== undefined) await call(`PUT ${config}`, { compatibility: level.to })
      else if (level !== undefined) await call(`DELETE ${config}`)
      if (addsVersion(change))
        await call(`POST ${subject}/versions`, await bodyOf(call, change.item.fields))
    })
  },
}
