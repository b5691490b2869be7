// The GET routes of the registry. Lists are complete here. The broker that the client asked removes
// what the client may not see, and then cuts out the page.
import { SCHEMA_TYPES, type RegistryRequest } from '../../ports/gateway/schemas.ts'
import { byText, shown } from '../json-text.ts'
import { isDescriptor } from '../protobuf/types.ts'
import type { Editor } from './changes.ts'
import { refuse } from './errors.ts'
import { configOf, flag, modeOf, versionOf, versionsOf } from './request.ts'
import type { State, Stored, Version } from './state.ts'

type Analyst = Pick<Editor, 'analyse'>

/** Returns the JSON of the response, or its promise. Throws RegistryError or SchemaError. */
export type Read = (state: State, request: RegistryRequest, analyst: Analyst) => unknown

async function textOf(
  state: State,
  { content }: Stored,
  { query }: RegistryRequest,
  analyst: Analyst,
): Promise<string> {
  const isWanted = query['format']?.[0] === 'serialized' && content.schemaType === 'PROTOBUF'
  if (!isWanted || isDescriptor(content.schema)) return content.schema
  return (await analyst.analyse({ kind: 'descriptor', source: state.sourceOf(content) })).join()
}

/** Returns a schema as the API shows it. */
async function schemaJson(...call: Parameters<typeof textOf>): Promise<object> {
  const [, stored] = call
  const { references, ...content } = stored.content
  const schema = await textOf(...call)
  return { guid: stored.guid, ...content, ...(references.length > 0 && { references }), schema }
}

/** Returns a version as the API shows it. */
export async function versionJson(
  state: State,
  { subject, version, stored, isDeleted }: Version,
  request: RegistryRequest,
  analyst: Analyst,
): Promise<object> {
  const schema = await schemaJson(state, stored, request, analyst)
  return { subject, version, id: stored.id, ...schema, ...(isDeleted && { deleted: true }) }
}

/** Returns the schemas that the request names. After an import, a GUID can have several ids. */
function storedAt(state: State, { route, item }: RegistryRequest): Stored[] {
  if (route.includes('{guid}')) return [...state.allNamed(item.toLowerCase())]
  const stored = state.ids.get(Number(item))
  return stored === undefined ? [] : [stored]
}

/** Returns the versions of the schemas that the request names by id or GUID. */
export const versionsAt = (state: State, request: RegistryRequest): Version[] =>
  storedAt(state, request).flatMap(({ versions }) => [...versions])

const storedOf = (state: State, request: RegistryRequest): Stored =>
  storedAt(state, request)[0] ??
  refuse('NO_SCHEMA', `Schema ${shown(request.item).slice(1, -1)} not found`)

/** Applies the parameters `deleted` and `deletedOnly`. */
function selected(versions: Iterable<Version>, request: RegistryRequest): Version[] {
  const [isOnly, isAlso] = [flag(request, 'deletedOnly'), flag(request, 'deleted')]
  return [...versions]
    .filter(({ isDeleted }) => (isOnly ? isDeleted : isAlso || !isDeleted))
    .sort((a, b) => byText(a.subject, b.subject) || a.version - b.version)
}

function subjects(state: State, { query }: RegistryRequest): string[] {
  const prefix = (query['subjectPrefix']?.[0] ?? '').replace(/^:[.*]:/, '')
  const part = query['subjectContains']?.[0]?.toLowerCase() ?? ''
  return [...state.subjects.keys()]
    .filter((subject) => subject.startsWith(prefix) && subject.toLowerCase().includes(part))
    .sort()
}

const place = ({ subject, version }: Version): object => ({ subject, version })

const setting =
  (kind: 'configs' | 'modes'): Read =>
  (state, request) => {
    const { subject } = request
    if (subject !== '' && !state[kind].has(subject) && !flag(request, 'defaultToGlobal')) {
      const [code, what] =
        kind === 'modes'
          ? (['NO_MODE', 'mode'] as const)
          : (['NO_CONFIG', 'compatibility'] as const)
      refuse(code, `Subject '${subject}' does not have subject-level ${what} configured`)
    }
    return kind === 'modes' ? { mode: modeOf(state, subject) } : configOf(state, subject)
  }

