// SaslAuthenticate carries one SASL message. The connection's SaslSession handles it during
// authentication, so it reaches this handler only outside an exchange.
// v1 session lifetime (KIP-368) · v2 flexible.
import { ErrorCode } from '../../base/error-codes.ts'
import {
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '../../wire/messages/36-sasl-authenticate.ts'
import { unrestricted } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The SaslAuthenticate API. */
export const saslAuthenticateApi: Api = defineApi({
  key: 36,
  minVersion: 0,
  maxVersion: 2,
  request: saslAuthenticateRequest,
  response: saslAuthenticateResponse,
  access: unrestricted('It only reports an error.'),
  handler: () => () => ({
    errorCode: ErrorCode.ILLEGAL_SASL_STATE,
    errorMessage: 'The connection is already authenticated, or its listener does not use SASL.',
  }),
})
