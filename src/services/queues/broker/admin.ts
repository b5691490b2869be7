// Describes queue groups, and reads, moves and deletes their start offsets. A group that this
// broker does not coordinate gets NOT_COORDINATOR. groups.ts lists and deletes groups of all types.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { attempt, demand, record, type Actor, type Change } from '../../../broker/admin/actor.ts'
import type { NamedPartitions } from '../../../broker/partitions/named-partitions.ts'
import { isDeadJobsTopic } from '../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { ZERO_UUID } from '../../../wire/schema.ts'
import {
  hasPartition,
  partitionError,
  readableTopic,
  topicLookup,
} from '../../groups/broker/group-topics.ts'
import type { KnownTopic } from '../../groups/broker/group-topics.ts'
import type { Refusal } from '../../groups/core/modern/types.ts'
import type { QueueDescription } from '../../groups/core/queue/group.ts'
import type { Progress } from './state/progress.ts'
import type { QueueStateService } from './state/service.ts'

const { GROUP, TOPIC } = ResourceType
const NO_PROGRESS: Progress = { startOffset: -1, leaderEpoch: 0, lag: -1 }

/** The results of a topic. Its id is zero if it is unknown or hidden. */
export type QueueTopic<Result> = NamedPartitions<
  Result & { readonly index: number; readonly code: number }
> & { readonly topicId: string }

function orThrow<T extends object>(result: T | Refusal): T {
  if (!('errorCode' in result)) return result
  throw new KafkaError(result.errorCode, result.errorMessage ?? errorName(result.errorCode))
}

const idOf = (known: KnownTopic | number): string =>
  typeof known === 'number' ? ZERO_UUID : known.topicId

/** The operations on queue groups. */
export class QueueGroupAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /** Returns a group with its members. Needs Describe on the group and on its assigned topics. */
  async describe(groupId: string): Promise<QueueDescription> {
    const { groups } = await this.#service(Operation.DESCRIBE, groupId)
    const group = orThrow(await groups.with(groupId, 'read', (found) => found.describe()))
    const assigned = group.members.flatMap(({ assignment }) => assignment.topicPartitions)
    const names = [...new Set(assigned.map(({ topicName }) => topicName))]
    if (names.every((name) => this.#actor.access.check(Operation.DESCRIBE, TOPIC, name)))
      return group
    const text = 'The group has topics that the client may not describe.'
    throw new KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, text)
  }

  /**
   * Returns start offsets and lags. Null asks for all that the principal may see. Needs Describe on
   * the group and on each topic. As in Kafka, an unknown group or partition merely has no offsets.
   */
  async offsets(
    groupId: string,
    topics: readonly NamedPartitions<number>[] | null,
  ): Promise<QueueTopic<Progress>[]> {
    const service = await this.#service(Operation.DESCRIBE, groupId)
    const { access, image } = this.#actor
    const lookup = topicLookup(image)
    const asked = (topics ?? (await this.#topicsOf(service, groupId))).map((one) => {
      const isAllowed = access.check(Operation.DESCRIBE, TOPIC, one.name)
      const code = isAllowed ? ErrorCode.NONE : ErrorCode.TOPIC_AUTHORIZATION_FAILED
      return { ...one, code, known: (isAllowed ? lookup.byName(one.name) : null) ?? code }
    })
    const keys = asked.flatMap(({ partitions, known }) =>
      partitions.flatMap((partition) =>
        hasPartition(known, partition) ? { groupId, topicId: known.topicId, partition } : [],
      ),
    )
    const found = (await service.progress(keys)).values()
    return asked.map(({ name, partitions, known, code }) => ({
      name,
      topicId: idOf(known),
      partitions: partitions.map((index) => {
        const progress = hasPartition(known, index) ? found.next().value : null
        return { ...(progress ?? NO_PROGRESS), index, code }
      }),
    }))
  }

  /**
   * Moves the start offsets of a group without members, and forgets all deliveries. Creates a
   * missing group. Needs Read on the group and on each topic.
   */
  async alterOffsets(
    groupId: string,
    topics: readonly NamedPartitions<{ readonly index: number; readonly startOffset: number }>[],
  ): Promise<QueueTopic<{ readonly startOffset: number }>[]> {
    const { groups } = await this.#service(Operation.READ, groupId)
    const asked = topics.map((one) => ({ ...one, known: this.#readable(one.name) }))
    const starts = asked.flatMap(({ partitions, known }) =>
      partitions.flatMap(({ index: partition, startOffset }) =>
        hasPartition(known, partition) ? { topic: known, partition, startOffset } : [],
      ),
    )
    const resource = `Group:${groupId}`
    // A request that is refused for all its partitions must not create the group.
    const resetting =
      starts.length === 0
        ? Promise.resolve([])
        : groups.reset(groupId, starts).then(orThrow<number[]>)
    const codes = (await attempt(this.#actor, resetting, resource, '')).values()
    const results = asked.map(({ name, partitions, known }) => ({
      name,
      topicId: idOf(known),
      partitions: partitions.map(({ index, startOffset }) => {
        const code = hasPartition(known, index) ? codes.next().value : null
        return { index, startOffset, code: code ?? partitionError(known) }
      }),
    }))
    await record(this.#actor, () =>
      results.flatMap(({ name: topic, partitions }) =>
        partitions.map(({ code, index: partitionIndex, startOffset }): Change => {
          return [resource, code, { topic, partitionIndex, startOffset }]
        }),
      ),
    )
    return results
  }

  /** Deletes the state of a group without members. Needs Delete on it and Read on each topic. */
  async deleteOffsets(
    groupId: string,
    names: readonly string[],
  ): Promise<{ readonly name: string; readonly topicId: string; readonly code: number }[]> {
    const { groups } = await this.#service(Operation.DELETE, groupId)
    const asked = names.map((name) => ({ name, known: this.#readable(name) }))
    const topicIds = asked.map(({ known }) => idOf(known))
    const resource = `Group:${groupId}`
    const deleting = groups.deleteTopics(groupId, topicIds).then(orThrow<Set<string>>)
    const had = await attempt(this.#actor, deleting, resource, '')
    const results = asked.map(({ name, known }) => {
      const topicId = idOf(known)
      return { name, topicId, code: had.has(topicId) ? ErrorCode.NONE : partitionError(known) }
    })
    await record(this.#actor, () =>
      results.map(({ name, code }) => [resource, code, { topic: name }]),
    )
    return results
  }

  #service(operation: number, groupId: string): Promise<QueueStateService> {
    demand(this.#actor, operation, GROUP, groupId)
    return this.#actor.queueStates.offered()
  }

  #readable(name: string): KnownTopic | number {
    return readableTopic(topicLookup(this.#actor.image), this.#actor.access, name)
  }

  async #topicsOf(service: QueueStateService, groupId: string): Promise<NamedPartitions<number>[]> {
    const { access, image } = this.#actor
    const found = await service.groups.with(groupId, 'read', ({ stateTopics }) =>
      stateTopics.ids().flatMap((id) => {
        const name = image().topicById(id)?.name
        const length = stateTopics.readyCount(id)
        if (name === undefined || isDeadJobsTopic(name) || length === 0) return []
        return { name, partitions: Array.from({ length }, (_, index) => index) }
      }),
    )
    if ('errorCode' in found && found.errorCode === ErrorCode.GROUP_ID_NOT_FOUND) return []
    return orThrow(found).filter(({ name }) => access.allows(Operation.DESCRIBE, TOPIC, name))
  }
}