const versionAt = (state: State, request: RegistryRequest): Version =>
  versionOf(state, request, flag(request, 'deleted'))

/** Returns what the Schemas port needs. */
function resolved(state: State, { id, guid, content }: Stored): object {
  return { id, guid, ...state.sourceOf(content) }
}

const ownersOf: Read = (state, request) =>
  versionsAt(state, request).map(({ subject, isDeleted }) => ({ subject, isDeleted }))

/** The reads by route. Those that start with SOURCE serve the Schemas port. */
export const READS: Readonly<Record<string, Read>> = {
  'GET /subjects': (state, request) =>
    subjects(state, request).filter((subject) => {
      const isLive = state.versions(subject).length > 0
      return flag(request, 'deletedOnly') ? !isLive : isLive || flag(request, 'deleted')
    }),
  'GET /subjects/{subject}/versions': (state, request) => {
    const includesDeleted = flag(request, 'deleted') || flag(request, 'deletedOnly')
    const versions = versionsOf(state, request.subject, includesDeleted)
    return selected(versions, request).map(({ version }) => version)
  },
  'GET /subjects/{subject}/versions/{version}': (state, request, analyst) =>
    versionJson(state, versionAt(state, request), request, analyst),
  'GET /subjects/{subject}/versions/{version}/schema': (state, request, analyst) =>
    textOf(state, versionAt(state, request).stored, request, analyst),
  'GET /subjects/{subject}/versions/{version}/referencedby': (state, request) =>
    [...state.referrers(versionOf(state, request, true))]
      .filter(({ versions }) => selected(versions, request).length > 0)
      .map(({ id }) => id)
      .sort((a, b) => a - b),
  'GET /subjects/{subject}/metadata': (state, request, analyst) => {
    const { key: keys = [], value: values = [] } = request.query
    const found = versionsOf(state, request.subject, flag(request, 'deleted')).findLast(
      ({ stored }) =>
        keys.every((key, at) => stored.content.metadata?.properties?.[key] === (values[at] ?? '')),
    )
    return versionJson(state, found ?? refuse('NO_SCHEMA', 'Schema not found'), request, analyst)
  },
  'GET /schemas': (state, request) =>
    subjects(state, request).flatMap((subject) => {
      const versions = selected(state.versions(subject, true), request)
      return versions.slice(flag(request, 'latestOnly') ? -1 : 0).map(place)
    }),
  'GET /schemas/types': () => SCHEMA_TYPES,
  'GET /schemas/ids/{id}': async (state, request, analyst) => ({
    ...(await schemaJson(state, storedOf(state, request), request, analyst)),
    ...(flag(request, 'fetchMaxId') && { maxId: state.lastId }),
  }),
  'GET /schemas/ids/{id}/schema': (state, request, analyst) =>
    textOf(state, storedOf(state, request), request, analyst),
  'GET /schemas/ids/{id}/subjects': (state, request) => [
    ...new Set(selected(storedOf(state, request).versions, request).map(({ subject }) => subject)),
  ],
  'GET /schemas/ids/{id}/versions': (state, request) =>
    selected(storedOf(state, request).versions, request).map(place),
  'GET /schemas/guids/{guid}': (state, request, analyst) =>
    schemaJson(state, storedOf(state, request), request, analyst),
  'GET /schemas/guids/{guid}/ids': (state, request) =>
    [storedOf(state, request), ...storedAt(state, request).slice(1)].map(({ id }) => ({
      context: '.',
      id,
    })),
  'GET /contexts': () => ['.'],
  'GET /config': setting('configs'),
  'GET /config/{subject}': setting('configs'),
  'GET /mode': setting('modes'),
  'GET /mode/{subject}': setting('modes'),
  'SOURCE {id}': (state, request) => resolved(state, storedOf(state, request)),
  'SOURCE {guid}': (state, request) => resolved(state, storedOf(state, request)),
  'SOURCE {id}/owners': ownersOf,
  'SOURCE {guid}/owners': ownersOf,
  'SOURCE {subject}': (state, request) => {
    const { subject, version, stored } = versionOf(state, request, false)
    return { subject, version, ...resolved(state, stored) }
  },
}
