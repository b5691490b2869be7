// Runs a SASL exchange on a connection. The client never falls back to another mechanism, because a
// forged response could then ask for the password in plain text.
import { ErrorCode } from '../base/error-codes.ts'
import { saslClient, type Login } from '../security/sasl/client.ts'
import {
  saslHandshakeRequest,
  saslHandshakeResponse,
  type SaslHandshakeResponse,
} from '../wire/messages/17-sasl-handshake.ts'
import {
  saslAuthenticateRequest,
  saslAuthenticateResponse,
  type SaslAuthenticateResponse,
} from '../wire/messages/36-sasl-authenticate.ts'
import { operation, type Call } from './dialer.ts'

const HANDSHAKE = operation(saslHandshakeRequest, saslHandshakeResponse, 1)
const AUTHENTICATE = operation(saslAuthenticateRequest, saslAuthenticateResponse, 2)

/** The response with which a broker refuses the mechanism or the credentials. */
export type Refusal = SaslHandshakeResponse | SaslAuthenticateResponse

/** Returns the session's lifetime in ms, or 0 if it is unlimited. Throws what `explain` returns. */
export async function authenticate(
  call: Call,
  login: Login,
  ports: Parameters<typeof saslClient>[1],
  explain: (refusal: Refusal) => Error,
): Promise<number> {
  const offer = await call(HANDSHAKE, { mechanism: login.mechanism })
  if (offer.errorCode !== ErrorCode.NONE) throw explain(offer)
  const client = saslClient(login, ports)
  let lifetimeMs = 0
  for (let authBytes: Uint8Array | null = client.first(); authBytes !== null;) {
    const step = await call(AUTHENTICATE, { authBytes })
    if (step.errorCode !== ErrorCode.NONE) throw explain(step)
    lifetimeMs = step.sessionLifetimeMs
    authBytes = await client.next(step.authBytes)
  }
  return lifetimeMs
}
