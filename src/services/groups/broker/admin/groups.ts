// Lists, describes and deletes the groups that this broker coordinates. Any other group gets
// NOT_COORDINATOR, which sends a Kafka client to the right broker.
import { ErrorCode, errorName } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import { demand, record, type Actor, type Change } from '../../../../broker/admin/actor.ts'
import type { NamedPartitions } from '../../../../broker/partitions/named-partitions.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { GroupDescription } from '../../core/classic/types.ts'
import type { ConsumerDescription, ConsumerGroup } from '../../core/consumer/group.ts'
import type { ListedGroup } from '../../core/coordinator.ts'
import type { Refusal } from '../../core/modern/types.ts'
import { deleteOffsets } from '../../core/offset-service.ts'
import type { StreamsDescription, StreamsGroup } from '../../core/streams/group.ts'
import { hasPartition, partitionError, readableTopic, topicLookup } from '../group-topics.ts'

const { GROUP } = ResourceType

const groupError = (code: number): KafkaError =>
  new KafkaError(code, `The group coordinator refused the request: ${errorName(code)}`)

/** The operations on groups. */
export class GroupAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Lists the groups that the principal may describe. Describe on the cluster shows all. */
  list(): readonly ListedGroup[] {
    const { access, groups } = this.#actor
    const listed = groups.list()
    if (typeof listed === 'number') throw groupError(listed)
    if (access.allows(Operation.DESCRIBE, ResourceType.CLUSTER)) return listed
    return listed.filter(({ groupId }) => access.allows(Operation.DESCRIBE, GROUP, groupId))
  }

  /** Returns a group or an error code. Needs Describe on the group. */
  describe(groupId: string): GroupDescription | number {
    const { access, groups } = this.#actor
    return access.check(Operation.DESCRIBE, GROUP, groupId)
      ? (groups.describe(groupId) ?? ErrorCode.GROUP_ID_NOT_FOUND)
      : ErrorCode.GROUP_AUTHORIZATION_FAILED
  }

  /** Describes a KIP-848 group. Needs Describe on it and on its assigned topics. */
  describeConsumerGroup(groupId: string): Promise<ConsumerDescription | Refusal> {
    return this.#describeModern<ConsumerGroup>('consumer', groupId, ({ members }) =>
      members
        .flatMap(({ assignment, targetAssignment }) => [assignment, targetAssignment])
        .flatMap(({ topicPartitions }) => topicPartitions.map(({ topicName }) => topicName)),
    )
  }

  /** Describes a streams group. Needs Describe on it and on the topics of its topology. */
  describeStreamsGroup(groupId: string): Promise<StreamsDescription | Refusal> {
    return this.#describeModern<StreamsGroup>('streams', groupId, ({ topics }) => topics)
  }

  async #describeModern<G extends ConsumerGroup | StreamsGroup>(
    type: G['type'],
    groupId: string,
    topicsOf: (group: ReturnType<G['describe']>) => readonly string[],
  ): Promise<ReturnType<G['describe']> | Refusal> {
    const { access, groups } = this.#actor
    if (!access.check(Operation.DESCRIBE, GROUP, groupId)) {
      return { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED, errorMessage: null }
    }
    const isVisible = (topic: string): boolean =>
      access.check(Operation.DESCRIBE, ResourceType.TOPIC, topic)
    return groups.change({ type, groupId, mode: 'read' }, (found: G) => {
      const group = found.describe() as ReturnType<G['describe']>
      if ([...new Set(topicsOf(group))].every(isVisible)) return group
      const errorMessage = 'The group reads a topic that the client may not describe.'
      return { errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, errorMessage }
    })
  }

  /** Deletes empty groups and their offsets. Needs Delete on each group. */
  async delete(groupIds: readonly string[]): Promise<{ groupId: string; code: number }[]> {
    const { access, groups, queueStates } = this.#actor
    const remove = async (groupId: string): Promise<number> => {
      const partition = groups.locate(groupId)
      const group = typeof partition === 'number' ? null : partition.shard.get(groupId)?.group
      if (group?.type !== 'share') return groups.delete(groupId)
      return (await queueStates.service()).groups.delete(groupId)
    }
    // Start all deletions before awaiting any, so they share one append.
    const results = await Promise.all(
      [...new Set(groupIds)].map(async (groupId) => ({
        groupId,
        code: access.check(Operation.DELETE, GROUP, groupId)
          ? await remove(groupId)
          : ErrorCode.GROUP_AUTHORIZATION_FAILED,
      })),
    )
    await record(this.#actor, () =>
      results.map(({ groupId, code }) => [`Group:${groupId}`, code, 'deleted']),
    )
    return results
  }

  /**
   * Deletes committed offsets, except for topics that a member subscribes to. An unknown partition
   * fails, because its offsets were deleted with the topic. Needs Delete on the group and Read on
   * each topic.
   */
  async deleteOffsets(
    groupId: string,
    topics: readonly NamedPartitions<number>[],
  ): Promise<NamedPartitions<{ readonly index: number; readonly code: number }>[]> {
    demand(this.#actor, Operation.DELETE, GROUP, groupId)
    const { access, groups, image } = this.#actor
    const lookup = topicLookup(image)
    const asked = topics.map((one) => ({ ...one, known: readableTopic(lookup, access, one.name) }))
    const existing = asked.flatMap(({ name: topic, partitions, known }) =>
      partitions.flatMap((partition) =>
        hasPartition(known, partition) ? { topic, partition } : [],
      ),
    )
    const resource = `Group:${groupId}`
    const { code, codes } = await deleteOffsets(groups, groupId, existing)
    if (code !== ErrorCode.NONE) {
      await record(this.#actor, () => [[resource, code, '']])
      throw groupError(code)
    }
    let next = 0
    const results = asked.map(({ name, partitions, known }) => ({
      name,
      partitions: partitions.map((index) => ({
        index,
        code: hasPartition(known, index) ? (codes[next++] as number) : partitionError(known),
      })),
    }))
    await record(this.#actor, () =>
      results.flatMap(({ name: topic, partitions }) =>
        partitions.map((one): Change => [resource, one.code, { topic, partitionIndex: one.index }]),
      ),
    )
    return results
  }
}
