// A hand-written encoder for Produce responses. The caller computes the size first, and the encoder
// then writes the frame length, header and body in one pass. Topic names are copied as bytes from
// the request. `writeProduceAck` is a faster path for the common case of one successful partition.
import { assert } from '../../base/assert.ts'
import type {
  LeaderIdAndEpoch,
  NodeEndpoint,
  PartitionProduceResponse,
} from '../messages/00-produce.ts'
import {
  endpointTagsBytes,
  lengthBytes,
  putEndpointTags,
  putInt16,
  putInt32,
  putInt64,
  putLength,
  putRange,
  putString,
  putUvarint,
  stringBytes,
  uvarintBytes,
} from './bytes.ts'

const FIRST_LOG_START = 5
const FIRST_RECORD_ERRORS = 8
const FIRST_FLEXIBLE = 9
const FIRST_LEADER = 10
const FIRST_TOPIC_ID = 13

/** The API version and correlation id of the request being answered. */
export interface ResponseHead {
  readonly version: number
  readonly correlationId: number
}

/** The result for one partition. Fields that the response version lacks are not encoded. */
export interface ProducedPartition extends Omit<PartitionProduceResponse, 'currentLeader'> {
  /** The leader that the client should retry on (KIP-951). Version 10+. Null omits the field. */
  readonly currentLeader: LeaderIdAndEpoch | null
}

/** A topic's name, or its id from version 13, as the request bytes `source[start, end)`. */
export interface TopicKey {
  readonly source: Uint8Array
  readonly start: number
  readonly end: number
}

/** The outcome of one topic. */
export interface ProducedTopic extends TopicKey {
  readonly partitions: readonly ProducedPartition[]
}

/** The outcome of a Produce request. */
export interface Produced {
  readonly topics: readonly ProducedTopic[]
  readonly throttleTimeMs: number
  /** The addresses of the brokers in `currentLeader` fields. Version 10+. */
  readonly nodeEndpoints: readonly NodeEndpoint[]
}

/** A successful append to one partition. It is mutable so that a connection can reuse it. */
export interface ProduceAck extends TopicKey {
  source: Uint8Array
  start: number
  end: number
  version: number
  correlationId: number
  partition: number
  baseOffset: number
  logAppendTimeMs: number
  logStartOffset: number
  throttleTimeMs: number
}

const keyBytes = (version: number, length: number): number => {
  if (version >= FIRST_TOPIC_ID) return 16
  return length + (version >= FIRST_FLEXIBLE ? uvarintBytes(length + 1) : 2)
}

function putKey(bytes: Uint8Array, at: number, version: number, key: TopicKey): number {
  const length = key.end - key.start
  if (version >= FIRST_TOPIC_ID) {
    assert(length === 16, 'A topic id does not have 16 bytes')
    return putRange(bytes, at, key.source, key)
  }
  const flexible = version >= FIRST_FLEXIBLE
  const to = flexible ? putUvarint(bytes, at, length + 1) : putInt16(bytes, at, length)
  return putRange(bytes, to, key.source, key)
}

/** Returns the size of a partition entry without record errors, a message or a leader. */
function plainPartitionBytes(version: number): number {
  if (version >= FIRST_FLEXIBLE) return 33
  if (version >= FIRST_RECORD_ERRORS) return 36
  return version >= FIRST_LOG_START ? 30 : 22
}

/** Returns the frame size of `writeProduceAck` for a topic name of `length` bytes. */
export function produceAckBytes(version: number, length: number): number {
  // Length, correlation id and throttle time take 12 bytes. Add two list lengths and, in flexible
  // versions, three tag counts.
  const rest = version >= FIRST_FLEXIBLE ? 12 + 2 + 3 : 12 + 8
  return rest + keyBytes(version, length) + plainPartitionBytes(version)
}

/**
 * Writes a complete response frame for one successful partition and returns its end position.
 * `bytes` must have `produceAckBytes` of space at `at`.
 */
export function writeProduceAck(bytes: Uint8Array, at: number, ack: ProduceAck): number {
  const { version } = ack
  const size = produceAckBytes(version, ack.end - ack.start)
  assert(at + size <= bytes.length, 'A Produce response has no room')
  const flexible = version >= FIRST_FLEXIBLE
  let to = putInt32(bytes, at, size - 4)
  to = putInt32(bytes, to, ack.correlationId)
  if (flexible) bytes[to++] = 0
  to = putLength(bytes, to, 1, flexible)
  to = putKey(bytes, to, version, ack)
  to = putLength(bytes, to, 1, flexible)
  to = putInt32(bytes, to, ack.partition)
  to = putInt16(bytes, to, 0)
  to = putInt64(bytes, to, ack.baseOffset)
  to = putInt64(bytes, to, ack.logAppendTimeMs)
  if (version >= FIRST_LOG_START) to = putInt64(bytes, to, ack.logStartOffset)
  if (version >= FIRST_RECORD_ERRORS) {
    to = putLength(bytes, to, 0, flexible)
    to = putString(bytes, to, null, flexible)
  }
  if (flexible) to = putInt16(bytes, to, 0) // Zero tag counts for the partition and the topic.
  to = putInt32(bytes, to, ack.throttleTimeMs)
  if (flexible) bytes[to++] = 0
  assert(to === at + size, 'A Produce response does not match its computed size')
  return to
}

