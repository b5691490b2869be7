// The configuration of the entry points: command-line options for a server, and the environment for
// a Worker.
import type { R2Binding } from '../../adapters/object-store/r2.ts'
import type { StoreSecrets } from '../../adapters/object-store/open-web.ts'
import type { Keyring } from '../../src/encryption/keyring.ts'
import type { Telemetry } from '../../src/ports/telemetry.ts'
import type { AuthSettings } from '../auth/settings.ts'
import type { GatewayDeps } from '../gateway.ts'

/** The options of a standalone gateway server. */
export interface GatewayOptions {
  readonly http: { readonly host: string; readonly port: number }
  /** URL of the bucket. Null disables direct archive reads and the intake. */
  readonly store: string | null
  /** The master keys of an encrypted bucket. */
  readonly keyring?: Keyring | null
  /** URLs of the brokers' HTTP ports. May be empty. */
  readonly brokers: readonly string[]
  /** Whether to also use the addresses that the brokers advertise. Defaults to true. */
  readonly discovery?: boolean
  /** Null disables authentication. */
  readonly auth: AuthSettings | null
  /** Whether a gateway without `auth` also serves remote clients. */
  readonly open?: boolean
  /** URL of the Redis shared between gateways, or null to cache only in memory. */
  readonly cache: string | null
  readonly environment: Readonly<Record<string, string | undefined>>
  failed: GatewayDeps['failed']
  /** Logs outages and recoveries of the shared cache. */
  readonly log: Telemetry['log']
}

/** Bindings, variables and secrets of a Worker. */
export interface Environment extends StoreSecrets {
  readonly BUCKET?: R2Binding
  readonly STORE?: string
  readonly BROKERS?: string
  /** `off` restricts the Worker to the URLs in BROKERS. */
  readonly DISCOVERY?: string
  /** The content of the key file, if the bucket is encrypted. */
  readonly STRATALOG_ENCRYPTION_KEY?: string
  readonly AUTH?: unknown
}
