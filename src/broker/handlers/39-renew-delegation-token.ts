// RenewDelegationToken (KIP-48) extends a token, up to its maximum lifetime.
// v2 flexible.
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The RenewDelegationToken API. */
export const renewDelegationTokenApi: Api = defineAdminApi({
  key: 39,
  minVersion: 1,
  maxVersion: 2,
  request: renewDelegationTokenRequest,
  response: renewDelegationTokenResponse,
  async handle(admin, { hmac, renewPeriodMs }) {
    const { code, expiryMs } = await admin.tokens.renew(hmac, renewPeriodMs)
    return { errorCode: code, expiryTimestampMs: expiryMs }
  },
})
