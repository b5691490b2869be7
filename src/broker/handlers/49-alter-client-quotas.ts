// AlterClientQuotas (KIP-546) rejects new quotas because the broker would not enforce them.
// Removing a nonexistent quota succeeds, as in Kafka.
// v1 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome, findDuplicates } from '../../cluster/decision.ts'
import type {
  AlterClientQuotasRequest,
  AlterClientQuotasResponse,
  AlterClientQuotasRequestEntityData as EntityData,
  AlterClientQuotasRequestEntryData as EntryData,
} from '../../wire/messages/49-alter-client-quotas.ts'
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from '../../wire/messages/49-alter-client-quotas.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { QUOTA_ENTITIES } from './48-describe-client-quotas.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const entityFault = (entity: readonly EntityData[]): string | null => {
  if (entity.length === 0) return 'The entity of a quota is empty.'
  const unknown = entity.find(({ entityType }) => !QUOTA_ENTITIES.includes(entityType))
  if (unknown !== undefined) return `Unknown entity type ${unknown.entityType}.`
  const empty = entity.find(({ entityName }) => entityName === '')
  if (empty !== undefined) return `The ${empty.entityType} of a quota has an empty name.`
  const isMixed = entity.some(({ entityType }) => entityType === 'ip') && entity.length > 1
  return isMixed ? 'Entity type ip cannot be combined with another.' : null
}

const outcomeOf = ({ entity, ops }: EntryData): Outcome => {
  const fault = entityFault(entity)
  if (fault !== null) return errorOutcome(ErrorCode.INVALID_REQUEST, fault)
  return ops.every(({ remove }) => remove)
    ? OK
    : errorOutcome(ErrorCode.UNSUPPORTED_VERSION, 'This broker does not enforce client quotas.')
}

/** Returns a key for the entity that ignores the order of its components. */
const keyOf = ({ entity }: EntryData): string =>
  entity
    .map(({ entityType, entityName }) => JSON.stringify([entityType, entityName]))
    .sort((a, b) => (a < b ? -1 : 1))
    .join()

/** Handles AlterClientQuotas. */
const alterClientQuotas: Handler<AlterClientQuotasRequest, Input<AlterClientQuotasResponse>> = ({
  entries,
}) => {
  const duplicates = findDuplicates(entries.map(keyOf))
  const distinct = new Map(entries.map((entry) => [keyOf(entry), entry]))
  return {
    entries: [...distinct].map(([key, entry]) => {
      const { code, message } = duplicates.has(key)
        ? errorOutcome(ErrorCode.INVALID_REQUEST, 'An entity is named twice.')
        : outcomeOf(entry)
      return { errorCode: code, errorMessage: message, entity: entry.entity }
    }),
  }
}

/** The AlterClientQuotas API. */
export const alterClientQuotasApi: Api = defineApi({
  key: 49,
  minVersion: 0,
  maxVersion: 1,
  request: alterClientQuotasRequest,
  response: alterClientQuotasResponse,
  handler: () => alterClientQuotas,
})
