// DescribeDelegationToken (41), versions 1-3. v2 flexible. Refused without authentication.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeDelegationTokenRequest,
  DescribeDelegationTokenResponse,
} from '../../wire/messages/41-describe-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers DescribeDelegationToken. */
export const describeDelegationToken: Handler<
  DescribeDelegationTokenRequest,
  Input<DescribeDelegationTokenResponse>
> = () => ({ errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, tokens: [] })
