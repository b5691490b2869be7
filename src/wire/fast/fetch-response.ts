// A zero-copy encoder for Fetch responses. The frame length, header and metadata go into one
// presized buffer. The result interleaves views of that buffer with the caller's record buffers. A
// partition without records gets an empty records field, because some clients fail on null.
import { assert } from '../../base/assert.ts'
import type {
  AbortedTransaction,
  EpochEndOffset,
  LeaderIdAndEpoch,
  NodeEndpoint,
  PartitionData,
  SnapshotId,
} from '../messages/01-fetch.ts'
import {
  endpointTagsBytes,
  lengthBytes,
  putEndpointTags,
  putInt16,
  putInt32,
  putInt64,
  putLength,
  putString,
  putUvarint,
  putUuid,
  stringBytes,
} from './bytes.ts'
import type { ResponseHead } from './produce-response.ts'

const FIRST_LOG_START = 5
const FIRST_SESSION = 7
const FIRST_PREFERRED = 11
const FIRST_FLEXIBLE = 12
const FIRST_TOPIC_ID = 13
const FIRST_ENDPOINTS = 16

type OverriddenFields = 'divergingEpoch' | 'currentLeader' | 'snapshotId' | 'records'

/** The result for one partition. Fields that the response version lacks are not encoded. */
export interface FetchedPartition extends Omit<PartitionData, OverriddenFields> {
  /** Version 12+. Null omits the field. */
  readonly divergingEpoch: EpochEndOffset | null
  /** Version 12+. Null omits the field. */
  readonly currentLeader: LeaderIdAndEpoch | null
  /** Version 12+. Null omits the field. */
  readonly snapshotId: SnapshotId | null
  /** The record batches in order. The response references these buffers without copying them. */
  readonly parts: readonly Uint8Array[]
  /** Sum of the parts' lengths. */
  readonly bytes: number
}

/** The result for one topic, identified by name up to version 12 and by id from version 13. */
export interface FetchedTopic {
  readonly topic: string
  readonly topicId: string
  readonly partitions: readonly FetchedPartition[]
}

/** The content of a Fetch response. */
export interface Fetched {
  readonly throttleTimeMs: number
  readonly errorCode: number
  readonly sessionId: number
  readonly topics: readonly FetchedTopic[]
  /** The addresses of the brokers in `currentLeader` fields. Version 16+. */
  readonly nodeEndpoints: readonly NodeEndpoint[]
}

/** A frame as a list of buffers to send in order. */
export interface FrameParts {
  readonly parts: readonly Uint8Array[]
  /** Sum of the parts' lengths. */
  readonly bytes: number
}

const isDiverging = (field: EpochEndOffset | null): field is EpochEndOffset =>
  field !== null && (field.epoch !== -1 || field.endOffset !== -1)

const isLeader = (field: LeaderIdAndEpoch | null): field is LeaderIdAndEpoch =>
  field !== null && (field.leaderId !== -1 || field.leaderEpoch !== -1)

const isSnapshot = (field: SnapshotId | null): field is SnapshotId =>
  field !== null && (field.endOffset !== -1 || field.epoch !== -1)

/** Returns the size of a partition's tagged fields, including one-byte tag and size prefixes. */
function tagsBytes({ divergingEpoch, currentLeader, snapshotId }: FetchedPartition): number {
  const diverging = isDiverging(divergingEpoch) ? 15 : 0
  const leader = isLeader(currentLeader) ? 11 : 0
  return 1 + diverging + leader + (isSnapshot(snapshotId) ? 15 : 0)
}

function partitionBytes(version: number, partition: FetchedPartition): number {
  const flexible = version >= FIRST_FLEXIBLE
  const { abortedTransactions, bytes } = partition
  let size = 22 + lengthBytes(bytes, flexible)
  if (version >= FIRST_LOG_START) size += 8
  if (version >= FIRST_PREFERRED) size += 4
  size += lengthBytes(abortedTransactions?.length ?? 0, flexible)
  if (abortedTransactions !== null) size += abortedTransactions.length * (flexible ? 17 : 16)
  return flexible ? size + tagsBytes(partition) : size
}

/** Returns the frame's size excluding records. */
function frameBytes(version: number, fetched: Fetched): number {
  const flexible = version >= FIRST_FLEXIBLE
  let size = 12 + (version >= FIRST_SESSION ? 6 : 0) + (flexible ? 1 : 0)
  size += lengthBytes(fetched.topics.length, flexible)
  for (const { topic, partitions } of fetched.topics) {
    size += version >= FIRST_TOPIC_ID ? 16 : stringBytes(topic, flexible)
    size += lengthBytes(partitions.length, flexible)
    for (const partition of partitions) size += partitionBytes(version, partition)
    if (flexible) size++
  }
  if (!flexible) return size
  return size + (version >= FIRST_ENDPOINTS ? endpointTagsBytes(fetched.nodeEndpoints) : 1)
}

