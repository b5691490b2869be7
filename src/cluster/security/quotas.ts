// Decides changes to client quotas. The changes of one entity apply together or not at all. A key
// that brokers do not enforce is refused, so that an operator never relies on it.
import { ErrorCode } from '../../base/error-codes.ts'
import type { QuotaEntity } from '../../security/quota/quota.ts'
import { CONNECTION_RATE, QUOTA_KEYS, quotaKey } from '../../security/quota/quota.ts'
import type { Decision, Outcome } from '../decision.ts'
import { OK, atomic, errorOutcome, findDuplicates } from '../decision.ts'
import type { ClusterImage } from '../image.ts'
import type { SecurityRecord } from './security-records.ts'

/** Maximum quotas in a cluster. */
const QUOTAS_MAX = 100_000
const NAME_LENGTH_MAX = 1024
const ENFORCED: readonly string[] = Object.values(QUOTA_KEYS)

/** Sets or removes one quota. JSON turns NaN into null, so null cannot stand for a removal. */
export interface QuotaOperation {
  readonly key: string
  readonly value: number
  readonly remove: boolean
}

/** The changes of one entity. */
export interface QuotaChange {
  readonly entity: QuotaEntity
  readonly ops: readonly QuotaOperation[]
}

function operationFault({ key, value, remove }: QuotaOperation): string | null {
  if (remove) return null
  if (key === CONNECTION_RATE) return `Quota ${key} applies only to entities of the type ip.`
  if (!ENFORCED.includes(key)) {
    return `Quota ${key.slice(0, 100)} is not enforced; use ${ENFORCED.join(', ')}.`
  }
  if (!Number.isFinite(value) || value <= 0) return `Quota ${key} must be a number above 0.`
  const isWhole = key === QUOTA_KEYS.request || Number.isInteger(value)
  return isWhole ? null : `Quota ${key} must be a whole number of bytes per second.`
}

function changeFault({ entity, ops }: QuotaChange): string | null {
  const names = [entity.user, entity.clientId].filter((name) => name !== undefined)
  if (names.length === 0) return 'The entity of a quota is empty.'
  if (names.some((name) => name === '' || (name?.length ?? 0) > NAME_LENGTH_MAX)) {
    return `The name of a user or client id must have 1 to ${NAME_LENGTH_MAX} characters.`
  }
  if (findDuplicates(ops.map(({ key }) => key)).size > 0) return 'A quota key is named twice.'
  return ops.map(operationFault).find((fault) => fault !== null) ?? null
}

/** Returns one outcome per change. The entities must be distinct. */
export function alterQuotas(
  image: ClusterImage,
  changes: readonly QuotaChange[],
  validateOnly: boolean,
): Decision<readonly Outcome[]> {
  const { quotas } = image.security
  const records: SecurityRecord[] = []
  let count = quotas.size
  const result = changes.map((change) => {
    const fault = changeFault(change)
    if (fault !== null) return errorOutcome(ErrorCode.INVALID_REQUEST, fault)
    const { entity, ops } = change
    const changed = ops
      .map(({ key, value, remove }) => ({ entity, key, value: remove ? null : value }))
      .filter((quota) => quota.value !== (quotas.get(quotaKey(quota))?.value ?? null))
    const added = changed.filter((quota) => !quotas.has(quotaKey(quota))).length
    if (count + added > QUOTAS_MAX) {
      const text = `A cluster holds at most ${QUOTAS_MAX} quotas; use default quotas instead.`
      return errorOutcome(ErrorCode.POLICY_VIOLATION, text)
    }
    count += added
    for (const quota of changed) records.push({ kind: 'quota', ...quota })
    return OK
  })
  return { entries: validateOnly ? [] : atomic(records), result }
}
