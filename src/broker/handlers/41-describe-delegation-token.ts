// DescribeDelegationToken (KIP-48) lists tokens with their HMACs. As in Kafka, the right to
// describe a token is therefore the right to use it.
// v2 flexible · v3 the requester (KIP-373).
import type { StoredToken } from '../../cluster/security/security-records.ts'
import { managersOf } from '../../cluster/security/tokens.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access } from '../../security/acl/guard.ts'
import { principalName } from '../../security/identity.ts'
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const named = (principal: string): { principalType: string; principalName: string } => ({
  principalType: 'User',
  principalName: principalName(principal),
})

/** Decides whether an ACL discloses the token of another user, and audits the disclosure. */
function isDisclosed(access: Access, { tokenId, owner }: StoredToken): boolean {
  const rights = [
    { operation: Operation.DESCRIBE, resourceType: ResourceType.DELEGATION_TOKEN, name: tokenId },
    { operation: Operation.DESCRIBE_TOKENS, resourceType: ResourceType.USER, name: owner },
  ]
  const held = rights.find((right) =>
    access.allows(right.operation, right.resourceType, right.name),
  )
  if (held !== undefined) access.record(held, true)
  return held !== undefined
}

/** The DescribeDelegationToken API. */
export const describeDelegationTokenApi: Api = defineApi({
  key: 41,
  minVersion: 1,
  maxVersion: 3,
  request: describeDelegationTokenRequest,
  response: describeDelegationTokenResponse,
  access: perResource("Another user's token needs Describe on it or DescribeTokens on its owner."),
  handler:
    ({ authentication: { tokens }, image }) =>
    ({ owners }, { identity, access, version }) => {
      const errorCode = tokens.refusal(identity)
      if (errorCode !== null) return { errorCode }
      const wanted = new Set(owners?.map((one) => `${one.principalType}:${one.principalName}`))
      const visible = [...image().security.tokens.values()].filter((token) => {
        const managers = managersOf(token)
        if (owners !== null && !managers.some((principal) => wanted.has(principal))) return false
        return managers.includes(identity.principal) || isDisclosed(access, token)
      })
      return {
        tokens: visible.map((token) => ({
          ...named(token.owner),
          ...(version >= 3 && {
            tokenRequesterPrincipalType: 'User',
            tokenRequesterPrincipalName: principalName(token.requester),
          }),
          issueTimestamp: token.issueMs,
          expiryTimestamp: token.expiryMs,
          maxTimestamp: token.maxMs,
          tokenId: token.tokenId,
          hmac: tokens.hmacOf(token),
          renewers: token.renewers.map(named),
        })),
      }
    },
})
