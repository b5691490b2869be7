// Commits, fetches and deletes group offsets. A commit changes memory immediately and responds once
// it is durable. A fetch responds once all state that it read is durable, so a crash cannot roll
// back an offset that a client has seen. A failed lookup returns an error with offset -1, never
// offset 0 [O10].
//
// A commit in a transaction stays pending until its marker. It is written only after the
// transaction coordinator has promised that marker, or it could stay pending for ever (KIP-890).
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Producer } from '../../../coordinator/batches.ts'
import type { MemberIdentity } from './classic/types.ts'
import type { GroupCoordinator } from './coordinator.ts'
import { checkOffsetDelete, isSubscribed } from './offsets.ts'
import type { CommittedOffset, GroupOffsets, TopicPartition } from './offsets.ts'
import type { GroupPartition } from './partition.ts'
import { isStorable } from './records.ts'
import type { GroupRecord, OffsetRecord } from './records.ts'
import { emptyGroup } from './shard.ts'
import type { GroupEntry } from './shard.ts'

/** One partition of a commit. */
export interface CommitItem extends TopicPartition {
  /** null when the topic's id is not known. */
  readonly topicId: string | null
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string | null
}

/** An offset commit. Non-members may commit only while the group is empty. */
export interface CommitRequest {
  readonly groupId: string
  readonly member: MemberIdentity
  /** -1 outside a generation. */
  readonly generation: number
  /** The retention requested by older clients, or -1 for the broker's default. */
  readonly retentionMs: number
  /** The code for an unknown group with a generation. GROUP_ID_NOT_FOUND from version 9 [O1]. */
  readonly unknownGroupCode: number
  /** Whether this is an OffsetCommit before version 9, which cannot carry a member epoch. */
  readonly isBeforeEpochs?: boolean
  readonly items: readonly CommitItem[]
}

/** The transaction of a commit. */
export interface CommitTransaction extends Producer {
  /**
   * Asks whether partition `index` of the offsets topic is in the ongoing transaction. The result
   * returns an error code, and is called in the turn of the write because a marker revokes it.
   */
  readonly verify: (index: number) => Promise<() => number>
}

/** The fetch result of one partition. */
export interface FetchedOffset {
  readonly partition: number
  readonly code: number
  /** -1 if no offset is committed or on error. */
  readonly offset: number
  readonly leaderEpoch: number
  readonly metadata: string
}

/** A topic to fetch offsets for. `topicId` is its current id, or null if unknown. */
export interface FetchTopic {
  readonly topic: string
  readonly topicId: string | null
  readonly partitions: readonly number[]
}

/** The fetch result of one topic. */
export interface FetchedTopic {
  readonly topic: string
  readonly partitions: readonly FetchedOffset[]
}

/** An OffsetFetch response. */
export interface FetchReply {
  /** The group-level error code. `topics` is empty on error. */
  readonly code: number
  readonly topics: readonly FetchedTopic[]
}

/** An OffsetDelete response. */
export interface DeleteReply {
  /** The group-level error code. `codes` is empty on error. */
  readonly code: number
  /** One code for each partition, in the order of the request. */
  readonly codes: readonly number[]
}

/** Commits offsets. Resolves with one code per item, in order, once the commit is durable. */
export function commitOffsets(
  coordinator: GroupCoordinator,
  request: CommitRequest,
): Promise<readonly number[]> | readonly number[] {
  const partition = coordinator.locate(request.groupId)
  if (typeof partition === 'number') return request.items.map(() => partition)
  return commit(coordinator, partition, request, null)
}

/** Like `commitOffsets`, but the offsets take effect only if the transaction commits [T15]. */
export async function commitInTransaction(
  coordinator: GroupCoordinator,
  request: CommitRequest,
  { producerId, producerEpoch, verify }: CommitTransaction,
): Promise<readonly number[]> {
  const failAll = (code: number): readonly number[] => request.items.map(() => code)
  if (request.groupId === '') return failAll(ErrorCode.INVALID_GROUP_ID)
  const partition = coordinator.locate(request.groupId)
  if (typeof partition === 'number') return failAll(partition)
  const verdict = await verify(partition.index)
  while (partition.writer.isWriting(producerId)) await partition.writer.durable()
  const code = verdict()
  if (code !== ErrorCode.NONE) return failAll(code)
  if (partition.writer.isClosed) return failAll(ErrorCode.NOT_COORDINATOR)
  return commit(coordinator, partition, request, { producerId, producerEpoch })
}

