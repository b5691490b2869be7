// AlterClientQuotas (KIP-546) sets and removes the quotas of users and client ids. The controller
// validates keys and values. Removing a nonexistent quota succeeds, as in Kafka.
// v1 flexible.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { OK, errorOutcome, findDuplicates } from '../../cluster/decision.ts'
import { Operation } from '../../security/acl/acl.ts'
import type { QuotaEntity } from '../../security/quota/quota.ts'
import { sortedEntity } from '../../security/quota/quota.ts'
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
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

const entityFault = (entity: readonly EntityData[]): string | null => {
  if (entity.length === 0) return 'The entity of a quota is empty.'
  const unknown = entity.find(({ entityType }) => !QUOTA_ENTITIES.includes(entityType))
  if (unknown !== undefined) return `Unknown entity type ${unknown.entityType}.`
  const empty = entity.find(({ entityName }) => entityName === '')
  if (empty !== undefined) return `The ${empty.entityType} of a quota has an empty name.`
  if (findDuplicates(entity.map(({ entityType }) => entityType)).size > 0) {
    return 'An entity type is named twice.'
  }
  const isMixed = entity.some(({ entityType }) => entityType === 'ip') && entity.length > 1
  return isMixed ? 'Entity type ip cannot be combined with another.' : null
}

const entityOf = ({ entity }: EntryData): QuotaEntity =>
  Object.fromEntries(
    entity.map(({ entityType, entityName }) => [
      entityType === 'user' ? 'user' : 'clientId',
      entityName,
    ]),
  )

/** Returns the outcome of an entry, or null if the controller decides it. */
const localOutcome = ({ entity, ops }: EntryData): Outcome | null => {
  const fault = entityFault(entity)
  if (fault !== null) return errorOutcome(ErrorCode.INVALID_REQUEST, fault)
  if (entity[0]?.entityType !== 'ip') return null
  return ops.every(({ remove }) => remove)
    ? OK
    : errorOutcome(
        ErrorCode.INVALID_REQUEST,
        'Quotas by ip are not enforced; use max.connections.per.ip.',
      )
}

/** Returns a key for the entity that ignores the order of its components. */
const keyOf = ({ entity }: EntryData): string => JSON.stringify(sortedEntity(entity))

const NAMED_TWICE = errorOutcome(ErrorCode.INVALID_REQUEST, 'An entity is named twice.')

/** Handles AlterClientQuotas. */
const alterClientQuotas =
  ({
    controller,
  }: Pick<ApiDeps, 'controller'>): Handler<
    AlterClientQuotasRequest,
    Input<AlterClientQuotasResponse>
  > =>
  async ({ entries, validateOnly }) => {
    const duplicates = findDuplicates(entries.map(keyOf))
    const distinct = new Map(entries.map((entry) => [keyOf(entry), entry]))
    const items = [...distinct].map(([key, entry]) => ({
      entry,
      outcome: duplicates.has(key) ? NAMED_TWICE : localOutcome(entry),
    }))
    const changes = items
      .filter(({ outcome }) => outcome === null)
      .map(({ entry }) => ({ entity: entityOf(entry), ops: entry.ops }))
    const decided = await orKafkaError(controller.alterQuotas(changes, validateOnly))
    let next = 0
    return {
      entries: items.map(({ entry, outcome }) => {
        const { code, message } =
          outcome ?? (decided instanceof KafkaError ? decided : must(decided[next++], 'outcome'))
        return { errorCode: code, errorMessage: message, entity: sortedEntity(entry.entity) }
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
  access: onCluster(Operation.ALTER_CONFIGS, ({ entries }: AlterClientQuotasRequest, denial) => ({
    entries: entries.map(({ entity }) => ({ ...denial, entity })),
  })),
  handler: alterClientQuotas,
})
