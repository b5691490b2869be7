// RenewDelegationToken always fails because the Kafka listener has no authentication.
// v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  RenewDelegationTokenRequest,
  RenewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles RenewDelegationToken. */
const renewDelegationToken: Handler<
  RenewDelegationTokenRequest,
  Input<RenewDelegationTokenResponse>
> = () => ({
  errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  expiryTimestampMs: -1,
})

/** The RenewDelegationToken API. */
export const renewDelegationTokenApi: Api = defineApi({
  key: 39,
  minVersion: 1,
  maxVersion: 2,
  request: renewDelegationTokenRequest,
  response: renewDelegationTokenResponse,
  handler: () => renewDelegationToken,
})
