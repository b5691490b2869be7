// Binds tokens and signed URLs to their issuer. On a secured cluster the holder acts as the issuer,
// within the credential's scope. Every use is decided anew, so the holder loses a right when the
// issuer does. Without a secured cluster only a key binds them. Otherwise the scope alone decides.
import type { Authorizer } from '../../src/security/acl/authorizer.ts'
import { userPrincipal } from '../../src/security/identity.ts'
import type { ApiKeys } from './api-keys.ts'
import type { JwtIssuers } from './jwt.ts'
import { covers, type Grant, type Principal } from './permissions.ts'

/** The signed description of an issuer. It contains no secret. */
export type Binding =
  | { readonly keyStamp: string }
  | Pick<
      Principal,
      | 'user'
      | 'alias'
      | 'tokenId'
      | 'grants'
      | 'stamp'
      | 'expiresAtMs'
      | 'issuer'
      | 'certificateKey'
      | 'roles'
      | 'denyStamp'
    >

/** The verified content of a token or signed URL. */
export interface Delegation {
  readonly name: string
  readonly mechanism: 'gateway-token' | 'link'
  readonly scope: readonly Grant[]
  readonly expiresAtMs: number
  readonly binding: Binding | null
}

/**
 * Describes an issuer. Only the grants that overlap `scope` and the roles that have ACLs are kept,
 * so URLs stay short and disclose little.
 */
export function bindingOf(from: Principal, scope: readonly Grant[], rules?: Authorizer): Binding {
  const { user, keyStamp, issuer, certificateKey, stamp = null, expiresAtMs = null } = from
  if (keyStamp !== undefined) return { keyStamp }
  const roles = from.roles && rules?.withAcls(from.roles)
  const overlaps = (held: Grant): boolean =>
    scope.some((wanted) => covers(held, wanted) || covers(wanted, held))
  return {
    user,
    grants: from.grants?.filter(overlaps) ?? null,
    stamp,
    expiresAtMs,
    ...(from.alias && { alias: from.alias }),
    ...(from.tokenId && { tokenId: from.tokenId }),
    ...(issuer && { issuer }),
    ...(certificateKey && { certificateKey }),
    ...(roles && { roles }),
    ...(rules && roles?.length !== from.roles?.length && { denyStamp: rules.denyStamp }),
  }
}

/** Returns the principal of a credential's holder, or null if its key or provider is gone. */
export function holderOf(
  delegation: Delegation | null,
  { keys, issuers }: { readonly keys: ApiKeys; readonly issuers: JwtIssuers },
): Principal | null {
  if (delegation === null) return null
  const { binding, ...own } = delegation
  if (binding === null) {
    return { ...own, user: userPrincipal(own.name), grants: own.scope, isUnbound: true }
  }
  const issuer = 'keyStamp' in binding ? keys.withStamp(binding.keyStamp) : binding
  if (issuer === null || (issuer.issuer !== undefined && !issuers.named(issuer.issuer))) return null
  const expiresAtMs = Math.min(own.expiresAtMs, issuer.expiresAtMs ?? Infinity)
  return { ...issuer, ...own, expiresAtMs }
}
