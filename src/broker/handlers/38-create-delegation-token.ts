// CreateDelegationToken (KIP-48) always fails. Tokens require an authenticated user, and the Kafka
// listener has no authentication.
// v2 flexible · v3 tokens for another owner (KIP-373).
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  CreateDelegationTokenRequest,
  CreateDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from '../../wire/messages/38-create-delegation-token.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Kafka's principal for unauthenticated clients. */
const ANONYMOUS = { type: 'User', name: 'ANONYMOUS' }

/** Handles CreateDelegationToken. */
const createDelegationToken: Handler<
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

/** The CreateDelegationToken API. */
export const createDelegationTokenApi: Api = defineApi({
  key: 38,
  minVersion: 1,
  maxVersion: 3,
  request: createDelegationTokenRequest,
  response: createDelegationTokenResponse,
  handler: () => createDelegationToken,
})
