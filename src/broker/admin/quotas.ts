// Describes and changes the quotas of users, client ids and IP addresses (KIP-546). The controller
// validates keys and values. The protocol defines no order of parts and values, but clients compare
// them with Kafka's. The quota of an address is stored as a setting, so gateways never see it.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { ConfigOperation, IP_RESOURCE, type ConfigChange } from '../../cluster/decide/configs.ts'
import { errorOutcome, findDuplicates, type Outcome } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { scopedConfigs, scopedNames } from '../../cluster/scopes.ts'
import type { QuotaOperation } from '../../cluster/security/quotas.ts'
import { Operation } from '../../security/acl/acl.ts'
import { canonicalAddress } from '../../security/acl/hosts.ts'
import type { Quota, QuotaEntity } from '../../security/quota/quota.ts'
import { QUOTA_KEYS, sortedEntity } from '../../security/quota/quota.ts'
import { CLUSTER, demand, record, resultsOf, takeBy, type Actor } from './actor.ts'

/** The `user`, `client-id` or `ip` of an entity. A null name is the default for all names. */
export interface EntityPart {
  readonly entityType: string
  readonly entityName: string | null
}

/** A condition on one part. Its type selects an exact name (0), the default (1) or any (2). */
export interface PartFilter {
  readonly entityType: string
  readonly matchType: number
  readonly match: string | null
}

/** The changes of one entity. */
export interface EntityChange {
  readonly entity: readonly EntityPart[]
  readonly ops: readonly QuotaOperation[]
}

const [EXACT, DEFAULT, ANY] = [0, 1, 2]

/** Kafka's entity types. */
const ENTITY_TYPES: readonly string[] = ['user', 'client-id', 'ip']
const KEY_ORDER: readonly string[] = [QUOTA_KEYS.fetch, QUOTA_KEYS.request, QUOTA_KEYS.produce]
const IP_COMBINED = 'Entity type ip cannot be combined with another.'

const invalid = (text: string): Outcome => errorOutcome(ErrorCode.INVALID_REQUEST, text)

