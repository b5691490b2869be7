// Principals and their grants, as written in keys and tokens: `read:orders`, `write:logs.*`,
// `admin:*`. A grant is shorthand for an ACL that allows, and the cluster's ACL engine evaluates
// it. No action implies another, so `write` does not include `read`.
import {
  Operation,
  PatternType,
  Permission,
  ResourceType,
  WILDCARD,
  WILDCARD_PRINCIPAL,
  type Acl,
} from '../../src/security/acl/acl.ts'
import { Authorizer } from '../../src/security/acl/authorizer.ts'

/** An action on a topic. `admin` creates and deletes topics. */
export type Action = 'read' | 'write' | 'admin'

/** All actions. */
export const ACTIONS: readonly Action[] = ['read', 'write', 'admin']

/** The operation that represents each action. needs.ts lists all rights that an action gives. */
export const OPERATIONS: Readonly<Record<Action, number>> = {
  read: Operation.READ,
  write: Operation.WRITE,
  admin: Operation.CREATE,
}

/** Permission for one action on the topics that match a pattern. */
export interface Grant {
  readonly action: Action
  /** A topic name, or a prefix followed by `*`. */
  readonly topics: string
}

/** An authenticated client. */
export interface Principal {
  /** Identifies the client in the quotas of the auth settings. */
  readonly name: string
  /** Identifies it in ACLs, cluster quotas and the audit log, such as `User:alice`. */
  readonly user: string
  /** The brokers' name for the same person, if it differs. Its revocation applies too. */
  readonly alias?: string
  readonly mechanism: string
  /** The delegation token that has logged in for the user. */
  readonly tokenId?: string
  /** Null for a cluster user, who has the same rights as over the Kafka protocol. */
  readonly grants: readonly Grant[] | null
  /** Limits the holder of a gateway-issued token or signed URL, who cannot create further ones. */
  readonly scope?: readonly Grant[]
  /** The stamp of the password, or of the API key, behind this credential. */
  readonly stamp?: string | null
  readonly keyStamp?: string
  /** The issuer in the auth settings, or the key of the certificate, behind this credential. */
  readonly issuer?: string
  readonly certificateKey?: string
  /** The roles that an identity provider has given. */
  readonly roles?: readonly string[]
  /** The authorizer's `denyStamp` at the time when roles without ACLs were left out. */
  readonly denyStamp?: number
  /** Wall time at which the credential ends. */
  readonly expiresAtMs?: number | null
  /** Marks a token or signed URL that names no valid user. A secured cluster refuses it. */
  readonly isUnbound?: boolean
  /** Whether a browser could send the credential for a page of another site. */
  readonly isAmbient?: boolean
  /**
   * Marks a trusted gateway. It has checked its users, and a deny for `User:*` must not stop it.
   */
  readonly isGateway?: boolean
}

/** Maximum lifetime of a gateway-issued token. It is short because tokens appear in URLs. */
export const TOKEN_S_MAX = 3_600
/** Maximum lifetime of a signed URL. */
export const SIGNED_URL_S_MAX: number = 7 * 86_400

const GRANT = /^(read|write|admin):([\w.-]{0,249}\*?)$/

/** Parses a grant. Returns null if it is malformed. */
export function parseGrant(text: string): Grant | null {
  const [, word, topics = ''] = GRANT.exec(text) ?? []
  const action = ACTIONS.find((candidate) => candidate === word)
  return action === undefined || topics === '' ? null : { action, topics }
}

/** Formats a grant as `action:topics`. */
export const grantText = ({ action, topics }: Grant): string => `${action}:${topics}`

/** Whether `held` allows everything that `wanted` does. */
export const covers = ({ action, topics }: Grant, wanted: Grant): boolean =>
  action === wanted.action &&
  (topics.endsWith('*') ? wanted.topics.startsWith(topics.slice(0, -1)) : topics === wanted.topics)

function aclOf({ action, topics }: Grant): Acl {
  const isPrefix = topics !== WILDCARD && topics.endsWith('*')
  return {
    resourceType: ResourceType.TOPIC,
    resourceName: isPrefix ? topics.slice(0, -1) : topics,
    patternType: isPrefix ? PatternType.PREFIXED : PatternType.LITERAL,
    principal: WILDCARD_PRINCIPAL,
    host: WILDCARD,
    operation: OPERATIONS[action],
    permission: Permission.ALLOW,
  }
}

const GRANTS_ONLY = { isEnabled: true, superUsers: [], allowsIfNoAcl: false }
const HOLDER = { principal: 'User:holder', host: '' }
const AUTHORIZERS = new WeakMap<readonly Grant[], Authorizer>()

/** Whether the grants allow `action` on `topic`. */
export function isGranted(grants: readonly Grant[], action: Action, topic: string): boolean {
  let authorizer = AUTHORIZERS.get(grants)
  if (authorizer === undefined) {
    const rules = { acls: grants.map(aclOf), roleMembers: [] }
    authorizer = new Authorizer(GRANTS_ONLY, () => rules)
    AUTHORIZERS.set(grants, authorizer)
  }
  return (
    !topic.includes('*') && authorizer.allows(HOLDER, OPERATIONS[action], ResourceType.TOPIC, topic)
  )
}
