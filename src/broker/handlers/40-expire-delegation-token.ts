// ExpireDelegationToken always fails because the Kafka listener has no authentication.
// v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  ExpireDelegationTokenRequest,
  ExpireDelegationTokenResponse,
} from '../../wire/messages/40-expire-delegation-token.ts'
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from '../../wire/messages/40-expire-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles ExpireDelegationToken. */
const expireDelegationToken: Handler<
  ExpireDelegationTokenRequest,
  Input<ExpireDelegationTokenResponse>
> = () => ({
  errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  expiryTimestampMs: -1,
})

/** The ExpireDelegationToken API. */
export const expireDelegationTokenApi: Api = defineApi({
  key: 40,
  minVersion: 1,
  maxVersion: 2,
  request: expireDelegationTokenRequest,
  response: expireDelegationTokenResponse,
  handler: () => expireDelegationToken,
})
