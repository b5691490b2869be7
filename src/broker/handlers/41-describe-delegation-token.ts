// DescribeDelegationToken (KIP-48) lists tokens with their HMACs.
// v2 flexible · v3 the requester (KIP-373).
import { KEY_PREFIX } from '../../security/identity.ts'
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import { namedUser } from '../admin/tokens.ts'
import { requesterOf } from './38-create-delegation-token.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeDelegationToken API. */
export const describeDelegationTokenApi: Api = defineAdminApi({
  key: 41,
  minVersion: 1,
  maxVersion: 3,
  request: describeDelegationTokenRequest,
  response: describeDelegationTokenResponse,
  handle: (admin, { owners }, { version }) => ({
    tokens: admin.tokens.list(owners).map((token) => ({
      ...namedUser(token.owner),
      ...requesterOf(token.requester, version),
      issueTimestamp: token.issueMs,
      expiryTimestamp: token.expiryMs,
      maxTimestamp: token.maxMs,
      tokenId: token.tokenId,
      hmac: token.hmac,
      renewers: token.renewers.filter((one) => !one.startsWith(KEY_PREFIX)).map(namedUser),
    })),
  }),
  failure: (_, { errorCode }) => ({ errorCode }),
})
