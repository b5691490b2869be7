// Translates resources into items, and finds the mistakes that need no cluster. Strimzi's kinds
// and Stratalog's share this code.
import { UsageError } from '../../base/errors.ts'
import { collisionKey, isInternalTopic, validateTopicName } from '../../cluster/topic-name.ts'
import { GROUP_SETTINGS } from '../../config/resources/group-settings.ts'
import { canonical, LONG_MAX, settingFault, type Setting } from '../../config/setting.ts'
import { TOPIC_SETTINGS } from '../../config/topic-settings.ts'
import { aclKey, CLUSTER_NAME, Operation, PatternType, Permission } from '../../security/acl/acl.ts'
import { ResourceType, SUBJECT_PREFIX } from '../../security/acl/acl.ts'
import { canonicalAddress } from '../../security/acl/hosts.ts'
import { codeOf } from '../../security/acl/names.ts'
import { aclFault, roleChangeFault, whyUnmatchable } from '../../security/acl/validation.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import { qualified } from '../../services/schemas/ports/contexts.ts'
import { isConcealed } from './concealed.ts'
import { linkFields } from './drivers/links.ts'
import { REVOKED } from './drivers/logins.ts'
import { pushFields } from './drivers/pushes.ts'
import type { Rule, SecretRef, Spec } from './kinds.ts'
import { keyOf, type Fields, type Item, type Method, type Sources, type Type } from './model.ts'
import {
  namesakes,
  strayMarks,
  suggestion,
  type Fault,
  type Path,
  type Resource,
} from './resource.ts'

/** The name of each quota in Kafka's protocol. */
export const QUOTA_FIELDS = {
  producerByteRate: 'producer_byte_rate',
  consumerByteRate: 'consumer_byte_rate',
  requestPercentage: 'request_percentage',
  connectionCreationRate: 'connection_creation_rate',
} as const

/** The setting behind each field of a table. */
export const TABLE_FIELDS = {
  conflicts: 'table.conflicts',
  ttlMs: 'table.ttl.ms',
  historyMs: 'table.history.ms',
  indexes: 'table.indexes',
} as const

/** The settings that make a topic a table. */
export const TABLE_MARKS: Fields = { 'cleanup.policy': 'compact', 'table.enable': 'true' }

/** These stay unless a file names them. `topic rebuild-iceberg` sets the last two. */
const TOPIC_DEFAULTS = {
  partitions: null,
  replicas: null,
  'storage.mode': null,
  'iceberg.rebuild.id': null,
  'iceberg.rebuild.lossy.id': null,
}

/** The same as those of `table create`. */
const TABLE_DEFAULTS = {
  defaults: { partitions: '6', replicas: null, 'table.conflicts': null },
  presets: { 'ack.after': 'fsync', 'unclean.leader.election.enable': 'false' },
}

/** Files for Kafka 3 may have these. They only concern record formats that no broker here has. */
const OBSOLETE_SETTINGS = ['message.format.version', 'message.downconversion.enable']

const STRIMZI_METHODS = {
  'scram-sha-512': 'password',
  tls: 'certificate',
  'tls-external': 'certificate',
} as const

/** Whether a topic belongs to Stratalog itself. */
export const isReservedTopic = (name: string): boolean =>
  isInternalTopic(name) || name.startsWith('__stratalog_')

/** All that a set of resources asks for. */
export interface Wanted {
  readonly items: Item[]
  /** The lists that a resource gives in full, by the keys of `listsOf`. */
  readonly lists: Map<string, Resource>
  readonly faults: Fault[]
  readonly warnings: Fault[]
}

/** Returns the user that brokers see in a certificate, and then those of listeners' own rules. */
export type CertificateUser = (commonName: string) => Promise<readonly [string, ...string[]]>

type Config = NonNullable<Spec<'Topic'>['config']>

/** JSON rounds the largest int64 up. */
const settingText = (value: Config[string]): string =>
  value === 2 ** 63 ? LONG_MAX : String(value)

