// PushTelemetry receives the metrics that a subscription asks of a client (KIP-714). They appear at
// this broker's /metrics.
import {
  pushTelemetryRequest,
  pushTelemetryResponse,
} from '../../wire/messages/72-push-telemetry.ts'
import { unrestricted } from './shared/access-rule.ts'
import { defineApi, type Api } from './shared/api.ts'

/** The PushTelemetry API. */
export const pushTelemetryApi: Api = defineApi({
  key: 72,
  minVersion: 0,
  maxVersion: 0,
  request: pushTelemetryRequest,
  response: pushTelemetryResponse,
  access: unrestricted('Only the metrics of a subscription are kept'),
  handler:
    ({ clientMetrics }) =>
    async (request, context) => ({ errorCode: await clientMetrics.push(request, context) }),
})
