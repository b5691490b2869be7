// The parts of a broker that serve transactions, and the one way in which they call a broker.
import { OperatingError } from '../../base/errors.ts'
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Settings } from '../../config/settings.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import type { PeerMethod } from '../../peer/peers.ts'
import type { Input } from '../../wire/schema.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import type { FeatureGates } from '../metadata/feature-gates.ts'
import type { ProducerIds } from '../metadata/producer-ids.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import type { BrokerPorts } from '../options.ts'
import type { Partitions } from '../partitions/partitions.ts'

/** Time limit of a call. All calls are idempotent, so a retry soon reaches a new leader. */
const CALL_MS = 2500

/** Dependencies of the transaction service. */
export interface TransactionDeps {
  readonly ports: BrokerPorts
  readonly settings: Settings
  readonly member: ClusterMember
  readonly gates: FeatureGates
  readonly partitions: Partitions
  readonly supervisor: Supervisor
  readonly log: ClusterLog
  readonly creator: TopicCreator
  readonly groups: GroupCoordinator
  readonly producerIds: ProducerIds
}

/** Calls a broker, which may be this one. Resolves to null if it does not respond. */
export type Caller<Q, R> = (brokerId: number, request: Q) => Promise<R | null>

/** Serves a method to other brokers, and returns the function that calls it. */
export function serveMethod<Q, R>(
  { member: { peers }, ports: { clock } }: TransactionDeps,
  method: PeerMethod<Q, R>,
  handle: (request: Q) => Promise<R>,
): Caller<Q, R> {
  peers.handle(method, handle as (request: Q) => Promise<Input<R>>)
  return async (brokerId, request) => {
    if (brokerId === peers.selfId) return handle(request)
    if (brokerId < 0) return null
    const deadlineMs = clock.monotonicMs() + CALL_MS
    try {
      return await peers.call(method, brokerId, request as Input<Q>, { deadlineMs })
    } catch (error) {
      if (error instanceof OperatingError) return null
      throw error
    }
  }
}