/** Returns why a rule may miss the principal or the topic that it seems to name, or null. */
function misspelling(principal: string, topic: string): string | null {
  if (/^\w+:\s|\s$|^User:[^=]*,/.test(principal) || /[\s,]/.test(topic))
    return 'a space or a comma counts as a part of the name'
  if (!topic.startsWith('/') && /[^\w.*-]/.test(topic)) return 'no topic can have this name'
  if (principal === principal.normalize('NFKC')) return null
  return 'the principal is not in Unicode normal form, so it may only look like the intended one'
}

/** Adds the items of one resource. Paths start below `spec`. */
class Translator {
  readonly #resource: Resource
  readonly #wanted: Wanted
  readonly #sources: Sources

  constructor(resource: Resource, wanted: Wanted, sources: Sources) {
    this.#resource = resource
    this.#wanted = wanted
    this.#sources = sources
  }

  async translate(certificateUser: CertificateUser): Promise<void> {
    const { kind, spec, metadata } = this.#resource
    const { name } = metadata
    switch (kind) {
      case 'Topic':
      case 'KafkaTopic': {
        this.#topic(spec.topicName ?? name, spec, {}, { defaults: TOPIC_DEFAULTS })
        return
      }
      case 'Table': {
        this.#table(spec.tableName ?? name, spec)
        return
      }
      case 'Group': {
        const pathOf = (field?: string): Path => ['config', ...(field === undefined ? [] : [field])]
        const fields = this.#settings(spec.config, GROUP_SETTINGS, pathOf)
        this.#add('group', spec.groupName ?? name, pathOf, { fields })
        return
      }
      case 'Quota': {
        this.#quota(spec, [])
        return
      }
      case 'Acl': {
        this.#acls(spec.principal.replace(/^[^:]*$/, 'User:$&'), spec.acls, ['acls'])
        return
      }
      case 'Role': {
        this.#role(spec.roleName ?? name, spec)
        return
      }
      case 'Schema':
        return this.#schema(qualified('', spec.subject ?? name), spec)
      case 'Link':
        return this.#link(spec.linkName ?? name, spec)
      case 'Push':
        return this.#push(spec.pushName ?? name, spec)
      case 'User': {
        const { userName = name, authentication = 'password' } = spec
        const [user, ...aliases] =
          authentication === 'certificate' ? await certificateUser(userName) : ([userName] as const)
        if (authentication === 'certificate' && /(?<!\\)[+<>#;"]/.test(userName))
          this.#note('warnings', [], 'in the name of a certificate, put a backslash before +<>#;"')
        this.#rights(user, spec, ['acls'])
        this.#login(user, authentication, spec.revoked)
        this.#aliases(aliases, spec.revoked)
        // A mapping rule may make either name of a longer subject.
        if (spec.revoked && user !== userName) this.#login(userName, 'external', true)
        if (spec.revoked) return
        return this.#password(userName, authentication, spec.password, ['password'])
      }
      case 'KafkaUser': {
        const { authentication, authorization, quotas } = spec
        const method = authentication ? STRIMZI_METHODS[authentication.type] : 'external'
        const [user, ...aliases] =
          method === 'certificate' ? await certificateUser(name) : ([name] as const)
        if (quotas?.controllerMutationRate !== undefined)
          this.#note('warnings', ['quotas', 'controllerMutationRate'], 'this quota is not enforced')
        this.#rights(user, { acls: authorization?.acls ?? [], quotas }, ['authorization', 'acls'])
        // In Strimzi, an absent section means none, under both forms of the name.
        for (const form of [user, name, `CN=${name}`]) {
          this.#imply('acl', `User:${form}`)
          this.#imply('quota', JSON.stringify({ user: form }))
        }
        this.#login(user, method)
        this.#aliases(aliases)
        const path = ['authentication', 'password']
        return this.#password(name, method, authentication?.password?.valueFrom, path)
      }
    }
  }

  #note(list: 'faults' | 'warnings', path: Path, message: string | null): void {
    const { origin } = this.#resource
    if (message !== null) this.#wanted[list].push({ origin, path: ['spec', ...path], message })
  }

  #refuse(path: Path, message: string | null): void {
    this.#note('faults', path, message)
  }

