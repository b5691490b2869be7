// DescribeClientQuotas (KIP-546) validates the filter as Kafka does. The broker has no quotas, so a
// valid filter returns an empty list.
// v1 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome } from '../../cluster/decision.ts'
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
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const EXACT = 0
const DEFAULT = 1
const ANY = 2

/** Entity types that a quota can apply to. */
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

/** Handles DescribeClientQuotas. */
const describeClientQuotas: Handler<
  DescribeClientQuotasRequest,
  Input<DescribeClientQuotasResponse>
> = ({ components }) => {
  const { code: errorCode, message: errorMessage } = filterFault(components)
  return { errorCode, errorMessage, entries: errorCode === ErrorCode.NONE ? [] : null }
}

/** The DescribeClientQuotas API. */
export const describeClientQuotasApi: Api = defineApi({
  key: 48,
  minVersion: 0,
  maxVersion: 1,
  request: describeClientQuotasRequest,
  response: describeClientQuotasResponse,
  handler: () => describeClientQuotas,
})
