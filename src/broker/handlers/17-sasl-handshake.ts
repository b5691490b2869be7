// SaslHandshake selects a mechanism. The connection's SaslSession handles it during authentication.
// It reaches this handler only on a listener without SASL, or if no re-authentication is possible.
// v0 raw tokens follow · v1 SaslAuthenticate follows.
import { ErrorCode } from '../../base/error-codes.ts'
import {
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '../../wire/messages/17-sasl-handshake.ts'
import { unrestricted } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The SaslHandshake API. */
export const saslHandshakeApi: Api = defineApi({
  key: 17,
  minVersion: 0,
  maxVersion: 1,
  request: saslHandshakeRequest,
  response: saslHandshakeResponse,
  access: unrestricted('It only reports an error.'),
  handler: () => () => ({ errorCode: ErrorCode.ILLEGAL_SASL_STATE }),
})
