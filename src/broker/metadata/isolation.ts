// Sends clients away from a broker that is isolated from its peers. Its metadata is frozen, and a
// client keeps asking any broker that responds. The broker therefore names no leader for the
// partitions in which it may have a successor. It then closes the connection, so that the client
// asks another broker.
//
// Peers that are known to be dead elect nobody. Their survivor keeps its clients and serves reads.
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { ClientConnection } from '../handlers/shared/handler.ts'
import type { Partitions } from '../partitions/partitions.ts'
import type { Failovers } from './failovers.ts'

/** An election is shorter. */
const STRANDED_MS = 3000

/** The parts of a broker that know whether it is isolated. */
export interface IsolationDeps {
  readonly member: Pick<ClusterMember, 'hasLease' | 'isIsolatedFor' | 'voters' | 'image' | 'peers'>
  readonly partitions: Pick<Partitions, 'get'>
  readonly failovers: Pick<Failovers, 'isDead'>
}

/** The doubts of a broker without a lease, for one response. */
export interface Isolation {
  /** Whether this broker must not name itself as the partition's leader. */
  readonly disowns: (topicId: string, index: number) => boolean
  /** Call this once the response is built. With `routes`, the client wants to reach a leader. */
  dismiss(connection: ClientConnection, routes: boolean): void
}

/** Returns null while the broker is in contact with its cluster. */
export function isolationOf({ member, partitions, failovers }: IsolationDeps): Isolation | null {
  if (member.hasLease) return null
  const { voters } = member
  const rivals = voters.filter(
    (id) => id !== member.peers.selfId && member.image().isLive(id) && !failovers.isDead(id),
  )
  const isStranded = 2 * rivals.length > voters.length && member.isIsolatedFor(STRANDED_MS)
  let hasDisowned = false
  return {
    disowns(topicId, index) {
      const isIsolated = partitions.get(topicId, index)?.isIsolated === true
      hasDisowned ||= isIsolated
      return isIsolated
    },
    dismiss(connection, routes) {
      if (hasDisowned || (routes && isStranded))
        connection.afterResponse(() => connection.closeAfterResponses())
    },
  }
}
