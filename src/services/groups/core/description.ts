// One form for the groups of all types, which the command line and the console show. Each type has
// its own description and its own encoding of assignments. This file converts them, whether they
// come from a Kafka response or from the coordinator's memory.
import { FormatError } from '../../../base/errors.ts'
import { Reader } from '../../../base/reader.ts'
import type * as consumer from '../../../wire/messages/69-consumer-group-describe.ts'
import type * as share from '../../../wire/messages/77-share-group-describe.ts'
import type * as streams from '../../../wire/messages/89-streams-group-describe.ts'
import type { GroupType } from '../ports/admin.ts'
import { CONSUMER_PROTOCOL_TYPE } from './classic/subscription.ts'
import type { MemberDescription } from './classic/types.ts'
import type { TopicPartition } from './offsets.ts'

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

/** Partitions of one topic, or tasks of one subtopology. */
type Numbered = readonly [name: string, partitions: readonly number[]]

type Described<T> = Omit<
  T,
  'errorCode' | 'errorMessage' | 'authorizedOperations' | `topologyDescription${string}`
>

/** Converts a classic group. */
export function fromClassic(group: {
  readonly groupId: string
  readonly state: string
  readonly protocolType: string
  readonly protocol: string
  readonly members: readonly Omit<MemberDescription, 'metadata'>[]
}): Group {
  const { groupId, state: groupState, protocol: assignorName } = group
  const members = group.members.map((member) => ({
    ...identityOf(member),
    // Other protocols, such as Connect's, have their own encodings.
    ...holding(group.protocolType === CONSUMER_PROTOCOL_TYPE ? decode(member.assignment) : []),
    target: null,
  }))
  const epochs = { groupEpoch: null, assignmentEpoch: null }
  return { groupId, type: 'classic', groupState, assignorName, ...epochs, members }
}

/** Converts a consumer group (KIP-848). */
export function fromConsumer(group: Described<consumer.DescribedGroup>): Group {
  const members = group.members.map((member) => ({
    ...identityOf(member),
    ...holding(topicsOf(member.assignment)),
    target: entriesOf(topicsOf(member.targetAssignment)),
  }))
  return { ...group, type: 'consumer', members }
}

/** Converts a queue group (KIP-932). */
export function fromQueue(group: Described<share.DescribedGroup>): Group {
  const members = group.members.map((member) => {
    return { ...identityOf(member), ...holding(topicsOf(member.assignment)), target: null }
  })
  return { ...group, type: 'share', members }
}

/** Converts a streams group (KIP-1071). */
export function fromStreams(group: Omit<Described<streams.DescribedGroup>, 'assignorName'>): Group {
  const members = group.members.map((member) => ({
    ...identityOf(member),
    partitions: holding(inputsOf(member.assignment, group.topology)).partitions,
    assignment: tasksOf(member.assignment),
    target: tasksOf(member.targetAssignment),
  }))
  return { ...group, type: 'streams', assignorName: '', members }
}

function identityOf(
  member: Pick<Member, 'memberId' | 'clientId' | 'clientHost'> &
    Partial<Pick<Member, 'instanceId' | 'memberEpoch'>>,
): Omit<Member, 'partitions' | 'assignment' | 'target'> {
  const { memberId, instanceId = null, clientId, clientHost, memberEpoch = null } = member
  return { memberId, instanceId, clientId, clientHost, memberEpoch }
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

/** Decodes an assignment of the consumer protocol. A client wrote it, so it may be malformed. */
function decode(assignment: Uint8Array): Numbered[] {
  if (assignment.length === 0) return []
  const reader = new Reader(assignment)
  const found: Numbered[] = []
  try {
    reader.int16() // version; all versions start with the same fields
    for (let topics = reader.int32(); topics > 0; topics--) {
      const partitions: number[] = []
      found.push([reader.text(reader.int16()), partitions])
      for (let count = reader.int32(); count > 0; count--) partitions.push(reader.int32())
    }
    return found
  } catch (error) {
    if (error instanceof FormatError) return []
    throw error
  }
}