function recordsBytes(fetched: Fetched): number {
  let total = 0
  for (const { partitions } of fetched.topics) for (const { bytes } of partitions) total += bytes
  return total
}

/**
 * Encodes a complete response frame, versions 4 to 18. The caller must keep the record buffers
 * unchanged until the frame is sent.
 */
export function encodeFetchResponse(head: ResponseHead, fetched: Fetched): FrameParts {
  const { version } = head
  const flexible = version >= FIRST_FLEXIBLE
  const size = frameBytes(version, fetched)
  const total = size + recordsBytes(fetched)
  assert(total - 4 <= 0x7fffffff, 'A Fetch response is longer than a frame can be')
  const bytes = new Uint8Array(size)
  const parts: Uint8Array[] = []
  let partStart = 0
  let at = putInt32(bytes, 0, total - 4)
  at = putInt32(bytes, at, head.correlationId)
  if (flexible) bytes[at++] = 0
  at = putInt32(bytes, at, fetched.throttleTimeMs)
  if (version >= FIRST_SESSION) {
    at = putInt16(bytes, at, fetched.errorCode)
    at = putInt32(bytes, at, fetched.sessionId)
  }
  at = putLength(bytes, at, fetched.topics.length, flexible)
  for (const { topic, topicId, partitions } of fetched.topics) {
    if (version >= FIRST_TOPIC_ID) at = putUuid(bytes, at, topicId)
    else at = putString(bytes, at, topic, flexible)
    at = putLength(bytes, at, partitions.length, flexible)
    for (const partition of partitions) {
      at = putPartition(bytes, at, version, partition)
      if (partition.bytes > 0) {
        parts.push(bytes.subarray(partStart, at))
        for (const part of partition.parts) parts.push(part)
        partStart = at
      }
      if (flexible) at = putTags(bytes, at, partition)
    }
    if (flexible) bytes[at++] = 0
  }
  if (flexible) {
    at = putEndpointTags(bytes, at, version >= FIRST_ENDPOINTS ? fetched.nodeEndpoints : [])
  }
  assert(at === size, 'A Fetch response does not match its computed size')
  if (at > partStart) parts.push(bytes.subarray(partStart, at))
  return { parts, bytes: total }
}

/** Writes the partition fields that precede the records. */
function putPartition(
  bytes: Uint8Array,
  from: number,
  version: number,
  partition: FetchedPartition,
): number {
  const flexible = version >= FIRST_FLEXIBLE
  let at = putInt32(bytes, from, partition.partitionIndex)
  at = putInt16(bytes, at, partition.errorCode)
  at = putInt64(bytes, at, partition.highWatermark)
  at = putInt64(bytes, at, partition.lastStableOffset)
  if (version >= FIRST_LOG_START) at = putInt64(bytes, at, partition.logStartOffset)
  at = putAborted(bytes, at, partition.abortedTransactions, flexible)
  if (version >= FIRST_PREFERRED) at = putInt32(bytes, at, partition.preferredReadReplica)
  return putLength(bytes, at, partition.bytes, flexible)
}

function putAborted(
  bytes: Uint8Array,
  from: number,
  aborted: readonly AbortedTransaction[] | null,
  flexible: boolean,
): number {
  if (aborted === null) return putLength(bytes, from, -1, flexible)
  let at = putLength(bytes, from, aborted.length, flexible)
  for (const { producerId, firstOffset } of aborted) {
    at = putInt64(bytes, at, producerId)
    at = putInt64(bytes, at, firstOffset)
    if (flexible) bytes[at++] = 0
  }
  return at
}

/** Writes a partition's tagged fields. Each is a tag, a size, a struct and a zero tag count. */
function putTags(bytes: Uint8Array, from: number, partition: FetchedPartition): number {
  const { divergingEpoch, currentLeader, snapshotId } = partition
  const countAt = from
  let count = 0
  let at = putUvarint(bytes, from, 0)
  if (isDiverging(divergingEpoch)) {
    count++
    at = putInt16(bytes, at, (0 << 8) | 13)
    at = putInt32(bytes, at, divergingEpoch.epoch)
    at = putInt64(bytes, at, divergingEpoch.endOffset)
    bytes[at++] = 0
  }
  if (isLeader(currentLeader)) {
    count++
    at = putInt16(bytes, at, (1 << 8) | 9)
    at = putInt32(bytes, at, currentLeader.leaderId)
    at = putInt32(bytes, at, currentLeader.leaderEpoch)
    bytes[at++] = 0
  }
  if (isSnapshot(snapshotId)) {
    count++
    at = putInt16(bytes, at, (2 << 8) | 13)
    at = putInt64(bytes, at, snapshotId.endOffset)
    at = putInt32(bytes, at, snapshotId.epoch)
    bytes[at++] = 0
  }
  bytes[countAt] = count
  return at
}