  #add(type: Type, name: string, below: Item['pathOf'], rest: Partial<Item> = {}): void {
    const pathOf = (field?: string): Path => ['spec', ...below(field)]
    this.#wanted.items.push({ type, name, fields: {}, resource: this.#resource, pathOf, ...rest })
  }

  async #load(path: Path, loading: Promise<string>): Promise<string> {
    try {
      const text = await loading
      if (text === '') throw new UsageError('its value is not set, or is empty')
      if (isConcealed(text))
        throw new UsageError('its value is still encrypted, or an unexpanded variable')
      return text
    } catch (error) {
      this.#refuse(path, (error as Error).message)
      return ''
    }
  }

  #settings(config: Config, known: readonly Setting[], pathOf: Item['pathOf']): Fields {
    const fields: Record<string, string> = {}
    for (const [name, value] of Object.entries(config)) {
      if (known === TOPIC_SETTINGS && OBSOLETE_SETTINGS.includes(name)) {
        this.#note('warnings', pathOf(name), 'Kafka 4 removed this setting, so it is ignored')
        continue
      }
      const setting = known.find((one) => one.name === name)
      if (setting === undefined) {
        const names = known.map((one) => one.name)
        this.#refuse(pathOf(name), `unknown setting${suggestion(name, names)}`)
        continue
      }
      this.#refuse(pathOf(name), settingFault(setting, settingText(value)))
      fields[name] = canonical(setting, settingText(value)) ?? ''
    }
    return fields
  }

  #topic(
    name: string,
    spec: Spec<'Topic'>,
    implied: Config,
    unstated: Pick<Item, 'defaults' | 'presets'>,
  ): void {
    this.#refuse([], isReservedTopic(name) ? `${name} is internal` : validateTopicName(name))
    const pathOf = (field?: string): Path => {
      if (field === undefined) return []
      if (field === 'partitions' || field === 'replicas') return [field]
      const own = Object.entries(TABLE_FIELDS).find(([, setting]) => setting === field)
      return own !== undefined && field in implied ? [own[0]] : ['config', field]
    }
    for (const [setting, value] of Object.entries(implied)) {
      if (String(spec.config?.[setting] ?? value) !== String(value))
        this.#refuse(['config', setting], `this table needs ${String(value)}`)
    }
    const fields = {
      ...(spec.partitions !== undefined && { partitions: String(spec.partitions) }),
      ...(spec.replicas !== undefined && { replicas: String(spec.replicas) }),
      ...this.#settings({ ...spec.config, ...implied }, TOPIC_SETTINGS, pathOf),
    }
    this.#add('topic', name, pathOf, { fields, ...unstated })
  }

  #table(name: string, spec: Spec<'Table'>): void {
    const implied: Config = { ...TABLE_MARKS }
    for (const [field, setting] of Object.entries(TABLE_FIELDS)) {
      const value = spec[field as keyof typeof TABLE_FIELDS]
      if (value === undefined) continue
      implied[setting] =
        typeof value === 'object' ? Object.entries(value).map((index) => index.join(':')) : value
    }
    this.#topic(name, spec, implied, TABLE_DEFAULTS)
  }

  #quota(spec: Spec<'Quota'>, path: Path): void {
    const { user, clientId } = spec
    const ip = spec.ip && (canonicalAddress(spec.ip) ?? spec.ip)
    if ((user ?? clientId ?? ip) === undefined) this.#refuse(path, 'give user, clientId or ip')
    if (user?.startsWith('User:') || user === '*' || clientId === '*')
      this.#note('warnings', path, 'a quota takes one exact name, without User:, or <default>')
    const fields: Record<string, string> = {}
    for (const [field, key] of Object.entries(QUOTA_FIELDS)) {
      const value = spec[field as keyof typeof QUOTA_FIELDS]
      if (value !== undefined) fields[key] = String(value)
    }
    this.#add('quota', JSON.stringify({ user, clientId, ip }), () => path, { fields })
  }

  #acls(principal: string, rules: readonly Rule[], path: Path): void {
    for (const [index, { resource, type, host = '*', ...rule }] of rules.entries()) {
      const at = [...path, index]
      const operations = [rule.operations ?? [], rule.operation ?? []].flat()
      if (operations.length === 0) this.#refuse([...at, 'operations'], 'name an operation')
      const name = resource.type === 'cluster' ? CLUSTER_NAME : (resource.name ?? '')
      if (name === '') this.#refuse([...at, 'resource', 'name'], 'this field is required')
      this.#note('warnings', at, misspelling(principal, resource.type === 'topic' ? name : ''))
      const isSubject = resource.type === 'subject'
      const isEverySubject = isSubject && name === '*'
      const isPrefix = resource.patternType === 'prefix' || isEverySubject
      for (const operation of name === '' ? [] : operations) {
        const acl = {
          resourceType: codeOf(ResourceType, resource.type) ?? ResourceType.TOPIC,
          resourceName: (isSubject ? SUBJECT_PREFIX : '') + (isEverySubject ? '' : name),
          patternType: isPrefix ? PatternType.PREFIXED : PatternType.LITERAL,
          principal,
          host,
          operation: codeOf(Operation, operation) ?? Operation.ANY,
          permission: type === 'deny' ? Permission.DENY : Permission.ALLOW,
        }
        this.#refuse(at, aclFault(acl))
        if (type !== 'deny') this.#note('warnings', at, whyUnmatchable(acl))
        this.#add('acl', aclKey(acl), () => at)
      }
    }
  }

  #list(type: Type, name: string, path: Path): void {
    this.#wanted.lists.set(keyOf({ type, name }), this.#resource)
    this.#add('list', keyOf({ type, name }), () => path)
  }

  /** Removes what nothing declares, without owning the list. */
  #imply(type: Type, name: string): void {
    const key = keyOf({ type, name })
    if (!this.#wanted.lists.has(key)) this.#wanted.lists.set(key, this.#resource)
  }

  #rights(user: string, { acls, quotas }: Spec<'User'>, aclPath: Path): void {
    if (/^(User:|\*$|<default>$)/.test(user)) this.#refuse([], 'name one user, without User:')
    if (acls !== undefined) this.#list('acl', `User:${user}`, aclPath)
    this.#acls(`User:${user}`, acls ?? [], aclPath)
    if (quotas !== undefined) this.#quota({ user, ...quotas }, ['quotas'])
  }

  /** A user's revocation stays. That of its certificates ends when the files give it one again. */
  #login(user: string, method: Method, isRevoked = false): void {
    const defaults = { revoked: null, ...(method !== 'certificate' && { certificates: null }) }
    const path = isRevoked ? ['revoked'] : []
    this.#add('login', user, () => path, { method, defaults, fields: isRevoked ? REVOKED : {} })
  }

  /** A certificate must end under each of its names. */
  #aliases(users: readonly string[], isRevoked = false): void {
    for (const user of users) {
      this.#login(user, 'certificate', isRevoked)
      const text = `a listener's mapping rules let it also log in as ${user}, without these rules`
      this.#note('warnings', [], isRevoked ? null : text)
    }
  }

  async #password(
    user: string,
    method: Method,
    ref: SecretRef | undefined,
    path: Path,
  ): Promise<void> {
    if (method !== 'password') {
      this.#refuse(path, ref ? 'this authentication has no password' : null)
      this.#imply('user', user)
      return
    }
    this.#refuse([], userNameProblem(user))
    const secret = ref && (await this.#load(path, this.#sources.secret(ref, this.#resource)))
    if (/[\r\n]/.test(secret ?? '')) this.#note('warnings', path, 'it contains a line break')
    this.#add('user', user, () => path, secret === undefined ? {} : { secret })
  }

  #role(role: string, { members, acls }: Spec<'Role'>): void {
    this.#add('list', `Role:${role}`, () => [])
    if (acls !== undefined) this.#list('acl', `Role:${role}`, ['acls'])
    if (members !== undefined) this.#list('member', role, ['members'])
    this.#acls(`Role:${role}`, acls ?? [], ['acls'])
    for (const [index, member] of (members ?? []).entries()) {
      const principal = member.includes(':') ? member : `User:${member}`
      this.#refuse(['members', index], roleChangeFault({ role, principal, isMember: true }))
      this.#note('warnings', ['members', index], misspelling(principal, ''))
      this.#add('member', JSON.stringify([role, principal]), () => ['members', index])
    }
  }

  async #link(name: string, { linkName: _, tls, login, ...options }: Spec<'Link'>): Promise<void> {
    const resolve = async (section: string, values: object): Promise<Fields> => {
      const texts: Record<string, string> = {}
      for (const [key, value] of Object.entries(values) as [string, string | SecretRef][]) {
        texts[key] =
          typeof value === 'string'
            ? value
            : await this.#load([section, key], this.#sources.secret(value, this.#resource))
      }
      return texts
    }
    const mechanism = login?.token ? 'OAUTHBEARER' : 'SCRAM-SHA-256'
    const secret = JSON.stringify({
      tls: tls && (await resolve('tls', tls)),
      login: login && (await resolve('login', { mechanism, ...login })),
    })
    const pathOf = (field = ''): Path => (field in options ? [field] : [])
    this.#add('link', name, pathOf, {
      fields: linkFields(options),
      ...((tls ?? login) && { secret }),
    })
  }

  async #push(name: string, { pushName: _, from, ...spec }: Spec<'Push'>): Promise<void> {
    const { topic, to: url, secrets: refs = [], headers: headerRefs = {}, ...options } = spec
    if (!URL.canParse(url)) {
      this.#refuse(['to'], 'expected a URL')
      return
    }
    const load = async (path: Path, ref: SecretRef): Promise<string> =>
      (await this.#load(path, this.#sources.secret(ref, this.#resource))).trim()
    const secrets = await Promise.all(refs.map((ref, at) => load(['secrets', at], ref)))
    const headers: Record<string, string> = {}
    for (const [key, ref] of Object.entries(headerRefs))
      headers[key] = await load(['headers', key], ref)
    const shown = { topic, url, secretCount: refs.length, headerNames: Object.keys(headers) }
    const hasTarget = refs.length > 0
    if (!hasTarget && (spec.headers || url.includes('?')))
      this.#refuse(['secrets'], 'fixed headers and a query need this field')
    this.#add('push', name, (field = '') => (field in spec ? [field] : []), {
      fields: pushFields(shown, options),
      defaults: { from: from ?? null, ...(!hasTarget && { secrets: null, headers: null }) },
      ...(hasTarget && { secret: JSON.stringify({ url, secrets, headers }) }),
    })
  }

  async #schema(subject: string, spec: Spec<'Schema'>): Promise<void> {
    const { type, file, references = [], compatibility } = spec
    if ((file === undefined) === (spec.schema === undefined)) {
      this.#refuse([], 'give either schema or file')
      return
    }
    const fields = {
      type,
      schema:
        spec.schema ?? (await this.#load(['file'], this.#sources.text(file ?? '', this.#resource))),
      ...(references.length > 0 && { references: JSON.stringify(references) }),
      ...(compatibility !== undefined && { compatibility }),
    }
    this.#add('schema', subject, (field) => [field ?? (file ? 'file' : 'schema')], { fields })
  }
}

/** Translates resources. If two declare the same item, the later one gets the fault. */
export async function wantedBy(
  resources: readonly Resource[],
  sources: Sources,
  certificateUser: CertificateUser,
): Promise<Wanted> {
  const wanted: Wanted = {
    items: [],
    lists: new Map(),
    faults: [],
    warnings: [...resources.flatMap(strayMarks), ...namesakes(resources)],
  }
  for (const resource of resources)
    await new Translator(resource, wanted, sources).translate(certificateUser)
  const seen = new Map<string, Item>()
  for (const item of wanted.items) {
    const { type, name, resource } = item
    // Two declarations of these cannot undo each other.
    if (type === 'acl' || type === 'member' || type === 'login') continue
    if (type === 'list' && name.startsWith('Role:')) continue
    const key = keyOf({ type, name: (type === 'topic' && collisionKey(name)) || name })
    const first = seen.get(key)
    if (first === undefined) seen.set(key, item)
    else {
      const message = `${first.resource.origin.locate([])} already declares ${keyOf(first)}`
      wanted.faults.push({ origin: resource.origin, path: ['metadata', 'name'], message })
    }
  }
  return wanted
}
