// ExpireDelegationToken (KIP-48) sets a token's expiry. A negative period removes the token.
// v2 flexible.
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '../../wire/messages/40-expire-delegation-token.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The ExpireDelegationToken API. */
export const expireDelegationTokenApi: Api = defineAdminApi({
  key: 40,
  minVersion: 1,
  maxVersion: 2,
  request: expireDelegationTokenRequest,
  response: expireDelegationTokenResponse,
  async handle(admin, { hmac, expiryTimePeriodMs }) {
    const { code, expiryMs } = await admin.tokens.expire(hmac, expiryTimePeriodMs)
    return { errorCode: code, expiryTimestampMs: expiryMs }
  },
})
