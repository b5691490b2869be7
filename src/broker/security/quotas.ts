// Connects a broker's client quotas to its metadata, settings and metrics. Clients choose their
// ids, so the metrics have no label for them. The log names throttled clients instead.
import type { ClusterImage } from '../../cluster/image.ts'
import { scopedConfigs } from '../../cluster/scopes.ts'
import { quotaBurstMs } from '../../config/security/quotas.ts'
import type { SettingReader } from '../../config/security/table.ts'
import { LogLimiter } from '../../flow/log-limiter.ts'
import { canonicalHost } from '../../security/acl/hosts.ts'
import { ClientQuotas } from '../../security/quota/client-quotas.ts'
import { ConnectionRates } from '../../security/quota/connection-rates.ts'
import type { QuotaKind } from '../../security/quota/quota.ts'
import { CONNECTION_RATE, QUOTA_KEYS } from '../../security/quota/quota.ts'
import type { BrokerPorts } from '../options.ts'

const LOG_INTERVAL_MS = 10_000
const LOGGED_NAME_LENGTH_MAX = 200

/** Creates the quotas that the Kafka listeners and the built-in gateway share. */
export function brokerQuotas(
  { clock, telemetry }: Pick<BrokerPorts, 'clock' | 'telemetry'>,
  read: SettingReader,
  image: () => ClusterImage,
): ClientQuotas {
  const metricsOf = (kind: QuotaKind) => ({
    requests: telemetry.counter(
      'stratalog_quota_throttled_total',
      'Requests that exceeded a produce, fetch or request quota.',
      { kind },
    ),
    seconds: telemetry.counter(
      'stratalog_quota_throttle_seconds_total',
      'Sum of the throttle times.',
      { kind },
    ),
  })
  const metrics = {
    produce: metricsOf('produce'),
    fetch: metricsOf('fetch'),
    request: metricsOf('request'),
  }
  const limiter = new LogLimiter({ windowMs: LOG_INTERVAL_MS })
  const quotas = new ClientQuotas({
    clock,
    burstMs: quotaBurstMs(read),
    quotas: () => image().security.quotas,
    onThrottle: (kind, throttleMs, user, clientId) => {
      metrics[kind].requests.value++
      metrics[kind].seconds.value += throttleMs / 1000
      if (!limiter.admits(clock.monotonicMs())) return
      telemetry.log('info', 'client is throttled', {
        user: user.slice(0, LOGGED_NAME_LENGTH_MAX),
        clientId: clientId.slice(0, LOGGED_NAME_LENGTH_MAX),
        quota: QUOTA_KEYS[kind],
        throttleMs,
      })
    },
  })
  telemetry.gauge(
    'stratalog_quota_buckets',
    'Groups of clients whose usage is tracked.',
    () => quotas.bucketCount,
  )
  return quotas
}

/** Returns the check of a new Kafka connection against the quota of its IP address. */
export function connectionQuotas(
  { clock, telemetry }: Pick<BrokerPorts, 'clock' | 'telemetry'>,
  read: SettingReader,
  image: () => ClusterImage,
): (host: string) => boolean {
  const rates = new ConnectionRates({
    clock,
    burstMs: quotaBurstMs(read),
    rateOf: (address) => {
      const rate = scopedConfigs(image(), 'ip', address).get(CONNECTION_RATE)
      return rate === undefined ? undefined : Number(rate)
    },
  })
  const refusals = telemetry.counter(
    'stratalog_quota_connections_refused_total',
    'Connections closed because their address exceeded its quota.',
  )
  const limiter = new LogLimiter({ windowMs: LOG_INTERVAL_MS })
  return (host) => {
    const address = canonicalHost(host)
    if (rates.admits(address)) return true
    refusals.value++
    if (!limiter.admits(clock.monotonicMs())) return false
    telemetry.log('info', 'client is throttled', { address, quota: CONNECTION_RATE })
    return false
  }
}
