// Reads the groups of a verified token. The group `ops` is the role `Role:ops`. A role can deny, so
// a token whose groups are incomplete or unreadable is refused.
type Claims = Readonly<Record<string, unknown>>

const memberOf = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? (value as Claims)[name]
    : undefined

/** `claim` is a name, or a path such as `realm_access.roles`. Without it there are no roles. */
export function rolesOf(
  claims: Claims,
  claim: string | undefined,
): { readonly roles?: readonly string[] } | { readonly problem: string } {
  if (!claim) return {}
  // OpenID Connect's distributed claims, which Entra ID uses above 200 groups.
  if (memberOf(claims['_claim_names'], claim) !== undefined)
    return { problem: `the provider has left out the claim ${claim}; have it send fewer groups` }
  const value = memberOf(claims, claim) ?? claim.split('.').reduce<unknown>(memberOf, claims)
  const roles = [value ?? []].flat()
  return roles.every((role) => typeof role === 'string')
    ? { roles }
    : { problem: `the claim ${claim} must be a name or a list of names` }
}
