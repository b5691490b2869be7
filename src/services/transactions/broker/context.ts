// The parts of a broker that serve transactions.
import type { ClusterLog } from '../../../broker/cluster-log/cluster-log.ts'
import type { FeatureGates } from '../../../broker/metadata/feature-gates.ts'
import type { ProducerIds } from '../../../broker/metadata/producer-ids.ts'
import type { TopicCreator } from '../../../broker/metadata/topic-creator.ts'
import type { BrokerPorts } from '../../../broker/options.ts'
import type { Partitions } from '../../../broker/partitions/partitions.ts'
import type { ClusterMember } from '../../../cluster/member/cluster-member.ts'
import type { Settings } from '../../../config/settings.ts'
import type { Supervisor } from '../../../flow/supervisor.ts'
import type { GroupCoordinator } from '../../groups/core/coordinator.ts'

/** The number of brokers that can run HTTP transactions at the same time. */
export const HTTP_TRANSACTIONS_PARTITIONS = 8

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
