// The GET routes of the registry. Lists are complete here. The broker that the client asked removes
// what the client may not see, and then selects the page.
import {
  GLOBAL_CONTEXT,
  contextName,
  contextOf,
  prefixOf,
  qualified,
} from '../../ports/contexts.ts'
import { NO_SOURCE, SCHEMA_TYPES, type RegistryRequest } from '../../ports/schemas.ts'
import { byText, isObject, shown } from '../json-text.ts'
import { isDescriptor } from '../protobuf/types.ts'
import type { Editor } from './changes.ts'
import { refuse } from './errors.ts'
import { descentOf, lineageOf } from './lineage.ts'
import { VERSION_PROPERTY } from './records.ts'
import { configOf, flag, modeOf, versionOf, versionsOf } from './request.ts'
import { driftOf, resolveId, type Resolved } from './resolve.ts'
import type { State, Stored, Version } from './state.ts'

/** The parameter with which the default context wins no tie. See resolve.ts. */
export const STRICT = 'refusesTies'

type Analyst = Pick<Editor, 'analyse'>

/** Returns the JSON of the response, or its promise. Throws RegistryError or SchemaError. */
export type Read = (state: State, request: RegistryRequest, analyst: Analyst) => unknown

async function textOf(
  state: State,
  { content, context }: Stored,
  { query }: RegistryRequest,
  analyst: Analyst,
): Promise<string> {
  const format = query['format']?.[0]
  const isChanged =
    content.schemaType === 'AVRO'
      ? format === 'resolved' && content.references.length > 0
      : format === 'ignore_extensions' && /^\s*(extend|extensions) /m.test(content.schema)
  if (isChanged) refuse('NOT_PERMITTED', `The format ${format} is not supported for this schema.`)
  const isWanted = format === 'serialized' && content.schemaType === 'PROTOBUF'
  if (!isWanted || isDescriptor(content.schema)) return content.schema
  const source = state.sourceOf(content, context)
  return (await analyst.analyse({ kind: 'descriptor', source })).join()
}

/** Returns a schema as the API shows it. */
async function schemaJson(...call: Parameters<typeof textOf>): Promise<object> {
  const [, stored, { query }] = call
  const { references: given, ...content } = stored.content
  const references =
    query['referenceFormat']?.[0] === 'qualified'
      ? given.map((to) => ({ ...to, subject: qualified(stored.context, to.subject) }))
      : given
  const schema = await textOf(...call)
  return { guid: stored.guid, ...content, ...(references.length > 0 && { references }), schema }
}

const lineageAt = (state: State, request: RegistryRequest): object =>
  request.item === 'latest' && flag(request, 'deleted')
    ? { lineage: lineageOf(state, request.subject) }
    : {}

/** Returns a version as the API shows it. */
export async function versionJson(
  state: State,
  { subject, version, stored, isDeleted }: Version,
  request: RegistryRequest,
  analyst: Analyst,
): Promise<object> {
  const schema = await schemaJson(state, stored, request, analyst)
  return {
    subject,
    version,
    id: stored.id,
    ...schema,
    ...(isDeleted && { deleted: true }),
    ...('topic' in request.query && lineageAt(state, request)),
    ...(flag(request, 'departures') && {
      departures: state.departures.get(subject)?.get(stored.id)?.count,
    }),
  }
}

/** Returns the context that the parameter `subject` names, or null. */
function namedContext({ query }: RegistryRequest): string | null {
  const named = /^:\.[^:]*/.exec(query['subject']?.[0] ?? '')?.[0]
  return named === undefined ? null : contextOf(prefixOf(named))
}

function resolvedAt(state: State, request: RegistryRequest): Resolved {
  const { route, item, query } = request
  if (!route.includes('{id}')) return {}
  const subjects = query['subject'] ?? []
  const reader = { context: namedContext(request), subjects, prefersDefault: !(STRICT in query) }
  return resolveId(state, reader, /^\d+$/.test(item) ? Number(item) : 0)
}

/** Returns the schemas that the request names. A GUID can have several ids. */
function storedAt(state: State, request: RegistryRequest): Stored[] {
  if (request.route.includes('{guid}'))
    return state.byGuid(namedContext(request) ?? '', request.item.toLowerCase())
  return [resolvedAt(state, request).stored ?? []].flat()
}

