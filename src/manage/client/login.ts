// Logs the client in, and explains a refusal by the flags to change. Only a client with credentials
// loads this file.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Call } from '../../kafka-connection/dialer.ts'
import { authenticate, type Refusal } from '../../kafka-connection/sasl.ts'
import { createCrypto } from '../../platform/crypto.ts'
import { createHashing } from '../../platform/hashing.ts'
import type { Login } from '../../security/sasl/client.ts'

/** The listener uses SASL, but not the login's mechanism. */
export class DisabledMechanismError extends KafkaError {
  /** The message without its advice. */
  readonly finding: string

  constructor(finding: string, offered: readonly string[]) {
    const advice = `use --mechanism ${offered.join(' or ')}`
    super(ErrorCode.UNSUPPORTED_SASL_MECHANISM, `${finding}; ${advice}`)
    this.finding = finding
  }
}

/** Authenticates to the broker at `where`. Returns the session lifetime in ms, 0 if unlimited. */
export function logIn(
  call: Call,
  login: Login,
  where: string,
  rejection: string = rejectionOf(login),
): Promise<number> {
  const action = `Cannot log in at ${where}`
  const explain = (refusal: Refusal): KafkaError => {
    const { errorCode } = refusal
    const refused = (reason: string | null): KafkaError =>
      new KafkaError(errorCode, reason ? `${action}: ${reason}` : action)
    if (!('mechanisms' in refusal)) {
      const isRejected = errorCode === ErrorCode.SASL_AUTHENTICATION_FAILED
      return refused(isRejected ? rejection : refusal.errorMessage)
    }
    const { mechanisms } = refusal
    return errorCode === ErrorCode.UNSUPPORTED_SASL_MECHANISM && mechanisms.length > 0
      ? new DisabledMechanismError(`${action}: ${login.mechanism} is disabled`, mechanisms)
      : refused('the listener does not use SASL; omit the user or use another port')
  }
  return authenticate(call, login, { hashing: createHashing(), crypto: createCrypto() }, explain)
}

/** The broker does not tell an unauthenticated client which part was wrong. */
function rejectionOf(login: Login): string {
  if (login.mechanism === 'OAUTHBEARER' || login.isToken === true) {
    return "the token is invalid or has expired; the broker's log has the reason"
  }
  return 'wrong user name or password; check --user, --password-file and --mechanism'
}
