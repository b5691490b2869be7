// DescribeClientQuotas (48), versions 0-1: which users, client ids and addresses have quotas
// (KIP-546). v1 flexible. None has one, but a filter that Kafka refuses is refused here too.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, refuse } from '../../cluster/decision.ts'
import type {
  ComponentData,
  DescribeClientQuotasRequest,
  DescribeClientQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

const EXACT = 0
const DEFAULT = 1
const ANY = 2

/** What quotas can be for. */
export const QUOTA_ENTITIES: readonly string[] = ['user', 'client-id', 'ip']

const componentFault = ({ entityType, matchType, match }: ComponentData): Outcome => {
  if (entityType === '') return refuse(ErrorCode.INVALID_REQUEST, 'An entity type is empty.')
  if (!QUOTA_ENTITIES.includes(entityType)) {
    return refuse(ErrorCode.UNSUPPORTED_VERSION, `Unknown entity type ${entityType}.`)
  }
  if (matchType !== EXACT && matchType !== DEFAULT && matchType !== ANY) {
    return refuse(ErrorCode.INVALID_REQUEST, `Unknown match type ${matchType}.`)
  }
  if ((matchType === EXACT) === (match !== null)) return OK
  const text = `Match type ${matchType} ${matchType === EXACT ? 'needs a' : 'takes no'} name.`
  return refuse(ErrorCode.INVALID_REQUEST, text)
}

const filterFault = (components: readonly ComponentData[]): Outcome => {
  const fault = components.map(componentFault).find(({ code }) => code !== ErrorCode.NONE)
  if (fault !== undefined) return fault
  const types = new Set(components.map(({ entityType }) => entityType))
  if (types.size < components.length) {
    return refuse(ErrorCode.INVALID_REQUEST, 'An entity type stands in the filter twice.')
  }
  return types.has('ip') && types.size > 1
    ? refuse(ErrorCode.INVALID_REQUEST, 'Entity type ip cannot be combined with another.')
    : OK
}

/** Answers DescribeClientQuotas. */
export const describeClientQuotas: Handler<
  DescribeClientQuotasRequest,
  Input<DescribeClientQuotasResponse>
> = ({ components }) => {
  const { code: errorCode, message: errorMessage } = filterFault(components)
  return { errorCode, errorMessage, entries: errorCode === ErrorCode.NONE ? [] : null }
}