/** Adds the doubt of a topic's reader to a schema. A tie has a reason in place of a text. */
const forTopic =
  (read: Read): Read =>
  async (state, request, analyst) => {
    if (!('topic' in request.query)) return read(state, request, analyst)
    const { refusal, isContested, isUnclaimed } = resolvedAt(state, request)
    if (refusal !== undefined) return { ...NO_SOURCE, schema: '', refusal }
    const found = (await read(state, request, analyst)) as object
    return {
      ...found,
      ...descentOf(state, request.query['subject'] ?? [], storedAt(state, request)),
      ...(isContested && { isContested }),
      ...(isUnclaimed && { isUnclaimed }),
    }
  }

/** Returns a schema with its subject, by whose context clients resolve its references. */
const placedJson: Read = async (state, request, analyst) => {
  const stored = storedOf(state, request)
  const { context, versions } = stored
  const wanted = qualified(context, request.query['subject']?.[0] ?? '')
  const at = [...versions].findLast(({ subject }) => subject === wanted)
  return {
    ...(at ? place(at) : context !== '' && { subject: context }),
    ...(await schemaJson(state, stored, request, analyst)),
    ...(flag(request, 'fetchMaxId') && { maxId: state.lastId(context) }),
  }
}

/** Returns the versions of the schemas that the request names by id or GUID. */
export const versionsAt = (state: State, request: RegistryRequest): Version[] =>
  storedAt(state, request).flatMap(({ versions }) => [...versions])

const storedOf = (state: State, request: RegistryRequest): Stored =>
  storedAt(state, request)[0] ??
  refuse(
    'NO_SCHEMA',
    [
      `Schema ${shown(request.item).slice(1, -1)} not found`,
      resolvedAt(state, request).refusal ?? [],
    ]
      .flat()
      .join(': '),
  )

/** Applies the parameters `deleted` and `deletedOnly`. */
function selected(versions: Iterable<Version>, request: RegistryRequest): Version[] {
  const [isOnly, isAlso] = [flag(request, 'deletedOnly'), flag(request, 'deleted')]
  return [...versions]
    .filter(({ isDeleted }) => (isOnly ? isDeleted : isAlso || !isDeleted))
    .sort((a, b) => byText(a.subject, b.subject) || a.version - b.version)
}

/** Applies `subjectPrefix`, in which `:*:` stands for all contexts, and `subjectContains`. */
function subjects(state: State, { query }: RegistryRequest, fallback: string): string[] {
  const given = query['subjectPrefix']?.[0] ?? fallback
  const prefix = qualified('', given.replace(/^:\.[^:]*$/, '$&:'))
  const fits = (subject: string): boolean =>
    prefix.startsWith(':*:')
      ? subject.startsWith(prefix.slice(3), contextOf(subject).length)
      : subject.startsWith(prefix) && contextOf(subject) === contextOf(prefix)
  const part = query['subjectContains']?.[0]?.toLowerCase() ?? ''
  return [...state.subjects.keys()]
    .filter((subject) => fits(subject) && subject.toLowerCase().includes(part))
    .sort()
}

function hasRule({ stored }: Version, type: string | undefined): boolean {
  const rules: unknown[] = Object.values(stored.content.ruleSet ?? {}).flat()
  return !type || rules.some((rule) => isObject(rule) && rule['type'] === type)
}

const place = ({ subject, version }: Version): object => ({ subject, version })

const setting =
  (kind: 'configs' | 'modes'): Read =>
  (state, request) => {
    const { subject } = request
    const isTop = subject === '' || subject === GLOBAL_CONTEXT
    if (!isTop && !state[kind].has(subject) && !flag(request, 'defaultToGlobal')) {
      const [code, what] =
        kind === 'modes'
          ? (['NO_MODE', 'mode'] as const)
          : (['NO_CONFIG', 'compatibility'] as const)
      refuse(code, `Subject '${subject}' does not have subject-level ${what} configured`)
    }
    return kind === 'modes' ? { mode: modeOf(state, subject) } : configOf(state, subject)
  }

/** The latest version is a deleted one only if the subject has no other. */
function versionAt(state: State, request: RegistryRequest): Version {
  const isLive = !/^\d/.test(request.item) && state.versions(request.subject).length > 0
  return versionOf(state, request, flag(request, 'deleted') && !isLive)
}

/** Returns what the Schemas port needs. */
function resolved(state: State, { context, id, guid, content }: Stored): object {
  return { id, guid, ...state.sourceOf(content, context) }
}

const ownersOf: Read = (state, request) =>
  versionsAt(state, request).map(({ subject, isDeleted }) => ({ subject, isDeleted }))