function commit(
  coordinator: GroupCoordinator,
  partition: GroupPartition,
  request: CommitRequest,
  producer: Producer | null,
): Promise<readonly number[]> | readonly number[] {
  const { groupId, member, generation, items } = request
  const failAll = (code: number): readonly number[] => items.map(() => code)
  if (producer !== null) {
    const code = partition.writer.check(producer)
    if (code !== ErrorCode.NONE) return failAll(code)
    const isFull =
      partition.shard.pending.size + items.length > coordinator.limits.pendingOffsetsMax
    if (isFull) return failAll(ErrorCode.COORDINATOR_NOT_AVAILABLE)
  }
  if (partition.writer.isFull) return failAll(ErrorCode.COORDINATOR_NOT_AVAILABLE)
  let entry: GroupEntry | null | undefined = partition.shard.get(groupId)
  if (entry === undefined) {
    if (generation >= 0) return failAll(request.unknownGroupCode)
    if (!isStorable(groupId)) return failAll(ErrorCode.INVALID_GROUP_ID)
    entry = partition.getOrCreate(groupId)
  }
  if (entry === null) return failAll(ErrorCode.COORDINATOR_NOT_AVAILABLE)
  const at = partition.now()
  const code = entry.group.checkCommit(member, generation, at, producer !== null, request)
  if (code !== ErrorCode.NONE) return failAll(code)
  const { metadataLengthMax } = coordinator.limits
  const { retentionMs } = request
  const expireMs = retentionMs < 0 ? -1 : Math.min(at.wallMs + retentionMs, Number.MAX_SAFE_INTEGER)
  const records: OffsetRecord[] = []
  const codes = items.map((item) => {
    const metadata = item.metadata ?? ''
    if (metadata.length > metadataLengthMax || !isStorable(metadata)) {
      return ErrorCode.OFFSET_METADATA_TOO_LARGE
    }
    const { topic, topicId, offset, leaderEpoch } = item
    // The topic may have been deleted during the verification.
    if (producer !== null && coordinator.ports.isDeleted(topic, topicId)) {
      return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    }
    const committed = { offset, leaderEpoch, metadata, commitMs: at.wallMs, expireMs, topicId }
    records.push({ kind: 'offset', groupId, topic, partition: item.partition, committed })
    return ErrorCode.NONE
  })
  partition.commit(records, producer)
  partition.refresh(entry)
  if (records.length === 0) return codes
  coordinator.counters.commits.value += records.length
  return partition.writer.durable().then((failure) => (failure === 0 ? codes : failAll(failure)))
}

/**
 * Fetches a group's offsets for `topics`, or for all topics if null [O5]. `requireStable` refuses
 * partitions with a pending offset [O6]. It also checks the leadership, because a deposed
 * coordinator knows nothing of later transactions.
 */
export function fetchOffsets(
  coordinator: GroupCoordinator,
  groupId: string,
  topics: readonly FetchTopic[] | null,
  requireStable: boolean,
  member?: { readonly memberId: string | null; readonly memberEpoch: number },
): Promise<FetchReply> | FetchReply {
  const partition = coordinator.locate(groupId)
  if (typeof partition === 'number') return { code: partition, topics: [] }
  const { shard, writer } = partition
  const { group, offsets } = shard.get(groupId) ?? {}
  const { memberId = null, memberEpoch = -1 } = member ?? {}
  if (group !== undefined && group.type !== 'classic' && (memberId || memberEpoch >= 0)) {
    const code = group.checkFetch(memberId ?? '', memberEpoch)
    if (code !== ErrorCode.NONE) return { code, topics: [] }
  }
  const found = (topics ?? allTopics(offsets)).map(({ topic, topicId, partitions }) => ({
    topic,
    partitions: partitions.map((index) =>
      requireStable && shard.pending.has({ groupId, topic, partition: index })
        ? noOffset(index, ErrorCode.UNSTABLE_OFFSET_COMMIT)
        : fetched(index, offsets?.get(topic, index), topicId),
    ),
  }))
  const settled = requireStable ? writer.confirmed() : writer.durable()
  return settled.then((code) => ({ code, topics: code === 0 ? found : [] }))
}

/** Deletes offsets of unsubscribed topics. Resolves once the deletion is durable [G22]. */
export function deleteOffsets(
  coordinator: GroupCoordinator,
  groupId: string,
  partitions: readonly TopicPartition[],
): Promise<DeleteReply> | DeleteReply {
  if (groupId === '') return { code: ErrorCode.INVALID_GROUP_ID, codes: [] }
  const partition = coordinator.locate(groupId)
  if (typeof partition === 'number') return { code: partition, codes: [] }
  const entry = partition.shard.get(groupId)
  if (entry === undefined) return { code: ErrorCode.GROUP_ID_NOT_FOUND, codes: [] }
  const code = checkOffsetDelete(entry.group)
  if (code !== ErrorCode.NONE) return { code, codes: [] }
  if (partition.writer.isFull) return { code: ErrorCode.COORDINATOR_NOT_AVAILABLE, codes: [] }
  const records: GroupRecord[] = []
  const codes = partitions.map(({ topic, partition: index }) => {
    if (isSubscribed(entry.group, topic)) return ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC
    const record = { kind: 'offset', groupId, topic, partition: index, committed: null } as const
    const isCommitted = entry.offsets.get(topic, index) !== undefined
    if (isCommitted || partition.shard.pending.has(record)) records.push(record)
    return ErrorCode.NONE
  })
  for (const record of records) partition.shard.apply(record)
  if (partition.shard.get(groupId) === undefined) {
    const empty = emptyGroup(groupId)
    partition.shard.apply(empty)
    records.push(empty)
  }
  partition.write(records)
  partition.refresh(entry)
  return partition.writer.durable().then((code) => ({ code, codes: code === 0 ? codes : [] }))
}

/** The fetch result of a partition without an offset. */
export function noOffset(partition: number, code: number): FetchedOffset {
  return { partition, code, offset: -1, leaderEpoch: -1, metadata: '' }
}

function fetched(
  partition: number,
  committed: CommittedOffset | undefined,
  topicId: string | null,
): FetchedOffset {
  if (committed === undefined || hasStaleTopicId(committed, topicId)) {
    return noOffset(partition, ErrorCode.NONE)
  }
  const { offset, leaderEpoch, metadata } = committed
  return { partition, code: ErrorCode.NONE, offset, leaderEpoch, metadata }
}

/** Whether the offset belongs to a deleted topic that had the same name. */
const hasStaleTopicId = (committed: CommittedOffset, topicId: string | null): boolean =>
  committed.topicId !== null && topicId !== null && committed.topicId !== topicId

const allTopics = (offsets: GroupOffsets | undefined): readonly FetchTopic[] =>
  offsets === undefined
    ? []
    : Array.from(offsets.topics(), ([topic, partitions]) => ({
        topic,
        topicId: null,
        partitions: [...partitions.keys()],
      }))
