// Wires the delivery of share groups' records. deliveries.ts loads this file on first use.
import type { DeliveryDeps } from './context.ts'
import { registerGauges } from './metrics.ts'
import { SharePartitions } from './partitions.ts'
import { ShareRequests } from './requests.ts'

/** The running delivery service of one broker. */
export interface DeliveryService {
  readonly shares: SharePartitions
  readonly requests: ShareRequests
}

/** Starts the service. */
export function startDelivery(deps: DeliveryDeps): DeliveryService {
  const shares = new SharePartitions(deps)
  const requests = new ShareRequests(deps, shares)
  deps.store.onReset((key) => shares.reset(key))
  registerGauges(
    deps,
    () => shares.all(),
    () => requests.sessions.size,
  )
  return { shares, requests }
}
