// CreateDelegationToken (KIP-48) issues a token that authenticates as its owner.
// v2 flexible · v3 tokens for another owner (KIP-373).
import { principalName } from '../../security/identity.ts'
import {
  type CreateDelegationTokenRequest,
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import { namedUser, type NamedPrincipal } from '../admin/tokens.ts'
import type { RequestContext } from './shared/handler.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

const ownerOf = (
  { ownerPrincipalType: type, ownerPrincipalName: name }: CreateDelegationTokenRequest,
  { identity }: RequestContext,
): NamedPrincipal =>
  name ? { principalType: type ?? '', principalName: name } : namedUser(identity.principal)

/** Returns the fields that name a token's requester. Versions before 3 have none. */
export const requesterOf = (principal: string, version: number): object =>
  version < 3
    ? {}
    : { tokenRequesterPrincipalType: 'User', tokenRequesterPrincipalName: principalName(principal) }

/** The CreateDelegationToken API. */
export const createDelegationTokenApi: Api = defineAdminApi({
  key: 38,
  minVersion: 1,
  maxVersion: 3,
  request: createDelegationTokenRequest,
  response: createDelegationTokenResponse,
  async handle(admin, request, context) {
    const owner = ownerOf(request, context)
    const token = await admin.tokens.create(owner, request.renewers, request.maxLifetimeMs)
    return {
      ...owner,
      ...requesterOf(token.requester, context.version),
      issueTimestampMs: token.issueMs,
      expiryTimestampMs: token.expiryMs,
      maxTimestampMs: token.maxMs,
      tokenId: token.tokenId,
      hmac: token.hmac,
    }
  },
  failure: (request, { errorCode }, context) => ({
    errorCode,
    ...ownerOf(request, context),
    ...requesterOf(context.identity.principal, context.version),
    issueTimestampMs: -1,
    expiryTimestampMs: -1,
    maxTimestampMs: -1,
  }),
})
