// Builds the options of node:tls from a listener's settings. Only cipher suites with forward
// secrecy and authenticated encryption are available. Renegotiation and session tickets are off, so
// every connection has exactly one full handshake against the current truststore.
import { constants } from 'node:crypto'
import * as tls from 'node:tls'
import { UsageError, asError } from '../../base/errors.ts'
import type { ServerTls, TlsVersion } from '../../ports/tls.ts'
import { RUNTIME } from '../process/runtime.ts'
import type { Credentials } from './credentials.ts'

/** OpenSSL's name of each suite by its IANA name, fastest first. */
const SUITES: ReadonlyMap<string, string> = new Map([
  ['TLS_AES_128_GCM_SHA256', 'TLS_AES_128_GCM_SHA256'],
  ['TLS_AES_256_GCM_SHA384', 'TLS_AES_256_GCM_SHA384'],
  ['TLS_CHACHA20_POLY1305_SHA256', 'TLS_CHACHA20_POLY1305_SHA256'],
  ['TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', 'ECDHE-ECDSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'ECDHE-RSA-AES128-GCM-SHA256'],
  ['TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384', 'ECDHE-ECDSA-AES256-GCM-SHA384'],
  ['TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384', 'ECDHE-RSA-AES256-GCM-SHA384'],
  ['TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-ECDSA-CHACHA20-POLY1305'],
  ['TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256', 'ECDHE-RSA-CHACHA20-POLY1305'],
])

const versionOf = (suite: string): TlsVersion => (suite.startsWith('TLS_') ? 'TLSv1.3' : 'TLSv1.2')

function protocolOptions(options: ServerTls): tls.SecureContextOptions {
  const { cipherSuites = [], versions = ['TLSv1.2', 'TLSv1.3'] } = options
  if (cipherSuites.length > 0 && RUNTIME !== 'node') {
    throw new UsageError('Deno and Bun cannot enforce ssl.cipher.suites: unset it, or use Node')
  }
  const names = cipherSuites.length > 0 ? cipherSuites : [...SUITES.keys()]
  const suites = names.flatMap((name) => SUITES.get(name) ?? [])
  // A version without a listed suite must be disabled, or OpenSSL would use its own defaults.
  const [minVersion, maxVersion = minVersion] = versions.filter((version) =>
    suites.some((suite) => versionOf(suite) === version),
  )
  if (minVersion === undefined) {
    throw new UsageError(
      `Setting ssl.cipher.suites has no supported suite for ${versions.join(' or ')}: ` +
        `choose from ${[...SUITES.keys()].join(', ')}`,
    )
  }
  return { minVersion, maxVersion, ciphers: suites.join(':') }
}

/** Returns options that the runtime has accepted. Throws UsageError. */
export function contextOptions(
  options: ServerTls,
  { chain, key, trusted }: Credentials,
): tls.SecureContextOptions {
  // Deno resumes sessions across all listeners and reports each as verified, even a rejected one.
  if (options.clients !== undefined && RUNTIME === 'deno') {
    throw new UsageError(
      `Deno cannot verify client certificates, as listener ${options.listener} requires: use ` +
        'Node or Bun, or authenticate clients with SASL and brokers with cluster.key.file',
    )
  }
  const context = {
    ...protocolOptions(options),
    cert: chain.map(String).join('\n'),
    key,
    // As in Java, every certificate of a truststore is an anchor, not only a root.
    ...(trusted.length > 0 && { ca: trusted.map(String), allowPartialTrustChain: true }),
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION | constants.SSL_OP_NO_TICKET,
  }
  try {
    tls.createSecureContext(context)
  } catch (error) {
    throw new UsageError(`Cannot use ${options.keystore.setting}: ${asError(error).message}`)
  }
  return context
}
