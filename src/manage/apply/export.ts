// Describes the state of a cluster as resources. It is the reverse of items.ts, and does no I/O.
import { createHash } from 'node:crypto'
import { REGISTRY_SETTING, SCHEMAS_TOPIC } from '../../cluster/topic-name.ts'
import { listItems } from '../../config/setting.ts'
import { Operation, PatternType, Permission, ResourceType } from '../../security/acl/acl.ts'
import { nameOf } from '../../security/acl/names.ts'
import { linkOptions } from './drivers/links.ts'
import { pushOptions } from './drivers/pushes.ts'
import { aclOf, memberOf } from './drivers/rights.ts'
import { referencesOf } from './drivers/schemas.ts'
import { isReservedTopic, QUOTA_FIELDS, TABLE_FIELDS, TABLE_MARKS } from './items.ts'
import { API_VERSION, type Kind } from './kinds.ts'
import type { Fields, State, Type } from './model.ts'

const KUBERNETES_NAME = /^(?=.{1,253}$)[a-z\d]+((-+|\.)[a-z\d]+)*$/

/** A name that Kubernetes would refuse moves to `nameField` of the spec. */
function document(kind: Kind, name: string, nameField: string | null, spec: object): object {
  const head = { apiVersion: API_VERSION, kind }
  if (KUBERNETES_NAME.test(name)) return { ...head, metadata: { name }, spec }
  const words =
    name
      .slice(0, 50)
      .toLowerCase()
      .match(/[a-z\d]+/g) ?? []
  const hash = createHash('sha256').update(name).digest('hex').slice(0, 8)
  const metadata = { name: [...words, hash].join('-') }
  return { ...head, metadata, spec: { ...(nameField !== null && { [nameField]: name }), ...spec } }
}

function scalarOf(text: string): string | number | boolean {
  if (text === 'true' || text === 'false') return text === 'true'
  return Number.isSafeInteger(Number(text)) && String(Number(text)) === text ? Number(text) : text
}

const configOf = (entries: readonly (readonly [string, string])[]): object =>
  entries.length === 0
    ? {}
    : { config: Object.fromEntries(entries.map(([name, text]) => [name, scalarOf(text)])) }

function topicDocument({ name, fields: { partitions, replicas, ...rest } }: State): object {
  const spec: Record<string, unknown> = {
    partitions: Number(partitions),
    replicas: Number(replicas),
  }
  // The id of a rebuild would start one in another cluster, and cancel a later one here.
  const config = new Map(
    Object.entries(rest).filter(([key]) => !key.startsWith('iceberg.rebuild.')),
  )
  if (config.get('table.enable') !== 'true')
    return document('Topic', name, 'topicName', { ...spec, ...configOf([...config]) })
  for (const [field, setting] of Object.entries(TABLE_FIELDS)) {
    const text = config.get(setting)
    if (text === undefined) continue
    const pairs = listItems(text).map((index) => index.split(/:(.*)/s, 2))
    spec[field] = field === 'indexes' ? Object.fromEntries(pairs) : scalarOf(text)
  }
  for (const one of [...Object.keys(TABLE_MARKS), ...Object.values(TABLE_FIELDS)])
    config.delete(one)
  return document('Table', name, 'tableName', { ...spec, ...configOf([...config]) })
}

function rulesOf(states: readonly State[]): object[] {
  const rules = new Map<string, { operations: string[] }>()
  for (const acl of states.map(({ name }) => aclOf(name))) {
    const key = JSON.stringify({ ...acl, operation: null })
    const rule = rules.get(key) ?? {
      ...(acl.permission === Permission.DENY && { type: 'deny' }),
      resource: {
        type: nameOf(ResourceType, acl.resourceType).replace(/^./, (one) => one.toLowerCase()),
        ...(acl.resourceType !== ResourceType.CLUSTER && { name: acl.resourceName }),
        ...(acl.patternType === PatternType.PREFIXED && { patternType: 'prefix' }),
      },
      operations: [] as string[],
      ...(acl.host !== '*' && { host: acl.host }),
    }
    rule.operations.push(nameOf(Operation, acl.operation))
    rules.set(key, rule)
  }
  return [...rules.values()]
}

