// Decides whether a principal has the right that a route needs. Each right is an operation of
// Kafka's, so the cluster's ACLs give the same result over HTTP. Grants add to the ACLs that allow.
// They never override one that denies.
import { SCHEMAS_TOPIC } from '../../src/cluster/topic-name.ts'
import {
  CLUSTER_NAME,
  Operation,
  ResourceType,
  SUBJECT_PREFIX,
} from '../../src/security/acl/acl.ts'
import type { Authorizer, Subject } from '../../src/security/acl/authorizer.ts'
import type { Attempt } from '../../src/security/acl/denial-log.ts'
import type { SubjectNeed } from '../../src/services/schemas/ports/schemas.ts'
import { ACTIONS, isGranted, type Action, type Grant, type Principal } from './permissions.ts'

/** A right that a route can need. */
export type Need =
  | 'read'
  | 'write'
  | 'create'
  | 'delete'
  | 'describe'
  | 'list'
  | 'settings'
  | 'alter'
  | 'initialize'
  | 'fetchOffsets'
  | 'commitOffsets'
  | 'consume'
  | 'monitor'
  | SubjectNeed

type Rule = readonly [type: number, operation: number, grants: readonly Action[], phrase: string]

const { TOPIC, GROUP, CLUSTER } = ResourceType

/** The ACL of each right, the grants that also give it, and its wording in errors. */
const RULES: Readonly<Record<Need, Rule>> = {
  read: [TOPIC, Operation.READ, ['read'], 'read this topic'],
  write: [TOPIC, Operation.WRITE, ['write'], 'write this topic'],
  create: [TOPIC, Operation.CREATE, ['admin'], 'create this topic'],
  delete: [TOPIC, Operation.DELETE, ['admin'], 'delete this topic'],
  describe: [TOPIC, Operation.DESCRIBE, ['read'], 'describe this topic'],
  list: [TOPIC, Operation.DESCRIBE, ACTIONS, 'describe this topic'],
  settings: [TOPIC, Operation.DESCRIBE_CONFIGS, ACTIONS, 'read the settings of this topic'],
  alter: [TOPIC, Operation.ALTER_CONFIGS, ['admin'], 'change the settings of this topic'],
  // A new Durable Stream starts with a record.
  initialize: [TOPIC, Operation.WRITE, ['admin'], 'write this topic'],
  fetchOffsets: [GROUP, Operation.DESCRIBE, [], 'describe this group'],
  commitOffsets: [GROUP, Operation.READ, [], 'commit offsets for this group'],
  consume: [GROUP, Operation.READ, [], 'consume in this group'],
  monitor: [CLUSTER, Operation.DESCRIBE, [], 'describe the cluster'],
  readSubject: [TOPIC, Operation.DESCRIBE, ACTIONS, 'read this subject'],
  writeSubject: [TOPIC, Operation.WRITE, ['write'], 'register schemas in this subject'],
  deleteSubject: [TOPIC, Operation.DELETE, ['admin'], 'delete schemas of this subject'],
  alterSubject: [TOPIC, Operation.ALTER_CONFIGS, ['admin'], "change the registry's settings"],
}

const isSubject = (need: Need): boolean => need.endsWith('Subject')

/** Returns the topic whose rights also apply to the resource. */
const topicOf = (need: Need, name: string): string =>
  isSubject(need) ? name.replace(/^:\.[^:]+:|-(key|value)$/g, '') || SCHEMAS_TOPIC : name

/** Returns the operation and the resource of a right. */
export function attemptOf(need: Need, name: string): Attempt {
  const [resourceType, operation] = RULES[need]
  return { operation, resourceType, name: isSubject(need) ? SUBJECT_PREFIX + name : name }
}

/** Returns a verb phrase such as "read this topic". */
export const phraseOf = (need: Need): string => RULES[need][3]

const gives = (grants: readonly Grant[], need: Need, topic: string): boolean =>
  RULES[need][2].some((action) => isGranted(grants, action, topicOf(need, topic)))

/** Whether a delegated credential covers the right. Groups follow its issuer. */
export const isInScope = ({ scope }: Principal, need: Need, name: string): boolean =>
  scope === undefined || RULES[need][0] === GROUP || gives(scope, need, name)

/** Whether the principal has the right on a resource. `authorizer` is null if ACLs are off. */
export function hasRight(
  authorizer: Authorizer | null,
  { principal, identity }: { readonly principal: Principal; readonly identity: Subject },
  need: Need,
  name: string,
): boolean {
  const [type, operation] = RULES[need]
  const { grants, isGateway = false } = principal
  if (!isInScope(principal, need, name)) return false
  if (isGateway) return true
  const hasGrant = grants !== null && gives(grants, need, name)
  if (authorizer === null) return hasGrant || grants === null || type !== TOPIC
  const resource = topicOf(need, name)
  const permits = (wanted: number): boolean =>
    authorizer.allows(identity, wanted, type, resource) ||
    (hasGrant && authorizer.denyingAcl(identity, wanted, type, resource) === null)
  const own = SUBJECT_PREFIX + name
  if (isSubject(need) && authorizer.covers(type, own)) {
    // An ACL that allows all topics covers the subject too, and must not override a topic's denial.
    const isDenied = (at: string): boolean =>
      !authorizer.allows(identity, operation, type, at) &&
      authorizer.denyingAcl(identity, operation, type, at) !== null
    if (isDenied(own) || isDenied(resource)) return false
    if (authorizer.allows(identity, operation, type, own)) return true
    // A topic without ACLs may be open to everyone, but that must not open a subject with ACLs.
    if (!hasGrant && !authorizer.covers(type, resource)) return false
  }
  if (need !== 'create' && need !== 'delete') return permits(operation)
  // As in Kafka, the same operation on the cluster covers all topics.
  if (authorizer.allows(identity, operation, CLUSTER, CLUSTER_NAME)) return true
  return permits(operation) && (need === 'create' || permits(Operation.DESCRIBE))
}
