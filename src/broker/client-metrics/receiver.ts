// Receives the metrics that clients push (KIP-714) and shows the latest values at /metrics. Sums
// are requested as totals, so each push replaces the one before.
//
// A client's subscription follows from the metadata and its request, so any broker accepts its
// pushes. The only state is each client's last push, which expires after three intervals.
import { crc32c } from '../../base/crc32c.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { FormatError } from '../../base/errors.ts'
import { toBase64 } from '../../base/base64.ts'
import { uuidBytes } from '../../base/bytes.ts'
import type { ClusterImage, ConfigMap } from '../../cluster/image.ts'
import { scopedConfigs, scopedNames } from '../../cluster/scopes.ts'
import { matcherOf, PUSH_INTERVAL_MS } from '../../config/resources/subscriptions.ts'
import { listItems } from '../../config/setting.ts'
import type { Settings } from '../../config/settings.ts'
import { CODECS } from '../../ports/compression.ts'
import type { Counter, Labels } from '../../ports/telemetry.ts'
import type { PushTelemetryRequest } from '../../wire/messages/72-push-telemetry.ts'
import type { RequestContext } from '../handlers/shared/handler.ts'
import type { BrokerPorts } from '../options.ts'
import { readDataPoints, type DataPoint } from './otlp.ts'

/** Pushes of further clients are dropped. */
const CLIENTS_MAX = 16_384
/** One client cannot take all of `metrics.series.max`. */
const CLIENT_SERIES_MAX = 1000
/** Client ids are matched and shown up to this length. */
const CLIENT_ID_LENGTH_MAX = 255
/** A push outlives a usual scrape interval, so the last one of a client is seen. */
const KEPT_MS_MIN = 60_000
const SWEEP_INTERVAL_MS = 1000

/** Dependencies of the receiver. */
export interface ReceiverDeps extends Pick<BrokerPorts, 'clock' | 'compression' | 'telemetry'> {
  readonly settings: Settings
  readonly image: () => ClusterImage
}

/** The metrics that one client must push. */
export interface Subscription {
  /** Changes with the other fields, which makes the client ask again. */
  readonly id: number
  /** Prefixes of names, or only `*`. */
  readonly metrics: readonly string[]
  readonly intervalMs: number
}

interface Rule extends Omit<Subscription, 'id'> {
  readonly matches: ReturnType<typeof matcherOf>
}

interface Push {
  readonly subscriptionId: number
  readonly atMs: number
  readonly expiresMs: number
  readonly isLast: boolean
  readonly series: readonly (readonly [Labels, number])[]
}

