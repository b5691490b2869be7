// Topic name rules, the same as Kafka's, and the table of internal topics. Metric systems replace
// '.' with '_', so two names that differ only in those characters would collide. The controller
// rejects the second such name.
import { ErrorCode } from '../base/error-codes.ts'
import { AUDIT_TOPIC } from '../security/audit/audit-event.ts'
import { DEAD_JOBS_PREFIX } from '../services/queues/ports/queues.ts'

/** Maximum length of a topic name. */
export const TOPIC_NAME_LENGTH_MAX = 249

/** The topic that holds the offsets of groups. */
export const OFFSETS_TOPIC = '__consumer_offsets'

/** The topic that holds the state of transactional ids. */
export const TRANSACTIONS_TOPIC = '__transaction_state'

/** The topic that holds the state of queue partitions. */
export const QUEUE_STATE_TOPIC = '__share_group_state'

/** The topic that holds the idempotency keys of HTTP transactions. */
export const HTTP_TRANSACTIONS_TOPIC = '__http_transactions'

/** The topic that holds the identities of the events that endpoints have stored. */
export const EVENTS_TOPIC = '__stratalog_events'

/** The topic that holds the cuts of links. */
export const LINKS_TOPIC = '__stratalog_links'

/** The topic of a schema registry, and the setting that gives it to the built-in one. */
export const SCHEMAS_TOPIC = '_schemas'
/** See `SCHEMAS_TOPIC`. */
export const REGISTRY_SETTING = 'schema.registry.enable'

/** The property that counts a cluster's restores. Each may have lost schema ids. */
export const RESTORES_PROPERTY = 'restores'
/** The property with the millions of schema ids that deleted registries may have issued. */
export const SPENT_IDS_PROPERTY = 'schemas.spent-ids'

interface Configured {
  readonly name: string
  readonly configs: ReadonlyMap<string, string>
}

/** Whether a topic holds the built-in schema registry. */
export const isRegistryTopic = (topic: Configured | undefined): boolean =>
  topic?.name === SCHEMAS_TOPIC &&
  topic.configs.get(REGISTRY_SETTING)?.trim().toLowerCase() === 'true'

type TopicRole = 'coordinator' | 'receipts' | 'audit'

/**
 * Every internal topic with its role. Kafka clients see them as internal, so pattern subscriptions
 * skip them. Their durability ignores weak defaults (decide/internal-topics.ts).
 *
 *   coordinator  Hidden. Created on first use, compacted, and sized by `offsets.topic.*`, or by
 *                `transaction.state.log.*`.
 *   receipts     Hidden. Created on first use, and limited by age or size.
 *   audit        Readable by all clients. Only brokers create, change and write it.
 */
export const TOPIC_ROLES: ReadonlyMap<string, TopicRole> = new Map([
  [OFFSETS_TOPIC, 'coordinator'],
  [TRANSACTIONS_TOPIC, 'coordinator'],
  [HTTP_TRANSACTIONS_TOPIC, 'receipts'],
  [EVENTS_TOPIC, 'receipts'],
  [QUEUE_STATE_TOPIC, 'coordinator'],
  [LINKS_TOPIC, 'coordinator'],
  [AUDIT_TOPIC, 'audit'],
])

/** Whether a topic holds the dead jobs of a queue (decide/internal-topics.ts). It is hidden. */
export const isDeadJobsTopic = (name: string): boolean => name.startsWith(DEAD_JOBS_PREFIX)

/** Whether Kafka clients see a topic as internal. */
export const isInternalTopic = (name: string): boolean =>
  TOPIC_ROLES.has(name) || isDeadJobsTopic(name)

/** Whether gateways report a topic as unknown, and Kafka producers may not write it. */
export const isHiddenTopic = (name: string): boolean =>
  isInternalTopic(name) && TOPIC_ROLES.get(name) !== 'audit'

/** Whether a topic holds users' records, so that a restore must truncate it like the others. */
export const hasUserRecords = (name: string): boolean =>
  !isHiddenTopic(name) || isDeadJobsTopic(name)

/** Kafka's own metadata topic: no client may create it. */
export const METADATA_TOPIC = '__cluster_metadata'

/** The topic whose settings name the holder of `cluster lock`. */
export const LOCK_TOPIC = '__stratalog_lock'

/** The topic in which `apply` records which file declares what. */
export const LEDGER_TOPIC = '__stratalog_apply'

const LEGAL = /^[A-Za-z0-9._-]+$/

/** Returns an error message, or null for 1 to 249 of `[A-Za-z0-9._-]` other than "." and "..". */
export const validateTopicName = (name: string): string | null => {
  if (name === '') return "Topic name is illegal, it can't be empty"
  if (name === '.' || name === '..') return `Topic name cannot be "." or ".."`
  if (name.length > TOPIC_NAME_LENGTH_MAX) {
    return `Topic name is illegal, it can't be longer than ${TOPIC_NAME_LENGTH_MAX} characters`
  }
  if (!LEGAL.test(name)) {
    return `Topic name "${name}" is illegal: it may have ASCII alphanumerics, '.', '_' and '-' only`
  }
  return null
}

/** The name with each '.' replaced by '_'. Null if it has neither and so cannot collide. */
export const collisionKey = (name: string): string | null =>
  name.includes('.') || name.includes('_') ? name.replaceAll('.', '_') : null

/** The outcome of a client's attempt to create, write, change or delete the audit topic. */
export const AUDIT_READ_ONLY: { readonly code: number; readonly message: string } = {
  code: ErrorCode.INVALID_TOPIC_EXCEPTION,
  message: `Clients can only read ${AUDIT_TOPIC}; the brokers' audit.* settings control it.`,
}
