// GetTelemetrySubscriptions tells a client which metrics to push and how often (KIP-714). It also
// gives a new client its instance id.
import { CODECS } from '../../ports/compression.ts'
import {
  getTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
} from '../../wire/messages/71-get-telemetry-subscriptions.ts'
import { NO_INSTANCE_ID } from '../client-metrics/client-metrics.ts'
import { unrestricted } from './shared/access-rule.ts'
import { defineApi, type Api } from './shared/api.ts'

/** Clients take the first codec. Gzip makes none of them load a native library. */
const ACCEPTED = (['gzip', 'zstd', 'lz4', 'snappy'] as const).map((name) => CODECS.indexOf(name))

/** The GetTelemetrySubscriptions API. */
export const getTelemetrySubscriptionsApi: Api = defineApi({
  key: 71,
  minVersion: 0,
  maxVersion: 0,
  request: getTelemetrySubscriptionsRequest,
  response: getTelemetrySubscriptionsResponse,
  access: unrestricted('Every client asks for its own subscription'),
  handler:
    ({ clientMetrics, crypto, settings }) =>
    async ({ clientInstanceId: given }, context) => {
      const clientInstanceId = given === NO_INSTANCE_ID ? crypto.uuid() : given
      const subscription = await clientMetrics.subscriptionOf(clientInstanceId, context)
      return {
        clientInstanceId,
        subscriptionId: subscription.id,
        acceptedCompressionTypes: ACCEPTED,
        pushIntervalMs: subscription.intervalMs,
        telemetryMaxBytes: settings.broker.telemetryBytesMax,
        deltaTemporality: false,
        requestedMetrics: subscription.metrics,
      }
    },
})
