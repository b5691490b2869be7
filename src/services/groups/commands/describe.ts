// Describes a group of any type in one form. Each type has its own API, which reports the groups of
// other types as missing. The client tries each API that the coordinator serves, so it also works
// with brokers that know only classic groups.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { operation } from '../../../kafka-connection/dialer.ts'
import { describeGroups } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import type { BrokerConnection } from '../../../kafka-connection/connection.ts'
import { check, retrying } from '../../../manage/client/retry.ts'
import * as consumer from '../../../wire/messages/69-consumer-group-describe.ts'
import * as share from '../../../wire/messages/77-share-group-describe.ts'
import * as streams from '../../../wire/messages/89-streams-group-describe.ts'
import { fromClassic, fromConsumer, fromQueue, fromStreams } from '../core/description.ts'
import type { Group } from '../core/description.ts'
import { GROUP_TYPES, type GroupType } from '../ports/admin.ts'

/** Returns null if the coordinator has no such group of one type. */
type Describe = (coordinator: BrokerConnection, groupId: string) => Promise<Group | null>

const CONSUMER = operation(
  consumer.consumerGroupDescribeRequest,
  consumer.consumerGroupDescribeResponse,
)
const SHARE = operation(share.shareGroupDescribeRequest, share.shareGroupDescribeResponse)
const STREAMS = operation(streams.streamsGroupDescribeRequest, streams.streamsGroupDescribeResponse)

const DESCRIBERS: Readonly<Record<GroupType, Describe>> = {
  async classic(coordinator, groupId) {
    const group = only(await coordinator.call(describeGroups, { groups: [groupId] }))
    if (group === null) return null
    const members = group.members.map((member) => {
      return { ...member, instanceId: member.groupInstanceId, assignment: member.memberAssignment }
    })
    return fromClassic({ ...group, state: group.groupState, protocol: group.protocolData, members })
  },

  async consumer(coordinator, groupId) {
    if (!coordinator.serves(CONSUMER)) return null
    const group = only(await coordinator.call(CONSUMER, { groupIds: [groupId] }))
    return group && fromConsumer(group)
  },

  async share(coordinator, groupId) {
    if (!coordinator.serves(SHARE)) return null
    const group = only(await coordinator.call(SHARE, { groupIds: [groupId] }))
    return group && fromQueue(group)
  },

  async streams(coordinator, groupId) {
    if (!coordinator.serves(STREAMS)) return null
    const group = only(await coordinator.call(STREAMS, { groupIds: [groupId] }))
    return group && fromStreams(group)
  },
}

/** Returns the group, or null if there is none of these types. */
export function findGroup(
  client: Client,
  groupId: string,
  types: readonly GroupType[] = GROUP_TYPES,
): Promise<Group | null> {
  return retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(groupId)
    for (const type of types) {
      const group = await DESCRIBERS[type](coordinator, groupId)
      if (group !== null) return group
    }
    return null
  })
}

/** Like `findGroup`, but throws GROUP_ID_NOT_FOUND for a group that does not exist. */
export async function describeGroup(client: Client, groupId: string): Promise<Group> {
  const group = await findGroup(client, groupId)
  if (group !== null) return group
  throw new KafkaError(ErrorCode.GROUP_ID_NOT_FOUND, `There is no group ${groupId}`)
}

type Described = Pick<share.DescribedGroup, 'groupId' | 'groupState' | 'errorCode' | 'errorMessage'>

/** Returns the group of a response. A broker on which its type is disabled has none. */
function only<T extends Described>({
  groups: [group],
}: {
  readonly groups: readonly T[]
}): T | null {
  const missing: readonly number[] = [ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.UNSUPPORTED_VERSION]
  if (group === undefined || missing.includes(group.errorCode)) return null
  check(group.errorCode, `Cannot describe group ${group.groupId}`, group.errorMessage)
  return group.groupState === 'Dead' ? null : group
}
