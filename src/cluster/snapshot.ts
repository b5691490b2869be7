// Serializes a cluster image as a header, a record count and the minimal records that rebuild the
// image. The count detects truncation. Reusing the log's records avoids a second format. Records
// are sorted, so equal images encode identically on every broker. The Raft storage adds the
// checksum and replaces snapshots atomically.
import { FormatError } from '../base/errors.ts'
import { Reader } from '../base/reader.ts'
import { atOnce, type Steps } from '../base/slices.ts'
import { Writer } from '../base/writer.ts'
import type { ConfigMap, TopicImage } from './image.ts'
import { ClusterImage, PROPERTY_OWNER } from './image.ts'
import { imageOf } from './image-apply.ts'
import type { ConfigOwner, MetadataRecord } from './records.ts'
import { exported, readRecord, writeRecord } from './records.ts'
import type { SecurityImage } from './security/security-image.ts'
import { NO_SECURITY, securityRecords } from './security/security-image.ts'

/** "STMD": Stratalog metadata. */
const MAGIC = 0x53544d44
const VERSION = 1

const byKey = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

const configRecords = function* (
  owner: ConfigOwner,
  ownerId: string,
  configs: ConfigMap,
): Generator<MetadataRecord> {
  for (const name of [...configs.keys()].sort(byKey)) {
    yield { kind: 'config', owner, ownerId, name, value: configs.get(name) ?? null }
  }
}

/** The records that rebuild one topic. */
export const topicRecords = function* (topic: TopicImage): Generator<MetadataRecord> {
  yield { kind: 'topic', topicId: topic.id, name: topic.name }
  for (let index = 0; index < topic.partitions.size; index++) {
    const partition = topic.partitions.get(index)
    if (partition !== undefined) yield { kind: 'partition', topicId: topic.id, ...partition }
  }
  yield* configRecords('topic', topic.id, topic.configs)
}

/** The records that rebuild an image, in an order that depends on its content only. */
export const imageRecords = function* (image: ClusterImage): Generator<MetadataRecord> {
  const { state } = image
  if (state.clusterId !== '') {
    yield { kind: 'cluster', clusterId: state.clusterId, format: state.format }
  }
  for (const name of [...state.features.keys()].sort(byKey)) {
    yield { kind: 'feature', name, level: state.features.get(name) ?? 0 }
  }
  for (const broker of image.brokers()) {
    const { fenced, draining, internal, http, features, ...registration } = broker
    yield { kind: 'broker', ...registration }
    if (internal !== null || http !== null || features.length > 0) {
      yield { kind: 'brokerDetails', id: broker.id, internal, http, features }
    }
    if (draining) yield { kind: 'drain', id: broker.id, draining }
    if (!fenced) yield { kind: 'fence', id: broker.id, epoch: broker.epoch, fenced }
  }
  for (const id of [...state.brokerConfigs.keys()].sort(byKey)) {
    yield* configRecords('broker', id, image.brokerConfigs(id))
  }
  if (state.nextProducerId > 0) {
    yield { kind: 'producerIds', brokerId: -1, brokerEpoch: -1, next: state.nextProducerId }
  }
  yield* securityRecords(state.security)
  for (const name of image.topicNames()) {
    const topic = image.topicByName(name)
    if (topic !== undefined) yield* topicRecords(topic)
  }
}

/** Encodes an image. The caller owns the bytes. */
export const encodeSnapshot = (image: ClusterImage): Uint8Array =>
  atOnce(encodeRecords(image, imageRecords(image)))

/** The magic, the version and two 64-bit numbers. */
const POSITION_END = 21

function* encodeRecords(image: ClusterImage, records: Iterable<MetadataRecord>): Steps<Uint8Array> {
  const writer = new Writer(4096)
  writer.uint32(MAGIC)
  writer.uint8(VERSION)
  writer.int64(image.version)
  writer.int64(image.epoch)
  const countAt = writer.at
  writer.uint32(0)
  let count = 0
  for (const record of records) {
    writeRecord(writer, record)
    if (++count % 100 === 0) yield
  }
  writer.patchUint32(countAt, count)
  return writer.copy()
}

/**
 * Encodes an image for a bucket, without credentials and tokens. Every gateway reads the bucket,
 * and a SCRAM credential lets its reader guess the password offline and pose as a broker. `secrets`
 * replaces the image's.
 */
export const encodeBucketSnapshot = (
  image: ClusterImage,
  secrets: SecurityImage['secrets'] = NO_SECURITY.secrets,
): Steps<Uint8Array> => {
  const { acls, roleMembers, quotas } = image.security
  const security = { ...NO_SECURITY, acls, roleMembers, quotas, secrets }
  const isRestored = (record: MetadataRecord): boolean =>
    record.kind !== 'config' ||
    record.ownerId !== PROPERTY_OWNER ||
    !record.name.startsWith('history.')
  function* records(): Generator<MetadataRecord> {
    for (const record of imageRecords(new ClusterImage({ ...image.state, security })))
      if (isRestored(record)) yield exported(record)
  }
  return encodeRecords(image, records())
}

/** Returns a view of an encoded image without its position, which every change moves. */
export const snapshotContent = (bytes: Uint8Array): Uint8Array => bytes.subarray(POSITION_END)

/** Decodes an image. Throws FormatError unless `bytes` is exactly one snapshot. */
export const decodeSnapshot = (bytes: Uint8Array): ClusterImage => {
  const reader = new Reader(bytes)
  if (reader.uint32() !== MAGIC) throw new FormatError('Bytes are not a metadata snapshot')
  const version = reader.uint8()
  if (version !== VERSION) throw new FormatError(`Metadata snapshot has version ${version}`)
  const position = { index: reader.int64(), term: reader.int64() }
  const count = reader.uint32()
  // A record takes at least three bytes. Reject an impossible count before allocating.
  if (count > reader.left / 3) throw new FormatError('Metadata snapshot is truncated')
  const records: MetadataRecord[] = []
  for (let i = 0; i < count; i++) records.push(readRecord(reader))
  if (reader.left !== 0) throw new FormatError('Metadata snapshot has bytes left over')
  return imageOf(records, position)
}
