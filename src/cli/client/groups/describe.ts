// Describes a group of any type in one form. Each type has its own API, which reports the groups of
// other types as missing. The client tries each API that the coordinator serves, so it also works
// with brokers that know only classic groups.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { Reader } from '../../../base/reader.ts'
import * as consumer from '../../../wire/messages/69-consumer-group-describe.ts'
import * as share from '../../../wire/messages/77-share-group-describe.ts'
import * as streams from '../../../wire/messages/89-streams-group-describe.ts'
import { describeGroups, operation } from '../apis.ts'
import type { Client } from '../client.ts'
import type { BrokerConnection } from '../connection.ts'
import type { TopicPartition } from '../offsets.ts'
import { check, retrying } from '../retry.ts'

/** The types of groups, by Kafka's names. */
export const GROUP_TYPES = ['classic', 'consumer', 'share', 'streams'] as const
/** The protocol through which a group's members get their assignments. */
export type GroupType = (typeof GROUP_TYPES)[number]

/** A member of a group. */
export interface Member {
  readonly memberId: string
  readonly instanceId: string | null
  readonly clientId: string
  readonly clientHost: string
  /** Null in a classic group, like the other epochs. */
  readonly memberEpoch: number | null
  /** The partitions that the member reads. */
  readonly partitions: readonly TopicPartition[]
  /** Its partitions or tasks, in entries such as `orders:0,1`. */
  readonly assignment: readonly string[]
  /** The assignment that it is moving to. Null if the type has none. */
  readonly target: readonly string[] | null
}

/** A group of any type. */
export interface Group {
  readonly groupId: string
  readonly type: GroupType
  readonly groupState: string
  readonly assignorName: string
  readonly groupEpoch: number | null
  readonly assignmentEpoch: number | null
  readonly members: readonly Member[]
}

/** Returns null if the coordinator has no such group of one type. */
type Describe = (coordinator: BrokerConnection, groupId: string) => Promise<Group | null>

/** Partitions of one topic, or tasks of one subtopology. */
type Numbered = readonly [name: string, partitions: readonly number[]]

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
    const members = group.members.map((member) => ({
      ...member,
      // Other protocols, such as Connect's, have their own encodings.
      ...holding(group.protocolType === 'consumer' ? decode(member.memberAssignment) : []),
      instanceId: member.groupInstanceId,
      memberEpoch: null,
      target: null,
    }))
    const epochs = { groupEpoch: null, assignmentEpoch: null }
    return { ...group, ...epochs, type: 'classic', assignorName: group.protocolData, members }
  },

  async consumer(coordinator, groupId) {
    if (!coordinator.serves(CONSUMER)) return null
    const group = only(await coordinator.call(CONSUMER, { groupIds: [groupId] }))
    if (group === null) return null
    const members = group.members.map((member) => ({
      ...member,
      ...holding(topicsOf(member.assignment)),
      target: entriesOf(topicsOf(member.targetAssignment)),
    }))
    return { ...group, type: 'consumer', members }
  },

  async share(coordinator, groupId) {
    if (!coordinator.serves(SHARE)) return null
    const group = only(await coordinator.call(SHARE, { groupIds: [groupId] }))
    if (group === null) return null
    const members = group.members.map((member) => {
      return { ...member, ...holding(topicsOf(member.assignment)), instanceId: null, target: null }
    })
    return { ...group, type: 'share', members }
  },

  async streams(coordinator, groupId) {
    if (!coordinator.serves(STREAMS)) return null
    const group = only(await coordinator.call(STREAMS, { groupIds: [groupId] }))
    if (group === null) return null
    const members = group.members.map((member) => ({
      ...member,
      partitions: holding(inputsOf(member.assignment, group.topology)).partitions,
      assignment: tasksOf(member.assignment),
      target: tasksOf(member.targetAssignment),
    }))
    return { ...group, type: 'streams', assignorName: '', members }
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

const topicsOf = ({ topicPartitions }: share.Assignment): Numbered[] =>
  topicPartitions.map(({ topicName, partitions }) => [topicName, partitions])

const entriesOf = (lists: readonly Numbered[]): string[] =>
  lists
    .filter(([, partitions]) => partitions.length > 0)
    .map(([name, partitions]) => `${name}:${partitions.toSorted((a, b) => a - b).join(',')}`)
    .sort()

const holding = (topics: readonly Numbered[]): Pick<Member, 'partitions' | 'assignment'> => ({
  partitions: topics.flatMap(([topic, all]) => all.map((partition) => ({ topic, partition }))),
  assignment: entriesOf(topics),
})

/** Returns entries such as `active/0:1,2`, which stands for the tasks 0_1 and 0_2. */
const tasksOf = (assignment: streams.Assignment): string[] =>
  (['active', 'standby', 'warmup'] as const).flatMap((role) =>
    entriesOf(
      assignment[`${role}Tasks`].map((one) => [`${role}/${one.subtopologyId}`, one.partitions]),
    ),
  )

/** Returns the partitions that the active tasks read. */
function inputsOf(
  { activeTasks }: streams.Assignment,
  topology: streams.Topology | null,
): Numbered[] {
  return activeTasks.flatMap(({ subtopologyId, partitions }) => {
    const found = topology?.subtopologies?.find((one) => one.subtopologyId === subtopologyId)
    if (found === undefined) return []
    const topics = [...found.sourceTopics, ...found.repartitionSourceTopics.map(({ name }) => name)]
    return topics.map((topic): Numbered => [topic, partitions])
  })
}

/** Decodes an assignment of the consumer protocol. */
function decode(assignment: Uint8Array): Numbered[] {
  if (assignment.length === 0) return []
  const reader = new Reader(assignment)
  reader.int16() // version; all versions start with the same fields
  const found: Numbered[] = []
  for (let topics = reader.int32(); topics > 0; topics--) {
    const partitions: number[] = []
    found.push([reader.text(reader.int16()), partitions])
    for (let count = reader.int32(); count > 0; count--) partitions.push(reader.int32())
  }
  return found
}
