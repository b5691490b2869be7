// The GET routes of the registry. Lists are complete here. The broker that the client asked removes
// what the client may not see, and then cuts out the page.
import { SCHEMA_TYPES, type RegistryRequest } from '../../ports/gateway/schemas.ts'
import { byText, shown } from '../json-text.ts'
import { isDescriptor, parseProtobuf, toDescriptor } from '../protobuf/parse.ts'
import { refuse } from './errors.ts'
import { configOf, flag, modeOf, versionOf, versionsOf } from './request.ts'
import type { State, Stored, Version } from './state.ts'

/** Returns the JSON of the response. Throws RegistryError or SchemaError. */
export type Read = (state: State, request: RegistryRequest) => unknown

function textOf(state: State, { content }: Stored, { query }: RegistryRequest): string {
  const isWanted = query['format']?.[0] === 'serialized' && content.schemaType === 'PROTOBUF'
  if (!isWanted || isDescriptor(content.schema)) return content.schema
  return toDescriptor(parseProtobuf(state.sourceOf(content)))
}

/** Returns a schema as the API shows it. */
export function schemaJson(state: State, stored: Stored, request: RegistryRequest): object {
  const { references, ...content } = stored.content
  const schema = textOf(state, stored, request)
  return { guid: stored.guid, ...content, ...(references.length > 0 && { references }), schema }
}

/** Returns a version as the API shows it. */
export function versionJson(state: State, at: Version, request: RegistryRequest): object {
  const { subject, version, stored, isDeleted } = at
  const schema = schemaJson(state, stored, request)
  return { subject, version, id: stored.id, ...schema, ...(isDeleted && { deleted: true }) }
}

/** Returns the schema that the request names by id or GUID, if it exists. */
export function storedAt(state: State, { route, item }: RegistryRequest): Stored | undefined {
  return route.includes('{guid}') ? state.named(item.toLowerCase()) : state.ids.get(Number(item))
}

const storedOf = (state: State, request: RegistryRequest): Stored =>
  storedAt(state, request) ??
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
  return [...state.subjects.keys()].filter((subject) => subject.startsWith(prefix)).sort()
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
  'GET /subjects/{subject}/versions/{version}': (state, request) =>
    versionJson(state, versionAt(state, request), request),
  'GET /subjects/{subject}/versions/{version}/schema': (state, request) =>
    textOf(state, versionAt(state, request).stored, request),
  'GET /subjects/{subject}/versions/{version}/referencedby': (state, request) =>
    [...state.referrers(versionOf(state, request, true))]
      .filter(({ versions }) => selected(versions, request).length > 0)
      .map(({ id }) => id)
      .sort((a, b) => a - b),
  'GET /subjects/{subject}/metadata': (state, request) => {
    const { key: keys = [], value: values = [] } = request.query
    const found = versionsOf(state, request.subject, flag(request, 'deleted')).findLast(
      ({ stored }) =>
        keys.every((key, at) => stored.content.metadata?.properties?.[key] === (values[at] ?? '')),
    )
    return versionJson(state, found ?? refuse('NO_SCHEMA', 'Schema not found'), request)
  },
  'GET /schemas': (state, request) =>
    subjects(state, request).flatMap((subject) => {
      const versions = selected(state.versions(subject, true), request)
      return versions.slice(flag(request, 'latestOnly') ? -1 : 0).map(place)
    }),
  'GET /schemas/types': () => SCHEMA_TYPES,
  'GET /schemas/ids/{id}': (state, request) => ({
    ...schemaJson(state, storedOf(state, request), request),
    ...(flag(request, 'fetchMaxId') && { maxId: state.lastId }),
  }),
  'GET /schemas/ids/{id}/schema': (state, request) =>
    textOf(state, storedOf(state, request), request),
  'GET /schemas/ids/{id}/subjects': (state, request) => [
    ...new Set(selected(storedOf(state, request).versions, request).map(({ subject }) => subject)),
  ],
  'GET /schemas/ids/{id}/versions': (state, request) =>
    selected(storedOf(state, request).versions, request).map(place),
  'GET /schemas/guids/{guid}': (state, request) =>
    schemaJson(state, storedOf(state, request), request),
  'GET /schemas/guids/{guid}/ids': (state, request) => [
    { context: '.', id: storedOf(state, request).id },
  ],
  'GET /contexts': () => ['.'],
  'GET /config': setting('configs'),
  'GET /config/{subject}': setting('configs'),
  'GET /mode': setting('modes'),
  'GET /mode/{subject}': setting('modes'),
  'SOURCE {id}': (state, request) => resolved(state, storedOf(state, request)),
  'SOURCE {guid}': (state, request) => resolved(state, storedOf(state, request)),
  'SOURCE {subject}': (state, request) => {
    const { subject, version, stored } = versionOf(state, request, false)
    return { subject, version, ...resolved(state, stored) }
  },
}
