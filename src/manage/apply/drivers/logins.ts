// Revokes users, and the certificates of those that no longer have one. Files never admit a revoked
// user again, because that would revive all its old credentials.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../base/errors.ts'
import type { AccessChange } from '../../../ports/admin/security.ts'
import { certificatesOf, userPrincipal } from '../../../security/identity.ts'
import { changeAccess, revocationsOf } from '../../client/admin/access.ts'
import { commandLine } from '../../shell.ts'
import {
  keyOf,
  type Change,
  type Claim,
  type Driver,
  type Fields,
  type Item,
  type Run,
  type State,
} from '../model.ts'
import type { Fault } from '../resource.ts'
import { listsOf } from './rights.ts'

/** The fields of a revoked login. */
export const REVOKED: Fields = { revoked: 'true' }
/** The edit that ends a login's certificates. */
export const NO_CERTIFICATES = { field: 'certificates', to: 'refused' } as const

/** The state of certificates that a person has revoked. Files never lift it. */
export const BARRED = 'revoked'

const UNKNOWN =
  'it had no password, token, ACL or role; make sure that its logins have exactly this name'

/** Tells how to end a revocation. */
export const revokedText = (subject: string): string =>
  `${subject} is revoked until you run: ${commandLine('stratalog', 'user', 'admit', subject)}`

/** Warns of the declared users that cannot log in. */
export function lockedOut(items: readonly Item[], states: ReadonlyMap<string, State>): Fault[] {
  return items.flatMap((item) => {
    const { type, name, method, resource } = item
    if (type !== 'login' || method === 'password' || item.fields === REVOKED) return []
    const { revoked, certificates } = states.get(keyOf(item))?.fields ?? {}
    if (!revoked && !(certificates === BARRED && method === 'certificate')) return []
    const subject = revoked ? userPrincipal(name) : certificatesOf(userPrincipal(name))
    return { origin: resource.origin, path: [], message: revokedText(subject) }
  })
}

/** Warns of certificates that a change revives, or that may stand beside a new password. */
export function oldCertificates(
  changes: readonly Change[],
  states: readonly State[],
  claims: readonly Claim[],
): Fault[] {
  const granted = new Set(states.flatMap(listsOf))
  const known = new Set(claims.map(keyOf))
  return changes.flatMap(({ type, name, item, state, edits }) => {
    if (item === undefined) return []
    const warning = (message: string): Fault => ({
      origin: item.resource.origin,
      path: [],
      message,
    })
    if (type === 'login' && edits.some(({ to }) => to === undefined))
      return warning(`earlier certificates of ${name} work again, unless their keys are revoked`)
    const hadRights = granted.has(`acl ${userPrincipal(name)}`) && !known.has(`login ${name}`)
    if (type !== 'user' || state || !hadRights) return []
    const remedy = commandLine('stratalog', 'user', 'revoke', certificatesOf(userPrincipal(name)))
    return warning(`${name} had rights without a password; end any certificate with: ${remedy}`)
  })
}

/** Warns of the users that leave their provider. No change ends only a user's tokens. */
export function oldTokens(items: readonly Item[], claims: readonly Claim[]): Fault[] {
  const isExternal = ({ method }: Item | Claim): boolean => method === 'external'
  const left = new Set(claims.filter(isExternal).map(keyOf))
  for (const item of items)
    if (isExternal(item) || item.fields === REVOKED) left.delete(keyOf(item))
  return items
    .filter((item) => left.has(keyOf(item)))
    .map(({ name, resource: { origin } }) => {
      const message = `a provider's tokens for ${name} still work; disable the user there`
      return { origin, path: [], message }
    })
}

const requestsOf = ({ name, edits }: Change): AccessChange[] =>
  edits.map(({ field, to }) =>
    field === 'revoked'
      ? { action: 'revoke', subject: userPrincipal(name) }
      : { action: to ? 'refuse' : 'admit', subject: certificatesOf(userPrincipal(name)) },
  )

async function sendAccess(run: Run, change: Change, request: AccessChange): Promise<void> {
  const { item, resource } = change
  // Of the two names of a certificate, one is always unknown.
  const isExact = resource?.kind === 'User' && resource.spec.authentication !== 'certificate'
  const onUnknown = (): Promise<void> => {
    if (isExact && request.action === 'revoke') run.warn?.(change, UNKNOWN)
    return Promise.resolve()
  }
  run.client.stopped.throwIfAborted()
  run.demandLead?.()
  try {
    const warning = await changeAccess(run.client, request, onUnknown)
    if (warning) run.warn?.(change, warning.replace('warning: ', '').trim())
  } catch (error) {
    if (!(error instanceof OperatingError || error instanceof KafkaError)) throw error
    // Brokers without logins accept no certificate.
    const isMoot = error instanceof KafkaError && error.code === ErrorCode.SECURITY_DISABLED
    if (!isMoot || item?.fields === REVOKED) run.fail(change, error.message)
  }
}

/** Names, with their revocations. */
export const logins: Driver = {
  async read({ client }, wanted) {
    const { revoked, barred } = await revocationsOf(client)
    return [...(wanted?.keys() ?? [])].map((name) => {
      const principal = userPrincipal(name)
      const fields = {
        ...(revoked.has(principal) && { revoked: 'except for a password' }),
        ...(barred.has(principal) && REVOKED),
        ...(revoked.has(certificatesOf(principal)) && { certificates: NO_CERTIFICATES.to }),
        ...(barred.has(certificatesOf(principal)) && { certificates: BARRED }),
      }
      return { type: 'login', name, fields }
    })
  },

  async write(run, changes) {
    for (const change of changes)
      for (const request of requestsOf(change)) await sendAccess(run, change, request)
  },
}
