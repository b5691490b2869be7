// CreateDelegationToken (38), versions 1-3 (KIP-48). v2 flexible · v3 for another owner (KIP-373).
// Tokens stand for a user who has proved who he is. There is no authentication, so none are given.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  CreateDelegationTokenRequest,
  CreateDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** The principal of every client that has not authenticated, as Kafka names it. */
const ANONYMOUS = { type: 'User', name: 'ANONYMOUS' }

/** Answers CreateDelegationToken. */
export const createDelegationToken: Handler<
  CreateDelegationTokenRequest,
  Input<CreateDelegationTokenResponse>
> = (_, { version }) => ({
  errorCode: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  principalType: ANONYMOUS.type,
  principalName: ANONYMOUS.name,
  ...(version >= 3
    ? { tokenRequesterPrincipalType: ANONYMOUS.type, tokenRequesterPrincipalName: ANONYMOUS.name }
    : {}),
  issueTimestampMs: -1,
  expiryTimestampMs: -1,
  maxTimestampMs: -1,
  tokenId: '',
  hmac: new Uint8Array(0),
})
