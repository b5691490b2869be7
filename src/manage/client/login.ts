// Logs the client in, and explains a refusal by the flags to change. Only a client with credentials
// loads this file.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Call } from '../../kafka-connection/dialer.ts'
import { authenticate, type Refusal } from '../../kafka-connection/sasl.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { createHashing } from '../../platform/hashing.ts'
import type { Login } from '../../security/sasl/client.ts'

/** Authenticates to the broker at `where`. Returns the session lifetime in ms, 0 if unlimited. */
export function logIn(
  call: Call,
  login: Login,
  where: string,
  rejection: string = rejectionOf(login),
): Promise<number> {
  const reasonOf = (refusal: Refusal): string | null => {
    if (!('mechanisms' in refusal)) {
      const isRejected = refusal.errorCode === ErrorCode.SASL_AUTHENTICATION_FAILED
      return isRejected ? rejection : refusal.errorMessage
    }
    const offered = refusal.mechanisms.join(' or ')
    return refusal.errorCode === ErrorCode.UNSUPPORTED_SASL_MECHANISM && offered !== ''
      ? `${login.mechanism} is disabled; use --mechanism ${offered}`
      : 'the listener does not use SASL; omit the user or use another port'
  }
  const ports = { hashing: createHashing(), crypto: createCrypto() }
  return authenticate(call, login, ports, (refusal) => {
    const parts = [`Cannot log in at ${where}`, reasonOf(refusal)]
    return new KafkaError(refusal.errorCode, parts.filter(Boolean).join(': '))
  })
}

/** The broker does not tell an unauthenticated client which part was wrong. */
function rejectionOf(login: Login): string {
  if (login.mechanism === 'OAUTHBEARER' || login.isToken === true) {
    return "the token is invalid or has expired; the broker's log has the reason"
  }
  return 'wrong user name or password; check --user, --password-file and --mechanism'
}
