// Reads and writes the subjects of the schema registry. The registry decides whether two texts are
// the same schema. A new text becomes a new version, and a deletion is soft.
import { UsageError } from '../../../base/errors.ts'
import { contextOf, qualified } from '../../../services/schemas/ports/contexts.ts'
import type { Origins } from '../../../services/schemas/ports/origins.ts'
import { orNull, pathOf } from '../../client/admin/registry.ts'
import type { Call } from '../../client/admin/registry.ts'
import type { Client } from '../../client/client.ts'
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
  readonly departures?: number
  readonly metadata?: object | null
  readonly ruleSet?: object | null
}

const UNPROVEN = 'this gateway cannot name its cluster; make sure that --url is right'

function unlessRefused(error: unknown): null {
  if (isRefusal(error)) return null
  throw error
}

/**
 * Throws if the HTTP port leads to another cluster, and returns false if it names none. A gateway
 * names its cluster to a reader of the subject, as the first of the known origins.
 */
async function isSameCluster(client: Client, call: Call, subject = '_'): Promise<boolean> {
  const origins = `GET /schemas/origins?topic=${encodeURIComponent(subject)}`
  const named =
    (await call<{ clusterId?: string }>('GET /brokers').catch(unlessRefused))?.clusterId ??
    (await call<Origins>(origins).catch(unlessRefused))?.known[0]
  if (named === undefined) return false
  if (named === (await client.metadata([])).clusterId) return true
  throw new UsageError('--url leads to another cluster than --bootstrap; check both')
}

/** Returns the references among the fields of a subject. */
export const referencesOf = (fields: Fields | undefined): References =>
  JSON.parse(fields?.['references'] ?? '[]') as References

/** A reference stays in the context of its schema, unless it names another. */
const targetOf = (from: string, { subject }: References[number]): string =>
  qualified(contextOf(from), subject)

const latestOf = (call: Call, subject: string): Promise<Version | null> =>
  call<Version>(`GET ${pathOf('subjects', subject)}/versions/latest?departures=true`).catch(orNull)

/**
 * After a soft deletion the versions count on. After a permanent one the ids do, unless another
 * subject has kept the schema. Its departures from this subject then count on.
 */
async function idOf(call: Call, subject: string, latest: Version): Promise<string> {
  const list = `GET ${pathOf('subjects', subject)}/versions`
  const { version, id, departures } =
    latest.version === 1
      ? latest
      : await call<Version>(`${list}/${(await call<number[]>(list))[0]}?departures=true`)
  return [version, id, departures ?? []].flat().join(' ')
}

/** A reference without a version means the latest. */
async function bodyOf(call: Call, subject: string, fields: Fields): Promise<object> {
  const references = []
  for (const one of referencesOf(fields)) {
    const version = one.version ?? (await latestOf(call, targetOf(subject, one)))?.version ?? -1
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
    return [...referencesOf(subjects.get(name)).flatMap((one) => visit(targetOf(name, one))), name]
  }
  return [...subjects.keys()].flatMap(visit)
}

/**
 * Returns a subject's level. The registry resets a level only together with the subject's other
 * settings. If it has any, the `inherited` level therefore stands for none.
 */
async function levelsOf(call: Call, subject: string): Promise<Partial<Fields>> {
  const config = await call<Fields>(`GET ${pathOf('config', subject)}`).catch(orNull)
  const { compatibilityLevel: level, ...others } = config ?? {}
  if (Object.keys(others).length === 0) return { level }
  const path = pathOf('config', contextOf(subject) || undefined)
  const outer = await call<Fields>(`GET ${path}?defaultToGlobal=true`)
  const hasOwn = Object.entries(others).some(([name, value]) => value !== outer[name])
  return { level, inherited: hasOwn ? outer['compatibilityLevel'] : undefined }
}

const lookUp = (call: Call, subject: string, fields: Fields): Promise<Version | null> =>
  bodyOf(call, subject, fields)
    .then((body) => call<Version>(`POST ${pathOf('subjects', subject)}`, body))
    .catch(unlessRefused)

const fieldsOf = ({ schemaType = 'AVRO', schema, references = [] }: Version): Fields => ({
  type: schemaType.toLowerCase(),
  schema,
  ...(references.length > 0 && { references: JSON.stringify(references) }),
})

/** Drops the number from each reference to a latest version. Another cluster counts anew. */
async function portable(call: Call, subject: string, schema: Version): Promise<Version> {
  const references = []
  for (const { version, ...one } of schema.references ?? []) {
    const isLatest = version === (await latestOf(call, targetOf(subject, one)))?.version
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
      const all = wanted === null ? await call<string[]>('GET /subjects') : [...wanted.keys()]
      // An older claim may spell a declared subject with its default context.
      const names = all.filter((name) => name === qualified('', name))
      if (!(await isSameCluster(cluster.client, call, names[0]))) await cluster.onDoubt?.(UNPROVEN)
      const subjects = new Map(names.map((name) => [name, wanted?.get(name)?.fields]))
      const changing = new Set<string>()
      const states: State[] = []
      for (const name of referencedFirst(subjects)) {
        const { compatibility: stated, ...own } = subjects.get(name) ?? {}
        const follows = referencesOf(own).some(
          (one) => !one.version && changing.has(targetOf(name, one)),
        )
        const known = 'schema' in own && !follows ? await lookUp(call, name, own) : null
        if ('schema' in own && !known) changing.add(name)
        const latest = await latestOf(call, name)
        if (latest === null) continue
        const { level, inherited } = await levelsOf(call, name)
        const compatibility = stated === undefined && level === inherited ? undefined : level
        const fields = {
          ...(known
            ? own
            : fieldsOf(wanted === null ? await portable(call, name, latest) : latest)),
          ...(compatibility && { compatibility }),
        }
        const warning =
          known && known.version < latest.version
            ? `this is version ${known.version}, and the latest is ${latest.version}; ` +
              'to return to it, delete the later versions'
            : undefined
        const extras = (['metadata', 'ruleSet'] as const).filter((part) => latest[part])
        const id = await idOf(call, name, latest)
        states.push({ type: 'schema', name, id, fields, extras, warning })
      }
      return states
    }),

  async check(run, changes) {
    const due = changes.filter(addsVersion)
    const changing = new Set(due.map(({ name }) => name))
    await sendEach(run, due, async (call, change) => {
      const fields = change.item?.fields ?? {}
      // The registry can judge a schema only once its references exist.
      if (referencesOf(fields).some((one) => changing.has(targetOf(change.name, one)))) return
      const request = `POST ${pathOf('compatibility/subjects', change.name)}/versions?verbose=true`
      const body = await bodyOf(call, change.name, fields)
      const { messages } = await call<{ messages: string[] }>(request, body)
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
      const compatibility = level && (level.to ?? (await levelsOf(call, change.name))['inherited'])
      if (compatibility !== undefined) await call(`PUT ${config}`, { compatibility })
      else if (level !== undefined) await call(`DELETE ${config}`)
      if (addsVersion(change))
        await call(`POST ${subject}/versions`, await bodyOf(call, change.name, change.item.fields))
    })
  },
}