/** Formats a UUID as Kafka's clients and tools print it. */
const idText = (uuid: string): string =>
  toBase64(uuidBytes(uuid)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')

/** Keeps the attributes whose names are valid as labels. The broker's own labels win. */
function labelsOf({ name, attributes }: DataPoint, client: Labels): Labels {
  const valid = attributes
    .map(([key, value]) => [key.replaceAll(/[.-]/g, '_'), value] as const)
    .filter(([key]) => /^[a-zA-Z]\w{0,63}$/.test(key) && key !== 'le')
  return { ...Object.fromEntries(valid), ...client, metric: name }
}

/** The subscriptions and the pushed metrics of one broker. */
export class Receiver {
  readonly #deps: ReceiverDeps
  readonly #rules = new WeakMap<ConfigMap, Rule>()
  /** By principal and instance id, so that no user can replace the metrics of another. */
  readonly #pushes = new Map<string, Push>()
  readonly #dropped: Counter
  #seriesCount = 0
  #sweptMs = -Infinity

  constructor(deps: ReceiverDeps) {
    this.#deps = deps
    const { telemetry } = deps
    this.#dropped = telemetry.counter(
      'stratalog_client_metrics_dropped_total',
      'Pushed values that exceeded a limit on series.',
    )
    telemetry.gauge(
      'stratalog_client_metric',
      'Latest pushed value, by metric, client_id, client_instance_id and principal.',
      () => {
        this.#sweep()
        return [...this.#pushes.values()].flatMap(({ series }) => series)
      },
    )
  }

  /** Merges the subscriptions that match a client. The shortest interval applies. */
  subscriptionOf(instanceId: string, context: RequestContext): Subscription {
    const { clientId, identity, peer, software } = context
    const client = {
      client_id: clientId.slice(0, CLIENT_ID_LENGTH_MAX),
      client_instance_id: idText(instanceId),
      client_software_name: software?.name ?? 'unknown',
      client_software_version: software?.version ?? 'unknown',
      client_source_address: identity.host,
      client_source_port: peer.slice(peer.lastIndexOf(':') + 1),
    }
    const image = this.#deps.image()
    const rules = scopedNames(image, 'client-metrics')
      .map((name) => this.#ruleOf(scopedConfigs(image, 'client-metrics', name)))
      .filter(({ matches }) => matches(client))
    const all = new Set(rules.flatMap((rule) => rule.metrics))
    const metrics = all.has('*') ? ['*'] : [...all]
    const intervalMs = Math.min(PUSH_INTERVAL_MS, ...rules.map((rule) => rule.intervalMs))
    const id = crc32c(new TextEncoder().encode([instanceId, intervalMs, ...metrics].join())) | 0
    return { id, metrics, intervalMs }
  }

  #ruleOf(configs: ConfigMap): Rule {
    const cached = this.#rules.get(configs)
    if (cached !== undefined) return cached
    const rows = this.#deps.settings.describeSubscription(configs)
    const text = (name: string): string =>
      rows.find(({ setting }) => setting.name === name)?.value ?? ''
    const rule = {
      matches: matcherOf(text('match')),
      metrics: listItems(text('metrics')),
      intervalMs: Number(text('interval.ms')),
    }
    this.#rules.set(configs, rule)
    return rule
  }

  /** Stores a push and returns Kafka's error code. */
  push(request: PushTelemetryRequest, context: RequestContext): number {
    const { clientInstanceId, subscriptionId, terminating: isLast } = request
    const { clock, settings } = this.#deps
    const { id, metrics, intervalMs } = this.subscriptionOf(clientInstanceId, context)
    this.#sweep()
    const key = `${clientInstanceId} ${context.identity.principal}`
    const before = this.#pushes.get(key)
    const atMs = clock.monotonicMs()
    if (before?.isLast === true) return ErrorCode.INVALID_REQUEST
    if (subscriptionId !== id) return ErrorCode.UNKNOWN_SUBSCRIPTION_ID
    // Half an interval leaves room for the client's jitter.
    if (before?.subscriptionId === id && !isLast && atMs - before.atMs < intervalMs / 2)
      return ErrorCode.THROTTLING_QUOTA_EXCEEDED
    const points = this.#decode(request)
    if (typeof points === 'number') return points
    const wanted = points.filter(({ name }) =>
      metrics.some((prefix) => prefix === '*' || name.startsWith(prefix)),
    )
    const others = this.#seriesCount - (before?.series.length ?? 0)
    const fits = before !== undefined || this.#pushes.size < CLIENTS_MAX
    const room = fits ? Math.min(CLIENT_SERIES_MAX, settings.broker.metricsSeriesMax - others) : 0
    this.#dropped.value += Math.max(0, wanted.length - room)
    if (!fits) return ErrorCode.NONE
    const client = {
      client_id: context.clientId.slice(0, CLIENT_ID_LENGTH_MAX),
      client_instance_id: idText(clientInstanceId),
      principal: context.identity.principal,
    }
    const series = wanted.slice(0, room).map((one) => [labelsOf(one, client), one.value] as const)
    const expiresMs = atMs + Math.max(KEPT_MS_MIN, isLast ? 0 : 3 * intervalMs)
    this.#pushes.set(key, { subscriptionId, atMs, expiresMs, isLast, series })
    this.#seriesCount = others + series.length
    return ErrorCode.NONE
  }

  #decode({ compressionType, metrics }: PushTelemetryRequest): DataPoint[] | number {
    const { compression, settings } = this.#deps
    const bytesMax = settings.broker.telemetryBytesMax
    const codec = CODECS[compressionType]
    if (codec === undefined) return ErrorCode.UNSUPPORTED_COMPRESSION_TYPE
    if (metrics.length > bytesMax) return ErrorCode.TELEMETRY_TOO_LARGE
    if (metrics.length === 0) return []
    try {
      return readDataPoints(compression.decompress(codec, metrics, bytesMax))
    } catch (error) {
      if (error instanceof FormatError) return ErrorCode.INVALID_RECORD
      throw error
    }
  }

  #sweep(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#sweptMs < SWEEP_INTERVAL_MS) return
    this.#sweptMs = nowMs
    for (const [key, { expiresMs, series }] of this.#pushes) {
      if (expiresMs > nowMs) continue
      this.#pushes.delete(key)
      this.#seriesCount -= series.length
    }
  }
}
