// Encodes the keys and values of `__consumer_offsets` in Kafka's format. Kafka's tools can read
// these records, and the coordinator can load a log that Kafka wrote. A key starts with its kind (0
// or 1 for an offset, 2 for a classic group, more for a modern one). A value starts with its
// version. The values of modern groups stay bytes here.
//
// Groups are written as version 3. Offsets are written as version 1 if the client requested a
// retention, as version 4 if the topic id is known, and otherwise as version 3. All versions are
// readable. Unknown kinds are skipped, as Kafka does after a downgrade.
import { assert } from '../../../base/assert.ts'
import { FormatError } from '../../../base/errors.ts'
import { Reader } from '../../../base/reader.ts'
import { Writer } from '../../../base/writer.ts'
import type { KeyValue } from '../../../coordinator/batches.ts'
import { decode, encode } from '../../../wire/codec.ts'
import {
  groupMetadataKey,
  groupMetadataValue,
} from '../../../wire/messages/internal/group-metadata.ts'
import {
  offsetCommitKey,
  offsetCommitValue,
} from '../../../wire/messages/internal/offset-commit.ts'
import type { Input, Schema } from '../../../wire/schema.ts'
import { ZERO_UUID } from '../../../wire/schema.ts'
import type { StoredGroup } from './classic/types.ts'
import type { ModernType } from './modern/types.ts'
import type { CommittedOffset } from './offsets.ts'

/** Kind of an offset before Kafka 0.8.2; laid out like kind 1. */
const KIND_OFFSET_LEGACY = 0
const KIND_OFFSET = 1
const KIND_GROUP = 2

/** The record types of each type of modern group. The first is the group's metadata record. */
export const MODERN_RECORDS: Readonly<Record<ModernType, readonly [number, ...number[]]>> = {
  consumer: [3, 5, 6, 7, 8, 16],
  share: [11, 10, 12, 13, 14, 15],
  streams: [17, 19, 20, 21, 22, 23],
}
const MODERN_KINDS = new Set(Object.values(MODERN_RECORDS).flat())

const GROUP_VERSION = 3
const OFFSET_VERSION = 3
const OFFSET_VERSION_WITH_EXPIRY = 1
const OFFSET_VERSION_WITH_TOPIC_ID = 4

/** The commit of an offset, or its tombstone. */
export interface OffsetRecord {
  readonly kind: 'offset'
  readonly groupId: string
  readonly topic: string
  readonly partition: number
  readonly committed: CommittedOffset | null
}

/** A record of a modern group. `GroupHost` explains its type and name. */
export interface ModernRecord {
  readonly kind: 'modern'
  readonly groupId: string
  readonly type: number
  readonly name: string | null
  readonly value: Uint8Array | null
}

/** One change of a coordinator's state. A null value is a tombstone. */
export type GroupRecord =
  | { readonly kind: 'group'; readonly groupId: string; readonly group: StoredGroup | null }
  | OffsetRecord
  | ModernRecord

/**
 * Whether `record` is newer than a record with the same key in another partition. Log offsets are
 * not comparable across partitions, so this compares timestamps. A tombstone has no timestamp and
 * counts as older.
 */
export function isNewer(record: GroupRecord, other: GroupRecord): boolean {
  if (record.kind === 'group' && other.kind === 'group') {
    if (record.group === null || other.group === null) return record.group !== null
    const deltaMs = record.group.stateTimestampMs - other.group.stateTimestampMs
    return deltaMs === 0 ? record.group.generation > other.group.generation : deltaMs > 0
  }
  assert(record.kind === 'offset' && other.kind === 'offset', 'Cannot compare different kinds')
  if (record.committed === null || other.committed === null) return record.committed !== null
  return record.committed.commitMs > other.committed.commitMs
}

/** Maximum size of a string in a record. The length prefix is an int16. */
export const TEXT_BYTES_MAX = 32_767

const UNKNOWN_VERSION = 'A value of __consumer_offsets has an unknown version'

const utf8 = new TextEncoder()

/** Whether `text` fits in a record's string field with `suffixBytes` to spare. */
export function isStorable(text: string, suffixBytes = 0): boolean {
  const bytesMax = TEXT_BYTES_MAX - suffixBytes
  if (text.length * 3 <= bytesMax) return true
  return text.length <= bytesMax && utf8.encode(text).length <= bytesMax
}

/** Encodes a record. The result stays valid, and must not be changed. */
export function encodeRecord(record: GroupRecord): KeyValue {
  if (record.kind === 'modern') {
    scratch.reset()
    scratch.int16(record.type)
    // Each field of these keys is a string, like the only field of a classic group's key.
    encode(groupMetadataKey, 0, { group: record.groupId }, scratch)
    if (record.name !== null) encode(groupMetadataKey, 0, { group: record.name }, scratch)
    return { key: scratch.copy(), value: record.value }
  }
  if (record.kind === 'group') {
    const { groupId, group } = record
    const key = encodeTagged(KIND_GROUP, groupMetadataKey, 0, { group: groupId })
    return { key, value: group === null ? null : encodeGroup(group) }
  }
  const { groupId, topic, partition, committed } = record
  const key = encodeTagged(KIND_OFFSET, offsetCommitKey, 0, { group: groupId, topic, partition })
  return { key, value: committed === null ? null : encodeOffset(committed) }
}

