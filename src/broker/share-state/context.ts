// The parts of a broker that the share coordinator and its client use.
import type { ClusterMember } from '../../cluster/member/cluster-member.ts'
import type { Supervisor } from '../../flow/supervisor.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import type { ClusterLog } from '../cluster-log/cluster-log.ts'
import type { FeatureGates } from '../metadata/feature-gates.ts'
import type { TopicCreator } from '../metadata/topic-creator.ts'
import type { BrokerPorts } from '../options.ts'

/** Dependencies of the share state service. */
export interface ShareStateDeps {
  readonly ports: BrokerPorts
  readonly member: ClusterMember
  readonly gates: FeatureGates
  readonly supervisor: Supervisor
  readonly log: ClusterLog
  readonly creator: TopicCreator
  readonly groups: GroupCoordinator
}
