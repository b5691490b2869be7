// Lists a caller's rights as operations of Kafka's ACLs. Nothing is audited. A right that a `Need`
// stands for follows needs.ts. The others exist only on admin routes, where no grant gives them.
import type { ResourceKind, Right } from '../../src/ports/gateway-session.ts'
import { CLUSTER_NAME, Operation, ResourceType } from '../../src/security/acl/acl.ts'
import type { Caller } from './caller.ts'
import { isInScope, type Need } from './needs.ts'

const OPERATIONS: Readonly<Record<Right, number>> = {
  read: Operation.READ,
  write: Operation.WRITE,
  create: Operation.CREATE,
  delete: Operation.DELETE,
  alter: Operation.ALTER,
  describe: Operation.DESCRIBE,
  describeConfigs: Operation.DESCRIBE_CONFIGS,
  alterConfigs: Operation.ALTER_CONFIGS,
}

type Needs = Partial<Record<Right, Need | null>>

const CONFIGS = { describeConfigs: null, alterConfigs: null }

/** The resource type of each kind, and the rights that apply to it. */
const KINDS: Readonly<Record<ResourceKind, readonly [type: number, Needs]>> = {
  cluster: [
    ResourceType.CLUSTER,
    { create: null, delete: null, alter: null, describe: 'monitor', ...CONFIGS },
  ],
  topic: [
    ResourceType.TOPIC,
    {
      read: 'read',
      write: 'write',
      create: 'create',
      delete: 'delete',
      alter: null,
      describe: 'describe',
      describeConfigs: 'settings',
      alterConfigs: 'alter',
    },
  ],
  group: [
    ResourceType.GROUP,
    { read: 'consume', delete: null, describe: 'fetchOffsets', ...CONFIGS },
  ],
  subject: [
    ResourceType.TOPIC,
    {
      read: 'readSubject',
      write: 'writeSubject',
      delete: 'deleteSubject',
      describe: 'readSubject',
      alterConfigs: 'alterSubject',
    },
  ],
  transaction: [ResourceType.TRANSACTIONAL_ID, { write: null, describe: null }],
}

/** The operations that imply another. `Authorizer.allowsAny` leaves them out. */
const IMPLIED_BY: Readonly<Record<number, readonly number[]>> = {
  [Operation.DESCRIBE]: [Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER],
  [Operation.DESCRIBE_CONFIGS]: [Operation.ALTER_CONFIGS],
}

/** Whether the caller has every right. There is no caller if authentication is off. */
export function isUnrestricted(caller: Caller | undefined): boolean {
  if (caller === undefined) return true
  const { scope, grants, mechanism, user } = caller.principal
  if (scope !== undefined) return false
  return caller.authorizer?.isSuperUser(user) ?? (grants === null && mechanism !== 'none')
}

/** Returns the rights on a resource. A null name asks for those on any resource of the kind. */
export function rightsOn(
  caller: Caller | undefined,
  kind: ResourceKind,
  name: string | null,
): Right[] {
  const [type, needs] = KINDS[kind]
  const rights = Object.keys(needs) as Right[]
  if (caller === undefined || isUnrestricted(caller)) return rights
  const { authorizer, identity, principal } = caller
  const named = kind === 'cluster' ? CLUSTER_NAME : name
  const held = [...(principal.grants ?? []), ...(principal.scope ?? [])]
  // The shortest name that each grant covers represents it.
  const names =
    named === null ? ['', ...held.map(({ topics }) => topics.replace('*', ''))] : [named]
  // On admin routes, a resource without ACLs is open only to cluster users.
  const isUser = principal.grants === null && principal.mechanism !== 'none'
  const needsAcl = !isUser && named !== null && authorizer?.covers(type, named) === false
  return rights.filter((right) => {
    const need = needs[right] ?? null
    if (need !== null && names.some((one) => caller.may(need, one))) return true
    const isCovered =
      need === null
        ? principal.scope === undefined && !needsAcl
        : names.some((one) => isInScope(principal, need, one))
    if (authorizer === null || !isCovered) return false
    const operation = need === 'readSubject' ? Operation.DESCRIBE : OPERATIONS[right]
    if (named !== null) return need === null && authorizer.allows(identity, operation, type, named)
    const sufficient = [operation, ...(IMPLIED_BY[operation] ?? [])]
    return sufficient.some((one) => authorizer.allowsAny(identity, one, type))
  })
}
