// Manages delegation tokens (KIP-48), which authenticate as their owner. Anonymous clients and
// clients that authenticated with a token are refused. As in Kafka, a listing includes the HMACs,
// so the right to describe a token is the right to use it.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { managersOf } from '../../cluster/security/revoked.ts'
import type { StoredToken } from '../../cluster/security/security-records.ts'
import type { TokenOutcome } from '../../cluster/security/tokens.ts'
import type { Reach } from '../../ports/admin/security.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Rights } from '../../security/acl/guard.ts'
import { principalName } from '../../security/identity.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import { demandGuarded, record, type Actor } from './actor.ts'

/** A principal in two parts. Only the type `User` is valid. */
export interface NamedPrincipal {
  readonly principalType: string
  readonly principalName: string
}

/** A token with its password. */
export interface Token extends StoredToken {
  readonly hmac: Uint8Array
}

const RENEWERS_MAX = 32

/** Splits the principal of a user. */
export const namedUser = (principal: string): NamedPrincipal => ({
  principalType: 'User',
  principalName: principalName(principal),
})

const textOf = (named: NamedPrincipal): string => `${named.principalType}:${named.principalName}`

const tokenError = (code: number): KafkaError =>
  new KafkaError(code, `The request for delegation tokens failed: ${errorName(code)}`)

/** Returns the error code for the principals that a request names, or null. */
function principalsError(principals: readonly NamedPrincipal[]): number | null {
  if (principals.some(({ principalType }) => principalType !== 'User')) {
    return ErrorCode.INVALID_PRINCIPAL_TYPE
  }
  const isValid = principals.every((named) => userNameProblem(named.principalName) === null)
  return isValid ? null : ErrorCode.INVALID_REQUEST
}

/** Decides whether an ACL discloses the token of another user, and audits the disclosure. */
function isDisclosed(access: Rights, { tokenId, owner }: StoredToken): boolean {
  const held = [
    { operation: Operation.DESCRIBE, resourceType: ResourceType.DELEGATION_TOKEN, name: tokenId },
    { operation: Operation.DESCRIBE_TOKENS, resourceType: ResourceType.USER, name: owner },
  ].find((right) => access.allows(right.operation, right.resourceType, right.name))
  if (held !== undefined) access.record(held, true)
  return held !== undefined
}

/** The operations on delegation tokens. */
export class TokenAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /**
   * Lists the tokens that one of `managers` owns, requested or may renew, or all for null. Another
   * user's token needs Describe on it or DescribeTokens on its owner.
   */
  list(managers: readonly NamedPrincipal[] | null = null): Token[] {
    const { access, authentication, image } = this.#actor
    const code = authentication.tokens.refusal(access.identity)
    if (code !== null) throw tokenError(code)
    demandGuarded(this.#actor)
    const wanted = new Set(managers?.map(textOf))
    const visible = [...image().security.tokens.values()].filter((token) => {
      const own = managersOf(token)
      if (managers !== null && !own.some((principal) => wanted.has(principal))) return false
      return own.includes(access.identity.principal) || isDisclosed(access, token)
    })
    return visible.map((token) => ({ ...token, hmac: authentication.tokens.hmacOf(token) }))
  }

  /** A token for another owner needs CreateTokens on that user. */
  async create(
    owner: NamedPrincipal,
    renewers: readonly NamedPrincipal[],
    lifetimeMs: number,
  ): Promise<Token> {
    const { access } = this.#actor
    const { tokens } = this.#actor.authentication
    const { principal: requester, certificateKey = [] } = access.identity
    const bound = renewers.map(textOf).concat(certificateKey)
    const principals = { owner: textOf(owner), requester, renewers: bound }
    if (principals.owner !== requester) demandGuarded(this.#actor)
    const ownerError = (): number | null =>
      access.denial(Operation.CREATE_TOKENS, ResourceType.USER, principals.owner)?.errorCode ??
      principalsError([owner])
    // A token would shed the provider's roles, and with them their denies.
    const ownError = access.identity.roles ? ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED : null
    const token =
      tokens.refusal(access.identity) ??
      (principals.owner === requester ? ownError : ownerError()) ??
      (renewers.length > RENEWERS_MAX ? ErrorCode.INVALID_REQUEST : null) ??
      principalsError(renewers) ??
      (await tokens.create(access, principals, lifetimeMs))
    const [tokenId, code, maxTimestampMs] =
      typeof token === 'number' ? ['', token, -1] : [token.tokenId, ErrorCode.NONE, token.maxMs]
    const content = { owner: owner.principalName, renewers, maxTimestampMs }
    await record(this.#actor, () => [[`DelegationToken:${tokenId}`, code, content]])
    if (typeof token === 'number') throw tokenError(token)
    return { ...token, hmac: tokens.hmacOf(token) }
  }

  /** Extends a token up to its maximum lifetime. Only its owner, requester and renewers may. */
  renew(hmac: Uint8Array, periodMs: number): Promise<TokenOutcome> {
    return this.#actor.authentication.tokens.renew(this.#actor.access, hmac, periodMs)
  }

  /** Sets a token's expiry, under the same rule. An administrator may also remove it. */
  async expire(hmac: Uint8Array, periodMs: number): Promise<TokenOutcome & Partial<Reach>> {
    const { access, authentication } = this.#actor
    const mayAlter = access.isEnabled && access.allows(Operation.ALTER, ResourceType.CLUSTER)
    const { tokens, sessions } = authentication
    const outcome = await tokens.expire(access, hmac, periodMs, periodMs < 0 && mayAlter)
    const isRemoved = periodMs < 0 && outcome.code === ErrorCode.NONE
    return isRemoved ? { ...outcome, ...(await sessions.reach()) } : outcome
  }
}