/** The reads by route. Those that start with SOURCE serve the Schemas port. */
export const READS: Readonly<Record<string, Read>> = {
  'GET /subjects': (state, request) =>
    subjects(state, request, ':*:').filter((subject) => {
      const isLive = state.versions(subject).length > 0
      return flag(request, 'deletedOnly') ? !isLive : isLive || flag(request, 'deleted')
    }),
  'GET /subjects/{subject}/versions': (state, request) => {
    const isSigned = flag(request, 'deletedAsNegative')
    const includesDeleted = isSigned || flag(request, 'deleted') || flag(request, 'deletedOnly')
    const versions = versionsOf(state, request.subject, includesDeleted)
    if (isSigned) return versions.map(({ version, isDeleted }) => (isDeleted ? -version : version))
    return selected(versions, request).map(({ version }) => version)
  },
  'GET /subjects/{subject}/versions/{version}': (state, request, analyst) =>
    versionJson(state, versionAt(state, request), request, analyst),
  'GET /subjects/{subject}/versions/{version}/schema': (state, request, analyst) =>
    textOf(state, versionAt(state, request).stored, request, analyst),
  'GET /subjects/{subject}/versions/{version}/referencedby': (state, request) =>
    [...state.referrers(versionOf(state, request, true))]
      // An id of another context would name another schema here.
      .filter(({ context }) => context === contextOf(request.subject))
      .filter(({ versions }) => selected(versions, request).length > 0)
      .map(({ id }) => id)
      .sort((a, b) => a - b),
  'GET /subjects/{subject}/metadata': (state, request, analyst) => {
    const { key: keys = [], value: values = [] } = request.query
    const all = versionsOf(state, request.subject, flag(request, 'deleted')).filter(({ stored }) =>
      keys.every((key, at) => stored.content.metadata?.properties?.[key] === (values[at] ?? '')),
    )
    // In earlier releases a version inherited this property from the one before it.
    const pinned = values[keys.indexOf(VERSION_PROPERTY)]
    const found = all.find(({ version }) => String(version) === pinned) ?? all.at(-1)
    return versionJson(state, found ?? refuse('NO_SCHEMA', 'Schema not found'), request, analyst)
  },
  'GET /schemas': (state, request) =>
    subjects(state, request, '').flatMap((subject) => {
      const versions = selected(state.versions(subject, true), request)
      return versions
        .slice(flag(request, 'latestOnly') ? -1 : 0)
        .filter((at) => hasRule(at, request.query['ruleType']?.[0]))
        .map(place)
    }),
  'GET /schemas/types': () => SCHEMA_TYPES,
  'GET /schemas/ids/{id}': forTopic(placedJson),
  'GET /schemas/ids/{id}/schema': (state, request, analyst) =>
    textOf(state, storedOf(state, request), request, analyst),
  'GET /schemas/ids/{id}/subjects': (state, request) => [
    ...new Set(selected(storedOf(state, request).versions, request).map(({ subject }) => subject)),
  ],
  'GET /schemas/ids/{id}/versions': (state, request) =>
    selected(storedOf(state, request).versions, request).map(place),
  'GET /schemas/guids/{guid}': forTopic(placedJson),
  'GET /schemas/guids/{guid}/ids': (state, request) =>
    [storedOf(state, request), ...storedAt(state, request).slice(1)].map(({ context, id }) => ({
      context: contextName(context),
      id,
    })),
  'GET /contexts': (state, { query }) =>
    [...state.contexts]
      .filter(([context, { schemas }]) => context === '' || schemas.size > 0)
      .map(([context]) => contextName(context))
      .filter((name) => name.startsWith(query['contextPrefix']?.[0] ?? ''))
      .sort(),
  'GET /config': setting('configs'),
  'GET /config/{subject}': setting('configs'),
  'SOURCE {topic}/drift': (state, { item, query: { from, to } }) => ({
    fault: driftOf(state, item, { from: from?.[0] ?? null, to: to?.[0] ?? null }),
  }),
  'GET /mode': setting('modes'),
  'GET /mode/{subject}': setting('modes'),
  'SOURCE {id}': forTopic((state, request) => resolved(state, storedOf(state, request))),
  'SOURCE {guid}': forTopic((state, request) => resolved(state, storedOf(state, request))),
  'SOURCE {id}/owners': ownersOf,
  'SOURCE {guid}/owners': ownersOf,
  'SOURCE {subject}': (state, request) => {
    const { stored, ...at } = versionAt(state, request)
    return { ...at, ...resolved(state, stored), ...lineageAt(state, request) }
  },
}