/**
 * Decodes a record and copies its byte fields. Returns null for an unknown kind. Throws FormatError
 * on malformed input.
 */
export function decodeRecord(key: Uint8Array, value: Uint8Array | null): GroupRecord | null {
  const reader = new Reader(key)
  const kind = reader.int16()
  if (kind === KIND_GROUP) {
    const groupId = decode(groupMetadataKey, 0, reader).group
    return { kind: 'group', groupId, group: value === null ? null : decodeGroup(groupId, value) }
  }
  if (MODERN_KINDS.has(kind)) {
    const groupId = decode(groupMetadataKey, 0, reader).group
    const name = reader.left === 0 ? null : decode(groupMetadataKey, 0, reader).group
    if (value !== null && new Reader(value).int16() !== 0) throw new FormatError(UNKNOWN_VERSION)
    return { kind: 'modern', groupId, type: kind, name, value: value && new Uint8Array(value) }
  }
  if (kind !== KIND_OFFSET && kind !== KIND_OFFSET_LEGACY) return null
  const { group: groupId, topic, partition } = decode(offsetCommitKey, 0, reader)
  const committed = value === null ? null : decodeOffset(value)
  return { kind: 'offset', groupId, topic, partition, committed }
}

function encodeGroup(group: StoredGroup): Uint8Array {
  const value = {
    protocolType: group.protocolType,
    generation: group.generation,
    protocol: group.protocol,
    leader: group.leader,
    currentStateTimestamp: group.stateTimestampMs,
    members: group.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      rebalanceTimeout: member.rebalanceTimeoutMs,
      sessionTimeout: member.sessionTimeoutMs,
      subscription: member.subscription,
      assignment: member.assignment,
    })),
  }
  return encodeTagged(GROUP_VERSION, groupMetadataValue, GROUP_VERSION, value, new Writer(1024))
}

function decodeGroup(groupId: string, bytes: Uint8Array): StoredGroup {
  const value = decodeVersioned(groupMetadataValue, bytes)
  return {
    groupId,
    protocolType: value.protocolType,
    generation: value.generation,
    protocol: value.protocol,
    leader: value.leader,
    stateTimestampMs: value.currentStateTimestamp,
    members: value.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.groupInstanceId,
      clientId: member.clientId,
      clientHost: member.clientHost,
      // Version 0 has no rebalance timeout and uses the session timeout instead.
      rebalanceTimeoutMs:
        member.rebalanceTimeout === -1 ? member.sessionTimeout : member.rebalanceTimeout,
      sessionTimeoutMs: member.sessionTimeout,
      // Copy these, because the group outlives the batch's buffer.
      subscription: new Uint8Array(member.subscription),
      assignment: new Uint8Array(member.assignment),
    })),
  }
}

function encodeOffset(committed: CommittedOffset): Uint8Array {
  const version =
    committed.expireMs >= 0
      ? OFFSET_VERSION_WITH_EXPIRY
      : committed.topicId !== null
        ? OFFSET_VERSION_WITH_TOPIC_ID
        : OFFSET_VERSION
  return encodeTagged(version, offsetCommitValue, version, {
    offset: committed.offset,
    leaderEpoch: committed.leaderEpoch,
    metadata: committed.metadata,
    commitTimestamp: committed.commitMs,
    expireTimestamp: committed.expireMs,
    topicId: committed.topicId ?? ZERO_UUID,
  })
}

function decodeOffset(bytes: Uint8Array): CommittedOffset {
  const value = decodeVersioned(offsetCommitValue, bytes)
  return {
    offset: value.offset,
    leaderEpoch: value.leaderEpoch,
    metadata: value.metadata,
    commitMs: value.commitTimestamp,
    expireMs: value.expireTimestamp,
    topicId: value.topicId === ZERO_UUID ? null : value.topicId,
  }
}

/** A shared buffer for keys and offset values, which are small. Results are copied out. */
const scratch = new Writer(1024)

/** Encodes an int16 tag (a key's kind or a value's version) followed by the message. */
export function encodeTagged<T>(
  tag: number,
  schema: Schema<T>,
  version: number,
  value: Input<T>,
  writer: Writer = scratch,
): Uint8Array {
  writer.reset()
  writer.int16(tag)
  encode(schema, version, value, writer)
  return writer.copy()
}

/** Decodes a value that starts with its version. */
export function decodeVersioned<T>(schema: Schema<T>, bytes: Uint8Array): T {
  const reader = new Reader(bytes)
  const version = reader.int16()
  if (version < schema.min || version > schema.max) throw new FormatError(UNKNOWN_VERSION)
  return decode(schema, version, reader)
}
