// Lists the addresses of the leaders to which a Produce or Fetch response redirects (KIP-951). The
// client can then retry without a Metadata request.
import type { NodeEndpoint } from '../../wire/messages/01-fetch.ts'
import type { RequestContext } from '../handlers/shared/handler.ts'

/** Returns a live broker's address on the listener identified by `advertised`. */
export type Reach = (
  id: number,
  advertised: RequestContext['advertised'],
) => Omit<NodeEndpoint, 'nodeId'> | undefined

/** Returns the distinct endpoints of the leaders that `parts` name. */
export function leaderEndpoints(
  parts: Iterable<{ readonly currentLeader: { readonly leaderId: number } | null }>,
  reach: Reach,
  advertised: RequestContext['advertised'],
): NodeEndpoint[] {
  const endpoints: NodeEndpoint[] = []
  for (const { currentLeader } of parts) {
    if (currentLeader === null) continue
    const { leaderId: nodeId } = currentLeader
    if (endpoints.some((known) => known.nodeId === nodeId)) continue
    const address = reach(nodeId, advertised)
    if (address === undefined) continue
    const { host, port, rack } = address
    endpoints.push({ nodeId, host, port, rack })
  }
  return endpoints
}
