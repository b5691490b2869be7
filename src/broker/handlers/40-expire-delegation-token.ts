// ExpireDelegationToken (KIP-48) sets a token's expiry. A negative period removes the token.
// v2 flexible.
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '../../wire/messages/40-expire-delegation-token.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The ExpireDelegationToken API. */
export const expireDelegationTokenApi: Api = defineApi({
  key: 40,
  minVersion: 1,
  maxVersion: 2,
  request: expireDelegationTokenRequest,
  response: expireDelegationTokenResponse,
  access: perResource('The client must be the owner, the requester or a renewer of the token.'),
  handler:
    ({ authentication: { tokens } }) =>
    async ({ hmac, expiryTimePeriodMs }, { identity }) => {
      const { code, expiryMs } = await tokens.expire(identity, hmac, expiryTimePeriodMs)
      return { errorCode: code, expiryTimestampMs: expiryMs }
    },
})
