// Runs a SASL exchange on a connection and explains its failures. The client never falls back to
// another mechanism, because a forged response could then ask for the password in plain text.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { createHashing } from '../../platform/hashing.ts'
import { saslClient } from '../../security/sasl/client.ts'
import type { Login } from '../../security/sasl/client.ts'
import type { Input } from '../../wire/schema.ts'
import type { Operation } from './apis.ts'
import { check } from './retry.ts'
import { saslAuthenticate, saslHandshake } from './security-apis.ts'

/** Sends one request of the exchange. */
type Call = <Request, Response>(
  operation: Operation<Request, Response>,
  body: Input<Request>,
) => Promise<Response>

/** Authenticates to the broker at `where`. Returns the session lifetime in ms, 0 if unlimited. */
export async function logIn(
  call: Call,
  login: Login,
  where: string,
  reason: string = rejection(login),
): Promise<number> {
  const { mechanism } = login
  const action = `Cannot log in at ${where}`
  const { errorCode, mechanisms } = await call(saslHandshake, { mechanism })
  if (errorCode === ErrorCode.UNSUPPORTED_SASL_MECHANISM && mechanisms.length > 0) {
    check(errorCode, action, `${mechanism} is disabled; use --mechanism ${mechanisms.join(' or ')}`)
  }
  check(errorCode, action, 'the listener does not use SASL; omit the user or use another port')

  const client = saslClient(login, { hashing: createHashing(), crypto: createCrypto() })
  let lifetimeMs = 0
  for (let authBytes: Uint8Array | null = client.first(); authBytes !== null;) {
    const response = await call(saslAuthenticate, { authBytes })
    if (response.errorCode === ErrorCode.SASL_AUTHENTICATION_FAILED) {
      throw new KafkaError(response.errorCode, `${action}: ${reason}`)
    }
    check(response.errorCode, action, response.errorMessage)
    lifetimeMs = response.sessionLifetimeMs
    authBytes = await client.next(response.authBytes)
  }
  return lifetimeMs
}

/** The broker does not tell an unauthenticated client which part was wrong. */
function rejection(login: Login): string {
  if (login.mechanism === 'OAUTHBEARER' || login.isToken === true) {
    return "the token is invalid or has expired; the broker's log has the reason"
  }
  return 'wrong user name or password; check --user, --password-file and --mechanism'
}