function filterFault(filters: readonly PartFilter[]): Outcome | null {
  for (const { entityType, matchType, match } of filters) {
    if (entityType === '') return invalid('An entity type is empty.')
    if (!ENTITY_TYPES.includes(entityType))
      return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Unknown entity type ${entityType}.`)
    if (![EXACT, DEFAULT, ANY].includes(matchType))
      return invalid(`Unknown match type ${matchType}.`)
    if ((matchType === EXACT) === (match !== null)) continue
    return invalid(`Match type ${matchType} ${matchType === EXACT ? 'needs a' : 'takes no'} name.`)
  }
  const types = new Set(filters.map(({ entityType }) => entityType))
  if (types.size < filters.length) return invalid('An entity type appears in the filter twice.')
  return types.has('ip') && types.size > 1 ? invalid(IP_COMBINED) : null
}

/** Returns the outcome of a change, or null if the controller decides it. */
function localOutcome({ entity }: EntityChange): Outcome | null {
  if (entity.length === 0) return invalid('The entity of a quota is empty.')
  const types = entity.map(({ entityType }) => entityType)
  const unknown = types.find((type) => !ENTITY_TYPES.includes(type))
  if (unknown !== undefined) return invalid(`Unknown entity type ${unknown}.`)
  const empty = entity.find(({ entityName }) => entityName === '')
  if (empty !== undefined) return invalid(`The ${empty.entityType} of a quota has an empty name.`)
  if (findDuplicates(types).size > 0) return invalid('An entity type is named twice.')
  if (!types.includes('ip')) return null
  if (types.length > 1) return invalid(IP_COMBINED)
  const name = entity[0]?.entityName ?? null
  const isValid = name === null || canonicalAddress(name) !== null
  return isValid ? null : invalid(`${name.slice(0, 100)} is not an IP address.`)
}

const isAddress = ({ entity }: EntityChange): boolean => entity[0]?.entityType === 'ip'

/** An address has several spellings, and the metadata holds the canonical one. */
const storedName = (type: string, name: string | null): string | null =>
  type === 'ip' && name !== null ? (canonicalAddress(name) ?? name) : name

const addressChange = ({ entity, ops }: EntityChange): ConfigChange => ({
  resourceType: IP_RESOURCE,
  resourceName: storedName('ip', entity[0]?.entityName ?? null) ?? '',
  steps: ops.map(({ key, value, remove }) => ({
    name: key.slice(0, 100),
    value: String(value),
    operation: remove ? ConfigOperation.DELETE : ConfigOperation.SET,
  })),
})

const partsOf = ({ user, clientId }: QuotaEntity): EntityPart[] => [
  ...(clientId === undefined ? [] : [{ entityType: 'client-id', entityName: clientId }]),
  ...(user === undefined ? [] : [{ entityType: 'user', entityName: user }]),
]

/** One limit of an entity. */
export type QuotaValue = Omit<Quota, 'entity'>

function* storedQuotas(image: ClusterImage): Generator<readonly [EntityPart[], QuotaValue]> {
  for (const quota of image.security.quotas.values()) yield [partsOf(quota.entity), quota]
  for (const name of scopedNames(image, 'ip')) {
    const entity = [{ entityType: 'ip', entityName: name === '' ? null : name }]
    for (const [key, text] of scopedConfigs(image, 'ip', name))
      yield [entity, { key, value: Number(text) }]
  }
}

const entityOf = (parts: readonly EntityPart[]): QuotaEntity =>
  Object.fromEntries(
    parts.map((part) => [part.entityType === 'user' ? 'user' : 'clientId', part.entityName]),
  )

/** Returns a key for an entity that ignores the order of its parts. */
const keyOf = ({ entity }: Pick<EntityChange, 'entity'>): string =>
  JSON.stringify(sortedEntity(entity))

/** The operations on quotas. */
export class QuotaAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /**
   * Lists the entities that match all filters. A strict search omits those with further parts.
   * Needs DescribeConfigs on the cluster.
   */
  list(
    filters: readonly PartFilter[] = [],
    isStrict = false,
  ): { entity: EntityPart[]; values: QuotaValue[] }[] {
    demand(this.#actor, Operation.DESCRIBE_CONFIGS)
    const fault = filterFault(filters)
    if (fault !== null) throw new KafkaError(fault.code, fault.message ?? '')
    const entries = new Map<string, { entity: EntityPart[]; values: QuotaValue[] }>()
    for (const [entity, quota] of storedQuotas(this.#actor.image())) {
      const matches = ({ entityType, matchType, match }: PartFilter): boolean =>
        entity.some(
          (part) =>
            part.entityType === entityType &&
            (matchType === ANY || part.entityName === storedName(entityType, match)),
        )
      if ((isStrict && entity.length !== filters.length) || !filters.every(matches)) continue
      const key = keyOf({ entity })
      const values = [...(entries.get(key)?.values ?? []), quota]
      values.sort((a, b) => KEY_ORDER.indexOf(a.key) - KEY_ORDER.indexOf(b.key))
      entries.set(key, { entity, values })
    }
    return [...entries.values()]
  }

  /**
   * Returns one outcome per entity. Removing a quota that does not exist succeeds, as in Kafka.
   * Needs AlterConfigs on the cluster.
   */
  async alter(
    changes: readonly EntityChange[],
    validateOnly = false,
  ): Promise<(Outcome & Pick<EntityChange, 'entity'>)[]> {
    demand(this.#actor, Operation.ALTER_CONFIGS)
    const duplicates = findDuplicates(changes.map(keyOf))
    const items = [...new Map(changes.map((one) => [keyOf(one), one]))].map(([key, change]) => ({
      ...change,
      outcome: duplicates.has(key) ? invalid('An entity is named twice.') : localOutcome(change),
    }))
    const { controller } = this.#actor
    const valid = items.filter(({ outcome }) => outcome === null)
    const clients = valid
      .filter((change) => !isAddress(change))
      .map(({ entity, ops }) => ({ entity: entityOf(entity), ops }))
    const addresses = valid.filter(isAddress).map(addressChange)
    const ofClients = (
      await resultsOf(controller.alterQuotas(clients, validateOnly), clients)
    ).values()
    const ofAddresses = (
      addresses.length === 0
        ? []
        : await resultsOf(controller.alterConfigs(addresses, validateOnly), addresses)
    ).values()
    const results = items.map((item) => {
      const decided = isAddress(item) ? ofAddresses : ofClients
      const { code, message } =
        item.outcome ?? must(decided.next().value, 'Each change has an outcome')
      return { entity: sortedEntity(item.entity), code, message }
    })
    if (validateOnly) return results
    const asked = takeBy(changes, keyOf)
    await record(this.#actor, () =>
      results.map((result) => [CLUSTER, result.code, asked(keyOf(result))[0] ?? '']),
    )
    return results
  }
}
