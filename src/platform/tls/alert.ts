// Sends the fatal alert with which a server rejects a client's certificate. Java clients fail at
// once on an alert, but retry a closed connection until their timeout.
//
// Node lets every handshake finish, and then closes a rejected client without an alert. It
// has no call that sends one, so this file writes the record to the TCP socket. At that moment the
// runtime has not flushed its reply to the client's Finished. TLS 1.2 is therefore still in the
// clear, and TLS 1.3 is at the first record of the server's traffic key (RFC 8446, 5.2 and 7.3).
import { createCipheriv, createHmac } from 'node:crypto'
import type { CipherGCMTypes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { Server, TLSSocket } from 'node:tls'
import { errnoOf } from '../disk-error.ts'

const ALERT = 21
const APPLICATION_DATA = 23
const FATAL = 2
const TAG_BYTES = 16
const NONCE_BYTES = 12

/** Alert descriptions by verification error. All others are bad_certificate. */
const DESCRIPTIONS: readonly (readonly [RegExp, number])[] = [
  [/CERT_HAS_EXPIRED|CERT_NOT_YET_VALID/, 45],
  [/INVALID_PURPOSE/, 43],
  [/UNABLE_TO_|SELF_SIGNED|UNTRUSTED|INVALID_CA/, 48],
]
const BAD_CERTIFICATE = 42

const SUITES: Readonly<Record<string, { cipher: string; hash: string; keyBytes: number }>> = {
  TLS_AES_128_GCM_SHA256: { cipher: 'aes-128-gcm', hash: 'sha256', keyBytes: 16 },
  TLS_AES_256_GCM_SHA384: { cipher: 'aes-256-gcm', hash: 'sha384', keyBytes: 32 },
  TLS_CHACHA20_POLY1305_SHA256: { cipher: 'chacha20-poly1305', hash: 'sha256', keyBytes: 32 },
}

const header = (type: number, length: number): Uint8Array => Uint8Array.of(type, 3, 3, 0, length)

/** Encrypts an alert as the first record of a TLS 1.3 traffic secret. */
function sealed(description: number, secret: Uint8Array, suiteName: string): Uint8Array | null {
  const suite = SUITES[suiteName]
  if (suite === undefined) return null
  // HKDF-Expand-Label with an empty context, for at most one block.
  const expand = (name: string, length: number): Uint8Array => {
    const label = Buffer.from(`tls13 ${name}`)
    const info = Uint8Array.of(0, length, label.length, ...label, 0, 1)
    return createHmac(suite.hash, secret).update(info).digest().subarray(0, length)
  }
  const [key, nonce] = [expand('key', suite.keyBytes), expand('iv', NONCE_BYTES)]
  const plain = Uint8Array.of(FATAL, description, ALERT)
  const head = header(APPLICATION_DATA, plain.length + TAG_BYTES)
  const options = { authTagLength: TAG_BYTES }
  const cipher = createCipheriv(suite.cipher as CipherGCMTypes, key, nonce, options)
  cipher.setAAD(head, { plaintextLength: plain.length })
  return Buffer.concat([head, cipher.update(plain), cipher.final(), cipher.getAuthTag()])
}

/** Returns the record for a socket that has just finished its handshake, or null if it is fine. */
function alertFor(socket: TLSSocket, secret: Uint8Array | undefined): Uint8Array | null {
  const { ssl } = socket as { readonly ssl?: { verifyError?(): unknown } }
  const peer = socket.getPeerCertificate() as { readonly raw?: Uint8Array } | null
  const error = peer?.raw === undefined ? null : (ssl?.verifyError?.() ?? null)
  if (error === null) return null
  const code = errnoOf(error)
  const description = DESCRIPTIONS.find(([errors]) => errors.test(code))?.[1] ?? BAD_CERTIFICATE
  if (secret === undefined) return Uint8Array.of(...header(ALERT, 2), FATAL, description)
  return sealed(description, secret, socket.getCipher().standardName)
}

/** Makes `server` send the alerts. It must still close those clients, in the same tick. */
export function sendAlerts(server: Server, tcpOf: (socket: TLSSocket) => Socket | undefined): void {
  server.on('keylog', (line: Uint8Array, socket: TLSSocket) => {
    const [label, , text = ''] = String(line).trim().split(' ')
    // Each version logs one of these labels, once.
    if (label !== 'SERVER_TRAFFIC_SECRET_0' && label !== 'CLIENT_RANDOM') return
    const secret = label === 'CLIENT_RANDOM' ? undefined : Buffer.from(text, 'hex')
    socket.prependOnceListener('secure', () => {
      const record = alertFor(socket, secret)
      secret?.fill(0)
      if (record !== null) tcpOf(socket)?.write(record)
    })
  })
}