function quotaDocument({ name, fields }: State): object {
  const spec = JSON.parse(name) as Record<string, string | number>
  for (const [field, key] of Object.entries(QUOTA_FIELDS))
    if (key in fields) spec[field] = Number(fields[key])
  return document('Quota', name, null, spec)
}

const schemaSpec = ({ references, ...rest }: Fields): object => ({
  ...rest,
  ...(references !== undefined && { references: JSON.parse(references) as unknown }),
})

/** Leaves out what links copy. In another cluster, a topic of that name would stop the link. */
export function withoutMirrors(states: readonly State[], acls: readonly string[]): State[] {
  const mirrors = new Set(states.flatMap((one) => one.mirrors ?? []))
  const copied = new Set(acls)
  return states.filter(({ type, name }) => {
    if (type === 'acl') return !copied.has(name)
    return type === 'schema' ? !mirrors.has(SCHEMAS_TOPIC) : type !== 'topic' || !mirrors.has(name)
  })
}

/** Returns the lines that tell what the export of an item lacks. */
export function caveatsOf({ type, name, fields, mirrors = [], extras = [] }: State): string[] {
  if (type === 'push') return [`note: push ${name} lacks its secrets, fixed headers and query`]
  if (mirrors.length > 0)
    return [`note: the mirrors of link ${name} are left out; --only topic prints their settings`]
  return referencesOf(fields)
    .filter(({ version }) => version !== undefined)
    .map(
      ({ subject, version }) =>
        `warning: schema ${name} refers to version ${version} of ${subject}, and the export has ` +
        'only the latest; in another cluster, register the older versions first',
    )
    .concat(extras.length > 0 ? `warning: ${type} ${name} lacks its ${extras.join(' and ')}` : [])
}

/**
 * Returns the documents in a stable order. Users, links and pushes come without their secrets. A
 * principal with one of the links' `copies` gets no complete list.
 */
export function documentsOf(
  states: readonly State[],
  types: readonly Type[],
  copies: readonly string[] = [],
): object[] {
  const linked = new Set(copies.map((name) => aclOf(name).principal))
  const all = (type: Type): State[] =>
    states.filter((one) => one.type === type).sort((a, b) => (a.name < b.name ? -1 : 1))
  const listsOf = (type: Type): Map<string, State[]> => Map.groupBy(all(type), (x) => x.list ?? '')
  const rules = listsOf('acl')
  const takeRules = (principal: string): object => {
    const acls = rulesOf(rules.get(principal) ?? [])
    return !linked.has(principal) && rules.delete(principal) ? { acls } : {}
  }
  // A user with `acls` loses the roles that no file gives it.
  const userSpec = (name: string): object =>
    types.includes('member') ? takeRules(`User:${name}`) : {}
  return [
    ...all('topic')
      .filter(({ name, fields }) => !isReservedTopic(name) && fields[REGISTRY_SETTING] !== 'true')
      .map(topicDocument),
    ...all('schema').map((one) => document('Schema', one.name, 'subject', schemaSpec(one.fields))),
    ...all('group').map(({ name, fields }) =>
      document('Group', name, 'groupName', configOf(Object.entries(fields))),
    ),
    ...all('user').map(({ name }) => document('User', name, 'userName', userSpec(name))),
    ...[...listsOf('member')].map(([role, list]) => {
      const members = list.map(({ name }) => memberOf(name)[1])
      return document('Role', role, 'roleName', { members, ...takeRules(`Role:${role}`) })
    }),
    ...[...rules].map(([name, list]) =>
      document('Acl', name, 'principal', { acls: rulesOf(list) }),
    ),
    ...all('quota').map(quotaDocument),
    ...all('link').map(({ name, fields }) =>
      document('Link', name, 'linkName', linkOptions(fields)),
    ),
    ...all('push').map(({ name, fields: { topic, to, ...fields } }) =>
      document('Push', name, 'pushName', { topic, to, ...pushOptions(fields) }),
    ),
  ]
}