const hasLeader = (version: number, leader: LeaderIdAndEpoch | null): leader is LeaderIdAndEpoch =>
  version >= FIRST_LEADER &&
  leader !== null &&
  (leader.leaderId !== -1 || leader.leaderEpoch !== -1)

function partitionBytes(version: number, partition: ProducedPartition): number {
  let size = plainPartitionBytes(version)
  if (version < FIRST_RECORD_ERRORS) return size
  const flexible = version >= FIRST_FLEXIBLE
  const { recordErrors, errorMessage } = partition
  if (recordErrors.length > 0) {
    size += lengthBytes(recordErrors.length, flexible) - lengthBytes(0, flexible)
    for (const { batchIndexErrorMessage } of recordErrors) {
      size += 4 + stringBytes(batchIndexErrorMessage, flexible) + (flexible ? 1 : 0)
    }
  }
  if (errorMessage !== null) size += stringBytes(errorMessage, flexible) - (flexible ? 1 : 2)
  if (hasLeader(version, partition.currentLeader)) size += 11
  return size
}

/** Returns the frame size of `writeProduceResponse`. Throws `refused` if a string is too long. */
export function produceResponseBytes(version: number, produced: Produced): number {
  const flexible = version >= FIRST_FLEXIBLE
  let size = 12 + lengthBytes(produced.topics.length, flexible) + (flexible ? 1 : 0)
  for (const { start, end, partitions } of produced.topics) {
    size += keyBytes(version, end - start) + lengthBytes(partitions.length, flexible)
    for (const partition of partitions) size += partitionBytes(version, partition)
    if (flexible) size++
  }
  if (!flexible) return size
  return size + (version >= FIRST_LEADER ? endpointTagsBytes(produced.nodeEndpoints) : 1)
}

/**
 * Writes a complete response frame and returns its end position. `bytes` must have
 * `produceResponseBytes` of space at `at`.
 */
export function writeProduceResponse(
  bytes: Uint8Array,
  at: number,
  head: ResponseHead,
  produced: Produced,
): number {
  const { version } = head
  const size = produceResponseBytes(version, produced)
  assert(at + size <= bytes.length, 'A Produce response has no room')
  const flexible = version >= FIRST_FLEXIBLE
  let to = putInt32(bytes, at, size - 4)
  to = putInt32(bytes, to, head.correlationId)
  if (flexible) bytes[to++] = 0
  to = putLength(bytes, to, produced.topics.length, flexible)
  for (const topic of produced.topics) {
    to = putKey(bytes, to, version, topic)
    to = putLength(bytes, to, topic.partitions.length, flexible)
    for (const partition of topic.partitions) to = putPartition(bytes, to, version, partition)
    if (flexible) bytes[to++] = 0
  }
  to = putInt32(bytes, to, produced.throttleTimeMs)
  if (flexible) {
    to = putEndpointTags(bytes, to, version >= FIRST_LEADER ? produced.nodeEndpoints : [])
  }
  assert(to === at + size, 'A Produce response does not match its computed size')
  return to
}

function putPartition(
  bytes: Uint8Array,
  at: number,
  version: number,
  partition: ProducedPartition,
): number {
  const flexible = version >= FIRST_FLEXIBLE
  let to = putInt32(bytes, at, partition.index)
  to = putInt16(bytes, to, partition.errorCode)
  to = putInt64(bytes, to, partition.baseOffset)
  to = putInt64(bytes, to, partition.logAppendTimeMs)
  if (version >= FIRST_LOG_START) to = putInt64(bytes, to, partition.logStartOffset)
  if (version >= FIRST_RECORD_ERRORS) {
    to = putLength(bytes, to, partition.recordErrors.length, flexible)
    for (const { batchIndex, batchIndexErrorMessage } of partition.recordErrors) {
      to = putInt32(bytes, to, batchIndex)
      to = putString(bytes, to, batchIndexErrorMessage, flexible)
      if (flexible) bytes[to++] = 0
    }
    to = putString(bytes, to, partition.errorMessage, flexible)
  }
  if (!flexible) return to
  if (!hasLeader(version, partition.currentLeader)) return putUvarint(bytes, to, 0)
  // One tagged field with tag 0 and size 9. Its last byte is the struct's own zero tag count.
  bytes[to++] = 1
  bytes[to++] = 0
  bytes[to++] = 9
  to = putInt32(bytes, to, partition.currentLeader.leaderId)
  to = putInt32(bytes, to, partition.currentLeader.leaderEpoch)
  return putUvarint(bytes, to, 0)
}
