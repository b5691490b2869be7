// Reads, moves and deletes a group's positions. A share group has a start offset in each partition,
// below which all records are settled. The other types have committed offsets.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { operation } from '../../../kafka-connection/dialer.ts'
import type { Client } from '../../../manage/client/client.ts'
import {
  commitOffsets,
  committedOffsets,
  resolvePosition,
} from '../../../manage/client/records/offsets.ts'
import type { PartitionOffset, TopicPartition } from '../../../manage/client/records/offsets.ts'
import { check, retrying } from '../../../manage/client/retry.ts'
import { withoutGap, type Role } from '../../../cluster/links/state.ts'
import { GAP_OFFSETS_MIN } from '../../../tier/bucket/offset-gap.ts'
import * as m47 from '../../../wire/messages/47-offset-delete.ts'
import * as m90 from '../../../wire/messages/90-describe-share-group-offsets.ts'
import * as m91 from '../../../wire/messages/91-alter-share-group-offsets.ts'
import * as m92 from '../../../wire/messages/92-delete-share-group-offsets.ts'
import { requestRoles } from '../../links/commands/requests.ts'
import type { Group } from '../core/description.ts'
import { lagOf, standingsOf, type Position } from '../core/progress.ts'

const DELETE = operation(m47.offsetDeleteRequest, m47.offsetDeleteResponse)
const DESCRIBE_SHARE = operation(
  m90.describeShareGroupOffsetsRequest,
  m90.describeShareGroupOffsetsResponse,
)
const ALTER_SHARE = operation(m91.alterShareGroupOffsetsRequest, m91.alterShareGroupOffsetsResponse)
const DELETE_SHARE = operation(
  m92.deleteShareGroupOffsetsRequest,
  m92.deleteShareGroupOffsetsResponse,
)

/** A group, which may not exist yet. */
export type Named = Pick<Group, 'groupId' | 'type'>

/** A group's progress in one partition, and the member that has the partition to itself. */
export interface GroupPartition extends TopicPartition {
  /** The group's position, or null if it has none. */
  readonly committed: number | null
  readonly end: number
  /** The records that the group has yet to process, or null without a position. */
  readonly lag: number | null
  readonly member: string | null
  readonly host: string | null
}

/** Returns the group's positions. A group that does not exist has none. */
export function positionsOf(client: Client, { groupId, type }: Named): Promise<Position[]> {
  if (type !== 'share') return committedOffsets(client, groupId)
  return retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(groupId)
    const request = { groups: [{ groupId, topics: null }] }
    const [group] = (await coordinator.call(DESCRIBE_SHARE, request)).groups
    if (group === undefined || group.errorCode === ErrorCode.GROUP_ID_NOT_FOUND) return []
    const action = `Cannot read the offsets of group ${groupId}`
    checkAll([group, ...group.topics.flatMap(({ partitions }) => partitions)], groupId, action)
    return group.topics.flatMap(({ topicName: topic, partitions }) =>
      partitions.flatMap(({ partitionIndex: partition, startOffset: offset, lag }) =>
        offset < 0 ? [] : { topic, partition, offset, ...(lag >= 0 && { lag }) },
      ),
    )
  })
}

/** Returns the progress in every partition that the group reads or has a position in. */
export async function groupPartitions(client: Client, group: Group): Promise<GroupPartition[]> {
  const positions = await positionsOf(client, group)
  const sizes = new Map<string, number>()
  for (const { topic } of group.type === 'share' ? positions : []) {
    if (!sizes.has(topic)) sizes.set(topic, (await client.layout(topic)).leaders.length)
  }
  const standings = standingsOf(group, positions, (topic) => sizes.get(topic) ?? 0)
  let roles: Promise<ReadonlyMap<string, Role | undefined>> | undefined
  const lagAt = async (position: Position, end: number): Promise<number> => {
    const lag = lagOf(position, end)
    if (lag < GAP_OFFSETS_MIN / 2) return lag
    return withoutGap((await (roles ??= requestRoles(client))).get(position.topic), position, lag)
  }
  return Promise.all(
    standings.map(async ({ position, owner, ...place }) => {
      const end = await resolvePosition(client, place, { kind: 'end' })
      return {
        ...place,
        committed: position?.offset ?? null,
        end,
        lag: position === undefined ? null : await lagAt(position, end),
        member: owner?.memberId ?? null,
        host: owner?.clientHost ?? null,
      }
    }),
  )
}

/** Moves positions. Throws KafkaError if the group has members. */
export async function movePositions(
  client: Client,
  { groupId, type }: Named,
  offsets: readonly PartitionOffset[],
): Promise<void> {
  if (type !== 'share') return commitOffsets(client, groupId, offsets)
  const topics = Array.from(
    Map.groupBy(offsets, ({ topic }) => topic),
    ([topicName, ofTopic]) => ({
      topicName,
      partitions: ofTopic.map((at) => ({ partitionIndex: at.partition, startOffset: at.offset })),
    }),
  )
  await retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(groupId)
    const response = await coordinator.call(ALTER_SHARE, { groupId, topics })
    const results = [response, ...response.responses.flatMap(({ partitions }) => partitions)]
    checkAll(results, groupId, `Cannot reset group ${groupId}`)
  })
}

/** Deletes the positions in a topic. Throws KafkaError if members may be using them. */
export async function deletePositions(
  client: Client,
  { groupId, type }: Named,
  topic: string,
): Promise<void> {
  const action = `Cannot delete the offsets of group ${groupId} in ${topic}`
  const { leaders } = await client.layout(topic)
  await retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(groupId)
    if (type === 'share') {
      const request = { groupId, topics: [{ topicName: topic }] }
      const response = await coordinator.call(DELETE_SHARE, request)
      checkAll([response, ...response.responses], groupId, action)
      return
    }
    const partitions = leaders.map((_, partitionIndex) => ({ partitionIndex }))
    const request = { groupId, topics: [{ name: topic, partitions }] }
    const response = await coordinator.call(DELETE, request)
    checkAll([response, ...response.topics.flatMap((one) => one.partitions)], groupId, action)
  })
}

function checkAll(
  results: readonly { readonly errorCode: number; readonly errorMessage?: string | null }[],
  groupId: string,
  action: string,
): void {
  for (const { errorCode: code, errorMessage } of results) {
    if (code === ErrorCode.NON_EMPTY_GROUP || code === ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC) {
      throw new KafkaError(code, `Group ${groupId} has members; stop them first`)
    }
    check(code, action, errorMessage)
  }
}
