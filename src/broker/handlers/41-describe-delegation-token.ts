// DescribeDelegationToken always fails because the Kafka listener has no authentication.
// v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeDelegationTokenRequest,
  DescribeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DescribeDelegationToken. */
const describeDelegationToken: Handler<
  DescribeDelegationTokenRequest,
  Input<DescribeDelegationTokenResponse>
> = () => ({ errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, tokens: [] })

/** The DescribeDelegationToken API. */
export const describeDelegationTokenApi: Api = defineApi({
  key: 41,
  minVersion: 1,
  maxVersion: 3,
  request: describeDelegationTokenRequest,
  response: describeDelegationTokenResponse,
  handler: () => describeDelegationToken,
})
