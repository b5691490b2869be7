// Grants, as written in keys and tokens: `read:orders`, `write:logs.*`, `admin:*`. Access is denied
// by default. No action implies another, so `write` does not include `read`.

/** An action on a topic. `admin` creates and deletes topics. */
export type Action = 'read' | 'write' | 'admin'

const ACTIONS: readonly Action[] = ['read', 'write', 'admin']

/** Permission for one action on the topics that match a pattern. */
export interface Grant {
  readonly action: Action
  /** A topic name, or a prefix followed by `*`. */
  readonly topics: string
}

/** An authenticated client. */
export interface Principal {
  /** Identifies the client in logs and quotas. */
  readonly name: string
  readonly grants: readonly Grant[]
  /** Set for holders of a gateway-issued token or link. They cannot create further credentials. */
  readonly isDelegated?: true
}

/** Maximum lifetime of a gateway-issued token. It is short because tokens appear in URLs. */
export const TOKEN_S_MAX = 3_600
/** Maximum lifetime of a link. Only changing the secret revokes a link. */
export const LINK_S_MAX: number = 7 * 86_400

const GRANT = /^(read|write|admin):([\w.-]{0,249}\*?)$/

/** Parses a grant. Returns null if it is malformed. */
export function parseGrant(text: string): Grant | null {
  const [, word, topics = ''] = GRANT.exec(text) ?? []
  const action = ACTIONS.find((candidate) => candidate === word)
  return action === undefined || topics === '' ? null : { action, topics }
}

/** Formats a grant as `action:topics`. */
export const grantText = ({ action, topics }: Grant): string => `${action}:${topics}`

/** Whether `pattern` matches every topic that `wanted` matches. */
const covers = (pattern: string, wanted: string): boolean =>
  pattern.endsWith('*') ? wanted.startsWith(pattern.slice(0, -1)) : pattern === wanted

/** Whether the principal may perform `action` on `topic`. */
export const mayDo = ({ grants }: Principal, action: Action, topic: string): boolean =>
  !topic.includes('*') &&
  grants.some((held) => held.action === action && covers(held.topics, topic))

/** Whether the principal holds a grant and may therefore delegate it. */
export const mayGrant = ({ grants }: Principal, { action, topics }: Grant): boolean =>
  grants.some((held) => held.action === action && covers(held.topics, topics))
