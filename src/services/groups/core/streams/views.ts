// The two views of a streams group: the endpoints that interactive queries use to find a key's
// host, and the description for admin clients.
import { crc32c } from '../../../../base/crc32c.ts'
import type {
  EndpointToPartitions,
  TopicInfo,
  TopicPartition,
  Topology,
} from '../../../../wire/messages/88-streams-group-heartbeat.ts'
import type * as described from '../../../../wire/messages/89-streams-group-describe.ts'
import type { TopicLookup } from '../modern/types.ts'
import type { StoredMember } from './records.ts'
import { listsOf, tasksOf, type TaskIds } from './tasks.ts'
import type { Layout } from './topology.ts'

/** The input partitions of each member that has an endpoint. */
export interface Endpoints {
  readonly layout: Layout
  readonly entries: readonly EndpointToPartitions[]
  /**
   * Clients only echo this epoch. It is a checksum of the entries and 0 for none, so a new
   * coordinator needs no stored counter to know whether a client is up to date.
   */
  readonly epoch: number
}

/** Lists the endpoints. A task of a narrower input topic may have no partition in it. */
export function endpointsOf(
  members: Iterable<StoredMember>,
  layout: Layout,
  topics: TopicLookup,
): Endpoints {
  const inputsOf = ({ subtopologyId, partitions: tasks }: TaskIds): TopicPartition[] =>
    (layout.tasks.get(subtopologyId)?.inputs ?? []).flatMap((topic) => {
      const count = topics.byName(topic)?.partitions ?? 0
      const partitions = tasks.filter((partition) => partition < count)
      return partitions.length === 0 ? [] : { topic, partitions }
    })
  const entries: EndpointToPartitions[] = []
  let sum = 0
  for (const { profile, progress } of members) {
    if (profile.userEndpoint === null) continue
    const { activeTasks, standbyTasks } = listsOf(tasksOf(progress.assigned))
    const entry = {
      userEndpoint: profile.userEndpoint,
      activePartitions: activeTasks.flatMap(inputsOf),
      standbyPartitions: standbyTasks.flatMap(inputsOf),
    }
    entries.push(entry)
    sum += crc32c(new TextEncoder().encode(JSON.stringify(entry))) >>> 0
  }
  return { layout, entries, epoch: entries.length === 0 ? 0 : 1 + (sum % (2 ** 31 - 1)) }
}

/** Describes a topology. Internal topics show their partition counts once the group is ready. */
export function describeTopology(topology: Topology, layout: Layout): described.Topology {
  const counted = (topic: TopicInfo): TopicInfo => ({
    ...topic,
    partitions: layout.partitions.get(topic.name) ?? topic.partitions,
  })
  return {
    epoch: topology.epoch,
    subtopologies: topology.subtopologies.map((subtopology) => ({
      ...subtopology,
      stateChangelogTopics: subtopology.stateChangelogTopics.map(counted),
      repartitionSourceTopics: subtopology.repartitionSourceTopics.map(counted),
    })),
  }
}

/** Describes a member. */
export const describeMember = (member: StoredMember): described.Member => ({
  ...member.profile,
  memberId: member.id,
  memberEpoch: member.progress.epoch,
  taskOffsets: [],
  taskEndOffsets: [],
  assignment: listsOf(tasksOf(member.progress.assigned)),
  targetAssignment: listsOf(member.target),
  isClassic: false,
})
