// DescribeClientQuotas (KIP-546) returns the quotas of the entities that match a filter. The
// protocol defines no order of components and values, but clients compare them with Kafka's.
// v1 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome } from '../../cluster/decision.ts'
import { Operation } from '../../security/acl/acl.ts'
import type { Quota, QuotaEntity } from '../../security/quota/quota.ts'
import { QUOTA_KEYS, entityKey } from '../../security/quota/quota.ts'
import type {
  ComponentData,
  DescribeClientQuotasRequest,
  DescribeClientQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const EXACT = 0
const DEFAULT = 1
const ANY = 2

/** Kafka's entity types. No quota of type `ip` can exist here. */
export const QUOTA_ENTITIES: readonly string[] = ['user', 'client-id', 'ip']

const componentFault = ({ entityType, matchType, match }: ComponentData): Outcome => {
  if (entityType === '') return errorOutcome(ErrorCode.INVALID_REQUEST, 'An entity type is empty.')
  if (!QUOTA_ENTITIES.includes(entityType)) {
    return errorOutcome(ErrorCode.UNSUPPORTED_VERSION, `Unknown entity type ${entityType}.`)
  }
  if (matchType !== EXACT && matchType !== DEFAULT && matchType !== ANY) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, `Unknown match type ${matchType}.`)
  }
  if ((matchType === EXACT) === (match !== null)) return OK
  const text = `Match type ${matchType} ${matchType === EXACT ? 'needs a' : 'takes no'} name.`
  return errorOutcome(ErrorCode.INVALID_REQUEST, text)
}

const filterFault = (components: readonly ComponentData[]): Outcome => {
  const fault = components.map(componentFault).find(({ code }) => code !== ErrorCode.NONE)
  if (fault !== undefined) return fault
  const types = new Set(components.map(({ entityType }) => entityType))
  if (types.size < components.length) {
    return errorOutcome(ErrorCode.INVALID_REQUEST, 'An entity type appears in the filter twice.')
  }
  return types.has('ip') && types.size > 1
    ? errorOutcome(ErrorCode.INVALID_REQUEST, 'Entity type ip cannot be combined with another.')
    : OK
}

interface EntityPart {
  readonly entityType: string
  readonly entityName: string | null
}

const partsOf = ({ user, clientId }: QuotaEntity): EntityPart[] => [
  ...(clientId === undefined ? [] : [{ entityType: 'client-id', entityName: clientId }]),
  ...(user === undefined ? [] : [{ entityType: 'user', entityName: user }]),
]

const KEY_ORDER: readonly string[] = [QUOTA_KEYS.fetch, QUOTA_KEYS.request, QUOTA_KEYS.produce]
const byKey = (a: Quota, b: Quota): number => KEY_ORDER.indexOf(a.key) - KEY_ORDER.indexOf(b.key)

const matches = (
  parts: readonly EntityPart[],
  { components, strict }: DescribeClientQuotasRequest,
): boolean =>
  (!strict || parts.length === components.length) &&
  components.every(({ entityType, matchType, match }) =>
    parts.some(
      (part) => part.entityType === entityType && (matchType === ANY || part.entityName === match),
    ),
  )

/** Handles DescribeClientQuotas. */
const describeClientQuotas =
  ({
    image,
  }: Pick<ApiDeps, 'image'>): Handler<
    DescribeClientQuotasRequest,
    Input<DescribeClientQuotasResponse>
  > =>
  (request) => {
    const { code: errorCode, message: errorMessage } = filterFault(request.components)
    if (errorCode !== ErrorCode.NONE) return { errorCode, errorMessage, entries: null }
    const entries = new Map<string, { entity: EntityPart[]; values: Quota[] }>()
    for (const quota of image().security.quotas.values()) {
      const entity = partsOf(quota.entity)
      if (!matches(entity, request)) continue
      const key = entityKey(quota.entity)
      entries.set(key, { entity, values: [...(entries.get(key)?.values ?? []), quota].sort(byKey) })
    }
    return { errorCode, errorMessage, entries: [...entries.values()] }
  }

/** The DescribeClientQuotas API. */
export const describeClientQuotasApi: Api = defineApi({
  key: 48,
  minVersion: 0,
  maxVersion: 1,
  request: describeClientQuotasRequest,
  response: describeClientQuotasResponse,
  access: onCluster(Operation.DESCRIBE_CONFIGS, (_, denial) => ({ ...denial, entries: null })),
  handler: describeClientQuotas,
})
