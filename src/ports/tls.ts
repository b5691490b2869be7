// Describes the server side of TLS. src/config derives these options from the settings, and
// src/platform/tls reads the files and performs the handshakes.
import type { Network } from './network.ts'

/** A file, or text in a setting. `setting` names the source in messages. */
export type TlsSource = { readonly setting: string } & (
  { readonly path: string } | { readonly text: string }
)

/** Certificates or a key, in PEM or PKCS #12. */
export type TlsStore = TlsSource & { readonly password?: TlsSource | undefined }

/** A supported protocol version. */
export type TlsVersion = 'TLSv1.2' | 'TLSv1.3'

/** The TLS options of one listener. */
export interface ServerTls {
  /** The listener's name in logs and metrics. */
  readonly listener: string
  /** The certificate chain, and the key unless `key` is set. */
  readonly keystore: TlsStore
  readonly key?: TlsSource | undefined
  /** Defaults to the password of the keystore. */
  readonly keyPassword?: TlsSource | undefined
  /** Without it, the listener asks for no client certificate. */
  readonly clients?: { readonly truststore: TlsStore; readonly isRequired: boolean } | undefined
  /** In ascending order. Defaults to both. */
  readonly versions?: readonly TlsVersion[]
  /** IANA names. An empty list selects the defaults. */
  readonly cipherSuites?: readonly string[]
  readonly handshakeMs?: number
}

/** The options of all listeners that use TLS. */
export interface TlsPlan {
  readonly kafka: readonly ServerTls[]
  readonly http: ServerTls | null
  readonly internal: ServerTls | null
}

/** Receives the connections that a listener closes before authentication. */
export interface RejectionReporter {
  /** `reason` includes the remedy. It must not quote unverified input. */
  rejected(
    from: { readonly listener: string; readonly host: string },
    reason: string,
    level?: 'info' | 'warn',
  ): void
}

/**
 * Returns the `listen` of a TLS listener that reports its failed handshakes to `reporter`. It
 * closes a connection before the handshake if `admits` refuses the client's IP address.
 */
export type TlsTransport = (
  reporter: RejectionReporter,
  admits?: (host: string) => boolean,
) => Pick<Network, 'listen'>
