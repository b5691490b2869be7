// Loads the credentials and certificates of a standalone gateway server from their files. The TLS
// code loads only if it is used.
import { UsageError } from '../../src/base/errors.ts'
import { readSecretFile } from '../../src/platform/process/secret-files.ts'
import type { TlsEndpoint } from '../../src/platform/tls/certificates.ts'
import type { Clock } from '../../src/ports/clock.ts'
import { RejectionLog } from '../../src/security/tls/rejection-log.ts'
import { authorizationOf } from '../policy/remote-security.ts'
import type { StandaloneOptions } from '../standalone-gateway.ts'
import type { GatewayOptions } from './options.ts'

/** The security of both sides of a gateway. */
export interface ServerSecurity {
  readonly toBrokers: Pick<StandaloneOptions, 'authorization' | 'brokerFetch'>
  /** Undefined if the gateway serves plain HTTP. */
  readonly tls: TlsEndpoint | undefined
  close(): void
}

function textOf(flag: string, path: string | undefined): string | undefined {
  if (path === undefined) return undefined
  return Buffer.from(readSecretFile(flag, path), 'latin1')
    .toString()
    .replace(/\r?\n$/, '')
}

/** Reads the files. Throws UsageError if one is unusable or the options conflict. */
export async function openSecurity(options: GatewayOptions, clock: Clock): Promise<ServerSecurity> {
  const { user, passwordFile, apiKeyFile, tlsCa } = options.security ?? {}
  const password = textOf('--password-file', passwordFile)
  const apiKey = textOf('--api-key-file', apiKeyFile)
  const authorization = authorizationOf({ user, password, apiKey })
  if (tlsCa !== undefined && !options.brokers.every((url) => url.startsWith('https:'))) {
    throw new UsageError('--tls-ca needs https:// addresses in --brokers')
  }
  const client =
    tlsCa === undefined
      ? null
      : (await import('../../src/platform/http/reloading-fetch.ts')).reloadingFetch(
          tlsCa,
          clock,
          options.log,
        )
  const listener = await openListener(options, clock).catch((error: unknown) => {
    client?.close()
    throw error
  })
  return {
    toBrokers: { authorization, ...(client && { brokerFetch: client.fetch }) },
    tls: listener?.tls,
    close: () => {
      client?.close()
      listener?.close()
    },
  }
}

async function openListener(
  { security: { httpsCert, httpsKey } = {}, log, metrics }: GatewayOptions,
  clock: Clock,
): Promise<Pick<ServerSecurity, 'tls' | 'close'> | null> {
  if (httpsCert === undefined) {
    if (httpsKey === undefined) return null
    throw new UsageError('--https-key needs --https-cert')
  }
  const { ServerCertificates } = await import('../../src/platform/tls/certificates.ts')
  const telemetry = metrics?.telemetry ?? {
    log,
    counter: () => ({ value: 0 }),
    gauge: () => undefined,
  }
  const certificates = new ServerCertificates(telemetry, clock)
  const keystore = { setting: '--https-cert', path: httpsCert }
  const key = httpsKey === undefined ? undefined : { setting: '--https-key', path: httpsKey }
  const tls = await certificates.open(
    { listener: 'http', keystore, key },
    new RejectionLog(telemetry, clock),
  )
  return { tls, close: () => certificates.close() }
}
