// RenewDelegationToken (KIP-48) extends a token, up to its maximum lifetime.
// v2 flexible.
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import { perResource } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The RenewDelegationToken API. */
export const renewDelegationTokenApi: Api = defineApi({
  key: 39,
  minVersion: 1,
  maxVersion: 2,
  request: renewDelegationTokenRequest,
  response: renewDelegationTokenResponse,
  access: perResource('The client must be the owner, the requester or a renewer of the token.'),
  handler:
    ({ authentication: { tokens } }) =>
    async ({ hmac, renewPeriodMs }, { identity }) => {
      const { code, expiryMs } = await tokens.renew(identity, hmac, renewPeriodMs)
      return { errorCode: code, expiryTimestampMs: expiryMs }
    },
})
