// Encodes the partitions of a topic for Metadata responses, and caches the bytes. After a failover
// every client asks for the same thousands of partitions.
//
// The bytes depend only on the partitions, brokers, listener, stand-ins and version. They hold
// nothing about a principal, so the handler checks rights before it asks for a list.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { MiB } from '../../base/units.ts'
import { Writer } from '../../base/writer.ts'
import type { ClusterImage, TopicImage } from '../../cluster/image.ts'
import { EncodedList } from '../../wire/write-plan.ts'
import type { StandIns } from '../policies/routes.ts'
import type { ListenerView } from './topic-view.ts'

/** The cache starts empty again once it has taken this much. */
const CACHED_BYTES_MAX = 8 * MiB
/** The estimated memory of an entry besides its bytes. */
const ENTRY_BYTES = 512
/** A shorter list is cheaper to encode than to keep. */
const CACHED_PARTITIONS_MIN = 8
/** The size of a partition with three replicas. */
const PARTITION_BYTES = 50

function encodePartitions(
  view: ListenerView,
  topic: TopicImage,
  version: number,
  standIns?: StandIns,
): EncodedList {
  const { partitions } = topic
  const writer = new Writer(4 + partitions.size * PARTITION_BYTES)
  const isFlexible = version >= 9
  const writeLength = (length: number): void =>
    isFlexible ? writer.uvarint(length + 1) : writer.int32(length)
  const writeIds = (ids: readonly number[]): void => {
    writeLength(ids.length)
    for (const id of ids) writer.int32(id)
  }
  const canReach = (id: number): boolean => view.reach(id) !== undefined
  writeLength(partitions.size)
  for (let index = 0; index < partitions.size; index++) {
    const partition = must(partitions.get(index), 'Partitions are numbered in order')
    const { code, leader, leaderEpoch, replicas, inSync, offline } = view.partition(
      partition,
      topic.id,
    )
    // Version 0 clients look up every replica in the broker list, so omit offline replicas.
    const omits = version === 0 && offline.length > 0
    const isUnknown = code === ErrorCode.LISTENER_NOT_FOUND && version < 6
    if (isUnknown) writer.int16(ErrorCode.LEADER_NOT_AVAILABLE)
    else writer.int16(code === 0 && omits ? ErrorCode.REPLICA_NOT_AVAILABLE : code)
    writer.int32(index)
    writer.int32(standIns && leader >= 0 ? standIns.of(partition, canReach) : leader)
    if (version >= 7) writer.int32(leaderEpoch)
    writeIds(omits ? replicas.filter((id) => !offline.includes(id)) : replicas)
    writeIds(omits ? inSync.filter((id) => !offline.includes(id)) : inSync)
    if (version >= 5) writeIds(offline)
    if (isFlexible) writer.uvarint(0)
  }
  return new EncodedList(writer.bytes())
}

/** The encoded partition lists of one broker. */
export class PartitionLists {
  /** A list goes with its topic's partitions, which every change replaces. */
  #lists = new WeakMap<TopicImage['partitions'], Map<string, EncodedList>>()
  #brokers: ClusterImage['state']['brokers'] | null = null
  #bytes = 0
  readonly #bytesMax: number

  constructor(bytesMax: number = CACHED_BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  /** The `partitions` field of `topic`, which must belong to the view's image. */
  get(view: ListenerView, topic: TopicImage, version: number, standIns?: StandIns): EncodedList {
    const { partitions } = topic
    if (partitions.size < CACHED_PARTITIONS_MIN || view.disowns !== undefined) {
      return encodePartitions(view, topic, version, standIns)
    }
    const { brokers } = view.image.state
    if (brokers !== this.#brokers || this.#bytes >= this.#bytesMax) {
      this.#lists = new WeakMap()
      this.#brokers = brokers
      this.#bytes = 0
    }
    const lists = this.#lists.get(partitions) ?? new Map<string, EncodedList>()
    const key = `${version} ${view.listener ?? ''} ${standIns?.key ?? ''}`
    let list = lists.get(key)
    if (list === undefined) {
      list = encodePartitions(view, topic, version, standIns)
      this.#lists.set(partitions, lists.set(key, list))
      this.#bytes += ENTRY_BYTES + list.bytes.buffer.byteLength
    }
    return list
  }
}
