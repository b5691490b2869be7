// Reads the groups of a verified token. The group `ops` is the role `Role:ops`. A role can deny, so
// a token whose groups are incomplete or unreadable is refused. Some providers omit an empty claim,
// so an absent one is only logged.
import type { Telemetry } from '../../ports/telemetry.ts'

type Claims = Readonly<Record<string, unknown>>

const memberOf = (value: unknown, name: string): unknown =>
  typeof value === 'object' && value !== null && Object.hasOwn(value, name)
    ? (value as Claims)[name]
    : undefined

/** Whether the provider says that it has left out a claim, as Entra ID does above 200 groups. */
export const isLeftOut = (claims: Claims, claim: string): boolean =>
  Boolean(memberOf(claims['_claim_names'], claim) ?? claims[`has${claim}`])

/** `claim` is a name, or a path such as `realm_access.roles`. Without it there are no roles. */
export type RoleReader = (
  claims: Claims,
  claim: string | undefined,
) => { readonly roles?: readonly string[] } | { readonly problem: string }

/** Creates the reader for one issuer. It logs only the first token without the claim. */
export function roleReader(log?: Telemetry['log']): RoleReader {
  let isLogged = false
  return (claims, claim) => {
    if (!claim) return {}
    if (isLeftOut(claims, claim))
      return { problem: `the provider has left out the claim ${claim}; have it send fewer groups` }
    const value = memberOf(claims, claim) ?? claim.split('.').reduce<unknown>(memberOf, claims)
    if (value === undefined && !isLogged) {
      isLogged = true
      log?.('warn', 'token has no groups claim', { issuer: String(claims['iss']), claim })
    }
    const roles = [value ?? []].flat()
    return roles.every((role) => typeof role === 'string')
      ? { roles }
      : { problem: `the claim ${claim} must be a name or a list of names` }
  }
}
