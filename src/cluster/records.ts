// The records of the metadata log and their encoding. A Raft entry is a sequence of records that
// apply atomically. Each record is `uvarint length, tag, version, payload`, and record-fields.ts
// encodes its strings and lists. Records need no checksum, because the Raft log has one.
//
// An unknown tag or version is an error. A broker must stop instead of acting on partial metadata.
// Each record is written in the oldest version that can express it. A broker that never joins a
// cluster therefore writes only version 0.
import { FormatError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { Writer } from '../base/writer.ts'
import type { Address } from '../ports/network.ts'
import type { Codec, Codecs } from './record-fields.ts'
import {
  readIds,
  readList,
  readNullableText,
  readOptional,
  readText,
  writeIds,
  writeList,
  writeNullableText,
  writeOptional,
  writeText,
} from './record-fields.ts'
import type { SecurityRecord } from './security/security-records.ts'
import { SECURITY_CODECS } from './security/security-records.ts'

/** The address that clients use for one of a broker's listeners. */
export interface Endpoint {
  /** Name of the listener, such as PLAINTEXT. */
  readonly listener: string
  readonly host: string
  readonly port: number
}

/** The levels `[min, max]` of a feature that a broker supports. */
export interface FeatureRange {
  readonly name: string
  readonly min: number
  readonly max: number
}

/** The details that a broker publishes once it is part of a cluster. */
export interface BrokerDetails {
  /** The advertised address of the internal listener. */
  readonly internal: Address | null
  /** The advertised address of the HTTP listener. */
  readonly http: Address | null
  readonly features: readonly FeatureRange[]
}

/** The write quorum (W) and seal quorum (R) of an epoch. */
export interface Quorum {
  /** Replicas that must hold a record before it is acknowledged. */
  readonly write: number
  /** Replicas that must promise before the next epoch starts. */
  readonly seal: number
}

/** The members of an epoch and their quorums. */
export interface EpochMembers {
  readonly copyset: readonly number[]
  readonly quorum: Quorum
}

/** The placement that a partition should reach. Changing it opens no epoch. */
export interface Assignment {
  /** The wanted replicas, preferred leader first. Those outside the copyset are learners. */
  readonly replicas: readonly number[]
  /** The replicas before the reassignment in progress, or null if there is none. */
  readonly previousReplicas: readonly number[] | null
  /** The broker that the leader should hand over to once it has caught up, or -1. */
  readonly wantedLeader: number
  /**
   * The replicas that the controller chose although they share a host or rack with another one. It
   * moves them when it can do better. Absent if there are none. Needs `stratalog.version` 3.
   */
  readonly movable?: readonly number[]
}

/** The full state of a partition. */
export interface PartitionState extends Assignment, EpochMembers {
  readonly index: number
  /** Broker that leads, or -1. */
  readonly leader: number
  readonly leaderEpoch: number
  /** Epoch of the leader's process for which this leader epoch was opened. */
  readonly leaderBrokerEpoch: number
  /**
   * The members that a new leader must seal until `copyset` is settled, and null afterwards. A new
   * partition with several replicas has an empty copyset here.
   */
  readonly unsettled: EpochMembers | null
  /** Whether this epoch may start without a seal quorum, and so lose acknowledged records. */
  readonly acceptsLoss: boolean
}

/**
 * A setting's owner type. The owner id is a topic id, a decimal broker id, or "" for all brokers.
 */
export type ConfigOwner = 'topic' | 'broker'

/** The partitions of one topic that pass to one broker process. */
export interface Succession {
  readonly topicId: string
  readonly leader: number
  readonly leaderBrokerEpoch: number
  readonly indexes: readonly number[]
}

/** One change to the metadata. */
export type MetadataRecord =
  | SecurityRecord
  | { readonly kind: 'cluster'; readonly clusterId: string; readonly format: number }
  | {
      /** Registers a broker process with a higher epoch. The broker starts fenced. */
      readonly kind: 'broker'
      readonly id: number
      readonly epoch: number
      /** A random id per process start. It distinguishes a retry from a restart. */
      readonly incarnation: string
      readonly endpoints: readonly Endpoint[]
      readonly rack: string | null
      /** Brokers with the same label fail together. */
      readonly host: string
    }
  | {
      readonly kind: 'fence'
      readonly id: number
      readonly epoch: number
      readonly fenced: boolean
    }
  | ({ readonly kind: 'brokerDetails'; readonly id: number } & BrokerDetails)
  | { readonly kind: 'drain'; readonly id: number; readonly draining: boolean }
  | { readonly kind: 'removeBroker'; readonly id: number }
  | { readonly kind: 'topic'; readonly topicId: string; readonly name: string }
  | { readonly kind: 'removeTopic'; readonly topicId: string }
  | ({
      /** A partition's full state. Written at creation and in snapshots. */
      readonly kind: 'partition'
      readonly topicId: string
    } & PartitionState)
  | ({ readonly kind: 'assign'; readonly topicId: string; readonly index: number } & Assignment)
  | {
      /** Opens a new leader epoch. A null `copyset` or `quorum` keeps the current value. */
      readonly kind: 'openEpoch'
      readonly topicId: string
      readonly index: number
      readonly leader: number
      readonly leaderEpoch: number
      readonly leaderBrokerEpoch: number
      readonly copyset: readonly number[] | null
      readonly quorum: Quorum | null
      readonly acceptsLoss: boolean
    }
  | {
      /** Opens the next epoch of many partitions, with the same members and quorums. Level 3. */
      readonly kind: 'failover'
      readonly successions: readonly Succession[]
    }
  | {
      /** States that a write quorum of the copyset holds the start of `epoch`. */
      readonly kind: 'settle'
      readonly topicId: string
      readonly index: number
      readonly epoch: number
    }
  | {
      /** Sets a setting, or removes it if `value` is null. */
      readonly kind: 'config'
      readonly owner: ConfigOwner
      readonly ownerId: string
      readonly name: string
      readonly value: string | null
    }
  | {
      /** Marks the producer ids below `next` as allocated. */
      readonly kind: 'producerIds'
      readonly brokerId: number
      readonly brokerEpoch: number
      readonly next: number
    }
  | { readonly kind: 'feature'; readonly name: string; readonly level: number }

type Kind = MetadataRecord['kind']
type RecordOf<K extends Kind> = Extract<MetadataRecord, { kind: K }>

/** Whether two lists hold the same ids in the same order. */
export const sameIds = (a: readonly number[], b: readonly number[]): boolean =>
  a.length === b.length && a.every((id, i) => id === b[i])

/** The fields of a partition whose copyset is settled and equals its assignment. */
export const settledOn = (
  replicas: readonly number[],
  quorum: Quorum,
): Omit<PartitionState, 'index' | 'leader' | 'leaderEpoch' | 'leaderBrokerEpoch'> => ({
  replicas,
  previousReplicas: null,
  wantedLeader: -1,
  copyset: replicas,
  quorum,
  unsettled: null,
  acceptsLoss: false,
})

/** A record for readers outside the cluster, which may be older than its feature level. */
export function exported(record: MetadataRecord): MetadataRecord {
  if (record.kind !== 'partition') return record
  const { movable, ...older } = record
  return movable === undefined ? record : older
}

const writeQuorum = (writer: Writer, quorum: Quorum): void => {
  writer.uvarint(quorum.write)
  writer.uvarint(quorum.seal)
}

const readQuorum = (reader: Reader): Quorum => ({
  write: reader.uvarint(),
  seal: reader.uvarint(),
})

const brokerCodec: Codec<RecordOf<'broker'>> = {
  tag: 2,
  version: 0,
  write: (writer, record) => {
    writer.varint(record.id)
    writer.int64(record.epoch)
    writer.uuid(record.incarnation)
    writeList(writer, record.endpoints, (endpoint) => {
      writeText(writer, endpoint.listener)
      writeText(writer, endpoint.host)
      writer.uint16(endpoint.port)
    })
    writeNullableText(writer, record.rack)
    writeText(writer, record.host)
  },
  read: (reader) => ({
    kind: 'broker',
    id: reader.varint(),
    epoch: reader.int64(),
    incarnation: reader.uuid(),
    endpoints: readList(reader, () => ({
      listener: readText(reader),
      host: readText(reader),
      port: reader.uint16(),
    })),
    rack: readNullableText(reader),
    host: readText(reader),
  }),
}

const writeAddress = (writer: Writer, address: Address): void => {
  writeText(writer, address.host)
  writer.uint16(address.port)
}

const readAddress = (reader: Reader): Address => ({ host: readText(reader), port: reader.uint16() })

const brokerDetailsCodec: Codec<RecordOf<'brokerDetails'>> = {
  tag: 13,
  version: 0,
  write: (writer, record) => {
    writer.varint(record.id)
    writeOptional(writer, record.internal, writeAddress)
    writeOptional(writer, record.http, writeAddress)
    writeList(writer, record.features, ({ name, min, max }) => {
      writeText(writer, name)
      writer.uvarint(min)
      writer.uvarint(max)
    })
  },
  read: (reader) => ({
    kind: 'brokerDetails',
    id: reader.varint(),
    internal: readOptional(reader, readAddress),
    http: readOptional(reader, readAddress),
    features: readList(reader, () => ({
      name: readText(reader),
      min: reader.uvarint(),
      max: reader.uvarint(),
    })),
  }),
}

const writeMembers = (writer: Writer, members: EpochMembers): void => {
  writeIds(writer, members.copyset)
  writeQuorum(writer, members.quorum)
}

const readMembers = (reader: Reader): EpochMembers => ({
  copyset: readIds(reader),
  quorum: readQuorum(reader),
})

const writeAssignment = (writer: Writer, assignment: Assignment): void => {
  writeIds(writer, assignment.replicas)
  writeOptional(writer, assignment.previousReplicas, writeIds)
  writer.varint(assignment.wantedLeader)
}

const readAssignment = (reader: Reader): Assignment => ({
  replicas: readIds(reader),
  previousReplicas: readOptional(reader, readIds),
  wantedLeader: reader.varint(),
})

// Version 0 ends with a list of epoch starts. No release uses it, so it is written empty. Version 2
// adds the movable replicas.
const partitionCodec: Codec<RecordOf<'partition'>> = {
  tag: 7,
  version: 2,
  versionOf: (record) => {
    if (record.movable !== undefined) return 2
    const isMoving = record.previousReplicas !== null || record.wantedLeader !== -1
    const isSettled = record.unsettled === null && sameIds(record.replicas, record.copyset)
    return isSettled && !isMoving && !record.acceptsLoss ? 0 : 1
  },
  write: (writer, record, version) => {
    writer.uuid(record.topicId)
    writer.uvarint(record.index)
    writer.varint(record.leader)
    writer.uvarint(record.leaderEpoch)
    writer.int64(record.leaderBrokerEpoch)
    writeMembers(writer, record)
    if (version === 0) return writer.uvarint(0)
    writeAssignment(writer, record)
    writeOptional(writer, record.unsettled, writeMembers)
    writer.bool(record.acceptsLoss)
    if (record.movable !== undefined) writeIds(writer, record.movable)
  },
  read: (reader, version) => {
    const record: RecordOf<'partition'> = {
      kind: 'partition',
      topicId: reader.uuid(),
      index: reader.uvarint(),
      leader: reader.varint(),
      leaderEpoch: reader.uvarint(),
      leaderBrokerEpoch: reader.int64(),
      ...settledOn(readIds(reader), readQuorum(reader)),
    }
    if (version === 0) {
      readList(reader, () => [reader.uvarint(), reader.int64(), readIds(reader)])
      return record
    }
    return {
      ...record,
      ...readAssignment(reader),
      unsettled: readOptional(reader, readMembers),
      acceptsLoss: reader.bool(),
      ...(version >= 2 && { movable: readIds(reader) }),
    }
  },
}

const openEpochCodec: Codec<RecordOf<'openEpoch'>> = {
  tag: 8,
  version: 1,
  versionOf: (record) => (record.copyset === null && !record.acceptsLoss ? 0 : 1),
  write: (writer, record, version) => {
    writer.uuid(record.topicId)
    writer.uvarint(record.index)
    writer.varint(record.leader)
    writer.uvarint(record.leaderEpoch)
    writer.int64(record.leaderBrokerEpoch)
    writeOptional(writer, record.copyset, writeIds)
    writeOptional(writer, record.quorum, writeQuorum)
    if (version >= 1) writer.bool(record.acceptsLoss)
  },
  read: (reader, version) => ({
    kind: 'openEpoch',
    topicId: reader.uuid(),
    index: reader.uvarint(),
    leader: reader.varint(),
    leaderEpoch: reader.uvarint(),
    leaderBrokerEpoch: reader.int64(),
    copyset: readOptional(reader, readIds),
    quorum: readOptional(reader, readQuorum),
    acceptsLoss: version >= 1 && reader.bool(),
  }),
}

const failoverCodec: Codec<RecordOf<'failover'>> = {
  tag: 24,
  version: 0,
  write: (writer, record) =>
    writeList(writer, record.successions, ({ topicId, leader, leaderBrokerEpoch, indexes }) => {
      writer.uuid(topicId)
      writer.varint(leader)
      writer.int64(leaderBrokerEpoch)
      writeList(writer, indexes, (index) => writer.uvarint(index))
    }),
  read: (reader) => ({
    kind: 'failover',
    successions: readList(reader, () => ({
      topicId: reader.uuid(),
      leader: reader.varint(),
      leaderBrokerEpoch: reader.int64(),
      indexes: readList(reader, () => reader.uvarint()),
    })),
  }),
}

const CONFIG_OWNERS: readonly ConfigOwner[] = ['topic', 'broker']

const configCodec: Codec<RecordOf<'config'>> = {
  tag: 10,
  version: 0,
  write: (writer, record) => {
    writer.uint8(CONFIG_OWNERS.indexOf(record.owner))
    writeText(writer, record.ownerId)
    writeText(writer, record.name)
    writeNullableText(writer, record.value)
  },
  read: (reader) => {
    const owner = CONFIG_OWNERS[reader.uint8()]
    if (owner === undefined) throw new FormatError('A config record has no known owner')
    return {
      kind: 'config',
      owner,
      ownerId: readText(reader),
      name: readText(reader),
      value: readNullableText(reader),
    }
  },
}

const codecs: Codecs<MetadataRecord> = {
  ...SECURITY_CODECS,
  cluster: {
    tag: 1,
    version: 0,
    write: (writer, record) => {
      writeText(writer, record.clusterId)
      writer.uvarint(record.format)
    },
    read: (reader) => ({ kind: 'cluster', clusterId: readText(reader), format: reader.uvarint() }),
  },
  broker: brokerCodec,
  fence: {
    tag: 3,
    version: 0,
    write: (writer, record) => {
      writer.varint(record.id)
      writer.int64(record.epoch)
      writer.bool(record.fenced)
    },
    read: (reader) => ({
      kind: 'fence',
      id: reader.varint(),
      epoch: reader.int64(),
      fenced: reader.bool(),
    }),
  },
  removeBroker: {
    tag: 4,
    version: 0,
    write: (writer, record) => writer.varint(record.id),
    read: (reader) => ({ kind: 'removeBroker', id: reader.varint() }),
  },
  topic: {
    tag: 5,
    version: 0,
    write: (writer, record) => {
      writer.uuid(record.topicId)
      writeText(writer, record.name)
    },
    read: (reader) => ({ kind: 'topic', topicId: reader.uuid(), name: readText(reader) }),
  },
  removeTopic: {
    tag: 6,
    version: 0,
    write: (writer, record) => writer.uuid(record.topicId),
    read: (reader) => ({ kind: 'removeTopic', topicId: reader.uuid() }),
  },
  partition: partitionCodec,
  openEpoch: openEpochCodec,
  failover: failoverCodec,
  brokerDetails: brokerDetailsCodec,
  drain: {
    tag: 14,
    version: 0,
    write: (writer, record) => {
      writer.varint(record.id)
      writer.bool(record.draining)
    },
    read: (reader) => ({ kind: 'drain', id: reader.varint(), draining: reader.bool() }),
  },
  assign: {
    tag: 15,
    version: 1,
    versionOf: (record) => (record.movable === undefined ? 0 : 1),
    write: (writer, record) => {
      writer.uuid(record.topicId)
      writer.uvarint(record.index)
      writeAssignment(writer, record)
      if (record.movable !== undefined) writeIds(writer, record.movable)
    },
    read: (reader, version) => ({
      kind: 'assign',
      topicId: reader.uuid(),
      index: reader.uvarint(),
      ...readAssignment(reader),
      ...(version >= 1 && { movable: readIds(reader) }),
    }),
  },
  // Tag 9 is reserved. The first release can decode it but never writes it.
  settle: {
    tag: 16,
    version: 0,
    write: (writer, record) => {
      writer.uuid(record.topicId)
      writer.uvarint(record.index)
      writer.uvarint(record.epoch)
    },
    read: (reader) => ({
      kind: 'settle',
      topicId: reader.uuid(),
      index: reader.uvarint(),
      epoch: reader.uvarint(),
    }),
  },
  config: configCodec,
  producerIds: {
    tag: 11,
    version: 0,
    write: (writer, record) => {
      writer.varint(record.brokerId)
      writer.int64(record.brokerEpoch)
      writer.int64(record.next)
    },
    read: (reader) => ({
      kind: 'producerIds',
      brokerId: reader.varint(),
      brokerEpoch: reader.int64(),
      next: reader.int64(),
    }),
  },
  feature: {
    tag: 12,
    version: 0,
    write: (writer, record) => {
      writeText(writer, record.name)
      writer.uvarint(record.level)
    },
    read: (reader) => ({ kind: 'feature', name: readText(reader), level: reader.uvarint() }),
  },
}

const byTag = new Map<number, Codec<MetadataRecord>>(
  Object.values(codecs).map((codec) => [codec.tag, codec as Codec<MetadataRecord>]),
)

/** Holds the record that is being written, until its length is known. */
const scratch = new Writer()

/** Appends one record with its length to `writer`. */
export const writeRecord = (writer: Writer, record: MetadataRecord): void => {
  const codec = codecs[record.kind] as Codec<MetadataRecord>
  const body = scratch
  body.reset()
  body.uint8(codec.tag)
  const version = codec.versionOf?.(record) ?? codec.version
  body.uint8(version)
  codec.write(body, record, version)
  writer.uvarint(body.at)
  writer.raw(body.bytes())
}

/** Reads one record. Throws FormatError for an unknown tag or version and for bytes left over. */
export const readRecord = (reader: Reader): MetadataRecord => {
  const length = reader.uvarint()
  const at = reader.take(length)
  const body = new Reader(reader.bytes, at, at + length)
  const tag = body.uint8()
  const version = body.uint8()
  const codec = byTag.get(tag)
  if (codec === undefined) throw new FormatError(`Metadata record tag ${tag} is not known`)
  if (version > codec.version) {
    throw new FormatError(`Metadata record tag ${tag} has version ${version}, which is too new`)
  }
  const record = codec.read(body, version)
  if (body.left !== 0) throw new FormatError(`Metadata record tag ${tag} has bytes left over`)
  return record
}

/** Encodes records as one atomic log entry. The caller owns the bytes. */
export const encodeEntry = (records: readonly MetadataRecord[]): Uint8Array => {
  const writer = new Writer(64 + records.length * 64)
  for (const record of records) writeRecord(writer, record)
  return writer.copy()
}

/** Decodes a log entry. Throws FormatError on malformed input. */
export const decodeEntry = (entry: Uint8Array): MetadataRecord[] => {
  const reader = new Reader(entry)
  const records: MetadataRecord[] = []
  while (reader.left > 0) records.push(readRecord(reader))
  return records
}
