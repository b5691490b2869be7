// Explains failed TLS handshakes. The three runtimes use three TLS libraries, so each pattern lists
// the error codes and messages of all of them. The first match wins.
import { asError } from '../../base/errors.ts'
import { errnoOf } from '../disk-error.ts'

type Explanations = readonly (readonly [RegExp, string])[]

const UNTRUSTED = /UNABLE_TO_|SELF_SIGNED|CERT_|INVALID_CA|UNSPECIFIED|invalid peer certificate/

const HUNG_UP =
  'The client hung up during the TLS handshake: if it cannot connect, check that it ' +
  "trusts the server's CA, and that the certificate is valid and names the dialed host"

const ON_SERVER: Explanations = [
  [
    /DID_NOT_RETURN_A_CERT|NO_CERTIFICATE/,
    'The client sent no certificate: give it one from a CA in the truststore',
  ],
  [
    /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/,
    "The client's certificate has expired or is not valid yet: renew it, or correct the clock",
  ],
  [
    /INVALID_PURPOSE|KEY_USAGE/,
    "The client's certificate is not for clients: reissue it with clientAuth",
  ],
  [UNTRUSTED, "The client's certificate is not trusted: add its CA to the truststore"],
  [
    /UNSUPPORTED_PROTOCOL|NO_SHARED|VERSION_TOO_LOW|incompatible/,
    'The client offers no enabled TLS version or cipher suite: upgrade it, or check ' +
      'ssl.enabled.protocols and ssl.cipher.suites',
  ],
  [
    /ALERT|BAD_RECORD_MAC/,
    "The client ended the TLS handshake: check that it trusts the server's CA, and that the " +
      'certificate is valid and names the dialed host',
  ],
  [/ECONNRESET/, HUNG_UP],
]

const ON_CLIENT: Explanations = [
  [
    /ALTNAME|not valid for name/,
    "the server's certificate does not name this host; dial a name that it lists",
  ],
  [
    /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|certificate expired|not valid yet/,
    "the server's certificate has expired or is not valid yet; renew it, or correct the clock",
  ],
  [UNTRUSTED, "the server's certificate is not trusted; give the client its CA"],
  [/WRONG_VERSION_NUMBER|PACKET_LENGTH|corrupt message/, 'this port does not use TLS'],
  [/ERR_SSL|ERR_TLS|fatal alert/, 'the server refused the TLS handshake; its log has the reason'],
]

function explain(explanations: Explanations, error: unknown): string | undefined {
  const text = typeof error === 'string' ? error : `${errnoOf(error)} ${asError(error).message}`
  return explanations.find(([pattern]) => pattern.test(text))?.[1]
}

/** Whether an inbound handshake failed because the client does not use TLS. */
export const isPlaintext = (error: unknown): boolean =>
  /WRONG_VERSION_NUMBER|PACKET_LENGTH|HTTP_REQUEST/.test(errnoOf(error))

/** A healthy client hangs up too, if another server has answered first, or after a timeout. */
export const isHangUp = (error: unknown): boolean => explain(ON_SERVER, error) === HUNG_UP

/** Returns the cause and remedy of an inbound failure. `error` is an Error or a code. */
export const serverFault = (error: unknown): string =>
  explain(ON_SERVER, error) ??
  `The TLS handshake failed (${typeof error === 'string' ? error : errnoOf(error)}): ` +
    "check the client's TLS settings"

/** Returns the cause of an outbound failure, or undefined if a retry may succeed. */
export const clientFault = (error: unknown): string | undefined => explain(ON_CLIENT, error)
