// ExpireDelegationToken (40), versions 1-2. v2 flexible. Refused without authentication.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  ExpireDelegationTokenRequest,
  ExpireDelegationTokenResponse,
} from '../../wire/messages/40-expire-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers ExpireDelegationToken. */
export const expireDelegationToken: Handler<
  ExpireDelegationTokenRequest,
  Input<ExpireDelegationTokenResponse>
> = () => ({
  errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  expiryTimestampMs: -1,
})
