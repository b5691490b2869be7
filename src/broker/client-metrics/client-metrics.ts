// The entry to client metrics (KIP-714). Every Java and librdkafka client asks for its
// subscription, so a cluster without subscriptions responds with no state and loads no receiver.
import { ErrorCode } from '../../base/error-codes.ts'
import { scopedNames } from '../../cluster/scopes.ts'
import { PUSH_INTERVAL_MS } from '../../config/resources/subscriptions.ts'
import { lazy } from '../../flow/lazy.ts'
import type { PushTelemetryRequest } from '../../wire/messages/72-push-telemetry.ts'
import type { RequestContext } from '../handlers/shared/handler.ts'
import type { Receiver, ReceiverDeps, Subscription } from './receiver.ts'

/** The id of a client that has none yet. */
export const NO_INSTANCE_ID = '00000000-0000-0000-0000-000000000000'

const NO_SUBSCRIPTION: Subscription = { id: 0, metrics: [], intervalMs: PUSH_INTERVAL_MS }

const code = lazy(() => import('./receiver.ts'))

/** Serves the two APIs of client metrics. */
export class ClientMetrics {
  readonly #deps: ReceiverDeps
  #receiver: Receiver | undefined

  constructor(deps: ReceiverDeps) {
    this.#deps = deps
  }

  /** Returns the metrics that a client must push. */
  subscriptionOf(instanceId: string, context: RequestContext): Promise<Subscription> {
    const found = this.#load()?.then((receiver) => receiver.subscriptionOf(instanceId, context))
    return found ?? Promise.resolve(NO_SUBSCRIPTION)
  }

  /** Accepts a push and returns Kafka's error code. */
  async push(request: PushTelemetryRequest, context: RequestContext): Promise<number> {
    if (request.clientInstanceId === NO_INSTANCE_ID) return ErrorCode.INVALID_REQUEST
    return (await this.#load())?.push(request, context) ?? ErrorCode.UNKNOWN_SUBSCRIPTION_ID
  }

  #load(): Promise<Receiver> | undefined {
    if (scopedNames(this.#deps.image(), 'client-metrics').length === 0) return undefined
    return code().then(({ Receiver }) => (this.#receiver ??= new Receiver(this.#deps)))
  }
}
