// Groups divide the partitions of topics among consumers, and remember how far each was read. A
// group id hashes to a partition of `__consumer_offsets`, whose leader coordinates the group.
//
// An OffsetCommit reaches broker/kafka/08-offset-commit.ts, and core/coordinator.ts finds the
// group's shard. The shard checks the member's generation, appends the offsets to its partition,
// and responds once they are durable. After a failover the new leader replays that partition.
// Classic groups are always loaded. The other types load with their first group.
import type { Declaration } from '../../broker/assembly/declaration.ts'
import { OFFSETS_TOPIC } from '../../cluster/topic-name.ts'
import { Coordinators, isDeletedTopic } from './broker/coordinators.ts'
import { groupLimits } from './broker/group-limits.ts'
import { offsetCommitApi } from './broker/kafka/08-offset-commit.ts'
import { offsetFetchApi } from './broker/kafka/09-offset-fetch.ts'
import { joinGroupApi } from './broker/kafka/11-join-group.ts'
import { heartbeatApi } from './broker/kafka/12-heartbeat.ts'
import { leaveGroupApi } from './broker/kafka/13-leave-group.ts'
import { syncGroupApi } from './broker/kafka/14-sync-group.ts'
import { describeGroupsApi } from './broker/kafka/15-describe-groups.ts'
import { listGroupsApi } from './broker/kafka/16-list-groups.ts'
import { deleteGroupsApi } from './broker/kafka/42-delete-groups.ts'
import { offsetDeleteApi } from './broker/kafka/47-offset-delete.ts'
import { consumerGroupHeartbeatApi } from './broker/kafka/68-consumer-group-heartbeat.ts'
import { consumerGroupDescribeApi } from './broker/kafka/69-consumer-group-describe.ts'
import { streamsGroupHeartbeatApi } from './broker/kafka/88-streams-group-heartbeat.ts'
import { streamsGroupDescribeApi } from './broker/kafka/89-streams-group-describe.ts'
import { topologyDescriptionApi } from './broker/kafka/93-topology-description.ts'
import { modernPorts } from './broker/modern-ports.ts'
import { GroupCoordinator } from './core/coordinator.ts'

/** The parts of groups. */
export interface GroupParts {
  readonly groups: GroupCoordinator
  readonly coordinators: Coordinators
}

/** The service of groups. */
export const groupService: Declaration<GroupParts> = {
  apis: [
    offsetCommitApi,
    offsetFetchApi,
    joinGroupApi,
    heartbeatApi,
    leaveGroupApi,
    syncGroupApi,
    describeGroupsApi,
    listGroupsApi,
    deleteGroupsApi,
    offsetDeleteApi,
    consumerGroupHeartbeatApi,
    consumerGroupDescribeApi,
    streamsGroupHeartbeatApi,
    streamsGroupDescribeApi,
    topologyDescriptionApi,
  ],
  topics: [{ name: OFFSETS_TOPIC }],
  open({ ports, settings, member, log, services }) {
    const { clock, crypto, compression, telemetry } = ports
    const image: typeof member.image = () => member.image()
    const limits = groupLimits(settings, () => image().isAlone)
    const groups = new GroupCoordinator(limits, {
      clock,
      crypto,
      compression,
      telemetry,
      isDeleted: (topic, topicId) => isDeletedTopic(image(), topic, topicId),
      log: log.forCoordinator(OFFSETS_TOPIC),
      modern: modernPorts({ settings, telemetry, image }),
    })
    const coordinators = new Coordinators({ groups, peers: member.peers, clock, image })
    return { groups, coordinators: services.add(coordinators) }
  },
}
