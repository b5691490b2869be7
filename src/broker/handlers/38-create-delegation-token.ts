// CreateDelegationToken (KIP-48) issues a token that authenticates as its owner. Anonymous clients
// and clients that authenticated with a token cannot request one.
// v2 flexible · v3 tokens for another owner (KIP-373).
import { ErrorCode } from '../../base/error-codes.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import { principalName, userPrincipal } from '../../security/identity.ts'
import { userNameProblem } from '../../security/sasl/user-name.ts'
import type { CreatableRenewers } from '../../wire/messages/38-create-delegation-token.ts'
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

const RENEWERS_MAX = 32

/** Returns the error code for the principals that a request names, or null. */
function principalsError(principals: readonly CreatableRenewers[]): number | null {
  if (principals.some(({ principalType }) => principalType !== 'User')) {
    return ErrorCode.INVALID_PRINCIPAL_TYPE
  }
  const isValid = principals.every((named) => userNameProblem(named.principalName) === null)
  return isValid ? null : ErrorCode.INVALID_REQUEST
}

/** The CreateDelegationToken API. */
export const createDelegationTokenApi: Api = defineApi({
  key: 38,
  minVersion: 1,
  maxVersion: 3,
  request: createDelegationTokenRequest,
  response: createDelegationTokenResponse,
  access: perResource('A token for another owner needs CreateTokens on that user.'),
  handler:
    ({ authentication: { tokens } }) =>
    async (request, { identity, access, version }) => {
      const requester = identity.principal
      const named = request.ownerPrincipalName
        ? {
            principalType: request.ownerPrincipalType ?? '',
            principalName: request.ownerPrincipalName,
          }
        : { principalType: 'User', principalName: principalName(requester) }
      const owner = `${named.principalType}:${named.principalName}`
      const ownerError = (): number | null =>
        access.denial(Operation.CREATE_TOKENS, ResourceType.USER, owner)?.errorCode ??
        principalsError([named])
      const renewers = request.renewers.map((renewer) => userPrincipal(renewer.principalName))
      const token =
        tokens.refusal(identity) ??
        (owner === requester ? null : ownerError()) ??
        (renewers.length > RENEWERS_MAX ? ErrorCode.INVALID_REQUEST : null) ??
        principalsError(request.renewers) ??
        (await tokens.create({ owner, requester, renewers }, request.maxLifetimeMs))
      const principals = {
        ...named,
        ...(version >= 3 && {
          tokenRequesterPrincipalType: 'User',
          tokenRequesterPrincipalName: principalName(requester),
        }),
      }
      if (typeof token === 'number') {
        const times = { issueTimestampMs: -1, expiryTimestampMs: -1, maxTimestampMs: -1 }
        return { errorCode: token, ...principals, ...times }
      }
      return {
        ...principals,
        issueTimestampMs: token.issueMs,
        expiryTimestampMs: token.expiryMs,
        maxTimestampMs: token.maxMs,
        tokenId: token.tokenId,
        hmac: tokens.hmacOf(token),
      }
    },
})
