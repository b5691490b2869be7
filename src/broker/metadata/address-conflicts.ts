// Compares this broker's advertised addresses with those of the other live brokers. A client that
// gets one address for two brokers reaches only one of them, and retries until its timeout. A
// client of a listener that some brokers lack cannot reach their partitions.
import type { ClusterImage } from '../../cluster/image.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Advertised } from '../../config/advertised.ts'
import { aboutAddress, advertisedAddresses, hostKey } from '../../config/advertised.ts'
import type { Settings } from '../../config/settings.ts'
import { isLoopback } from '../../peer/internal-listener.ts'
import type { Address } from '../../ports/network.ts'
import type { Telemetry } from '../../ports/telemetry.ts'

const keyOf = ({ host, port }: Address): string =>
  `${host === 'localhost' ? '127.0.0.1' : hostKey(host)} ${port}`

function* conflicts(
  image: ClusterImage,
  selfId: number,
  configured: readonly Advertised[],
): Generator<string> {
  const self = image.broker(selfId)
  if (self === undefined || self.fenced) return
  const others = [...image.brokers()].filter(({ id, fenced }) => id !== selfId && !fenced)
  for (const each of configured) {
    const endpoint = self.endpoints.find(({ listener }) => listener === each.listener)
    const own = each.kind === 'http' ? self.http : endpoint
    // Brokers on different machines share the default HTTP address, and gateways skip it.
    if (!own || (each.kind === 'http' && isLoopback(own.host))) continue
    const sharing = others.find(({ endpoints, http }) =>
      [...endpoints, http].some((other) => other !== null && keyOf(other) === keyOf(own)),
    )
    if (sharing !== undefined) {
      yield aboutAddress({ ...each, ...own }, `but broker ${sharing.id} advertises it too`)
    }
    const lacking = others.find(({ endpoints }) =>
      endpoints.every(({ listener }) => listener !== each.listener),
    )
    if (each.kind === 'kafka' && lacking !== undefined) {
      yield (
        `Broker ${lacking.id} has no listener ${each.listener}, so clients of that listener ` +
        'cannot reach its partitions: use the same names in listeners on all brokers'
      )
    }
  }
}

/** Logs each conflict when it appears. Call it once the broker has registered. */
export function watchAddresses(
  member: Pick<ClusterMember, 'image' | 'subscribe'>,
  { broker, read }: Settings,
  telemetry: Pick<Telemetry, 'log'>,
): void {
  const configured = advertisedAddresses(broker, (name) => read.text(name) !== null)
  let logged = new Set<string>()
  const check = (image: ClusterImage): void => {
    const found = new Set(conflicts(image, broker.nodeId, configured))
    for (const about of found) {
      if (!logged.has(about)) telemetry.log('warn', 'address conflict', { about })
    }
    logged = found
  }
  check(member.image())
  member.subscribe(({ image, brokers }) => {
    if (brokers.length > 0) check(image)
  })
}
