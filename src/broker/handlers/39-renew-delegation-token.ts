// RenewDelegationToken (39), versions 1-2. v2 flexible. Refused without authentication.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  RenewDelegationTokenRequest,
  RenewDelegationTokenResponse,
} from '../../wire/messages/39-renew-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers RenewDelegationToken. */
export const renewDelegationToken: Handler<
  RenewDelegationTokenRequest,
  Input<RenewDelegationTokenResponse>
> = () => ({
  errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  expiryTimestampMs: -1,
})
