// Controller decisions about brokers: registration, fencing, leader epochs and producer ids. A
// broker registers on every process start and gets a higher broker epoch. Requests with an older
// epoch are rejected. The broker's partitions get a new leader epoch once per restart, so the old
// process's writes cannot be mistaken for the new one's (KIP-320).
import { ErrorCode } from '../base/error-codes.ts'
import { KafkaError } from '../base/errors.ts'
import type { Decision } from './decision.ts'
import { chunked } from './decision.ts'
import type { BrokerImage, ClusterImage, PartitionImage } from './image.ts'
import type { Endpoint, MetadataRecord } from './records.ts'

/** The registration request of a broker process. */
export interface BrokerRegistration {
  readonly id: number
  readonly clusterId: string
  /** Random for each start of the process. */
  readonly incarnation: string
  readonly endpoints: readonly Endpoint[]
  readonly rack: string | null
  readonly host: string
}

/** The producer ids `[first, first + count)`, reserved for one broker. */
export interface ProducerIdBlock {
  readonly first: number
  readonly count: number
}

/** Ids in a block, as in Kafka. */
export const PRODUCER_ID_BLOCK = 1000

/** Looks up the start offset of a partition's new epoch. Returns null if it is not known yet. */
export type EpochStartLookup = (topicId: string, index: number) => number | null

const requireBroker = (image: ClusterImage, id: number, epoch: number): BrokerImage => {
  const broker = image.broker(id)
  if (broker === undefined) {
    throw new KafkaError(ErrorCode.BROKER_ID_NOT_REGISTERED, `Broker ${id} is not registered`)
  }
  if (broker.epoch !== epoch) {
    const text = `Broker ${id} sent epoch ${epoch}, but its current epoch is ${broker.epoch}`
    throw new KafkaError(ErrorCode.STALE_BROKER_EPOCH, text)
  }
  return broker
}

/**
 * Registers a broker process as fenced. A retry from the same incarnation gets the same epoch.
 * Throws INCONSISTENT_CLUSTER_ID for a broker of another cluster.
 */
export const registerBroker = (
  image: ClusterImage,
  registration: BrokerRegistration,
): Decision<{ readonly epoch: number }> => {
  const { clusterId, ...rest } = registration
  if (clusterId !== image.clusterId) {
    const text = `Cannot register broker ${rest.id} of ${clusterId} in ${image.clusterId}`
    throw new KafkaError(ErrorCode.INCONSISTENT_CLUSTER_ID, text)
  }
  const before = image.broker(rest.id)
  if (before !== undefined && before.incarnation === rest.incarnation) {
    return { entries: [], result: { epoch: before.epoch } }
  }
  const epoch = Math.max(image.version, before?.epoch ?? 0) + 1
  return { entries: [[{ kind: 'broker', epoch, ...rest }]], result: { epoch } }
}

const openEpochRecord = (
  topicId: string,
  partition: PartitionImage,
  leader: BrokerImage | null,
): Extract<MetadataRecord, { kind: 'openEpoch' }> => ({
  kind: 'openEpoch',
  topicId,
  index: partition.index,
  leader: leader?.id ?? -1,
  leaderEpoch: partition.leaderEpoch + 1,
  leaderBrokerEpoch: leader?.epoch ?? -1,
  replicas: null,
  quorum: null,
})

/** Opens a new epoch for each partition that the broker led before its restart. Idempotent. */
export const openEpochs = (
  image: ClusterImage,
  broker: { readonly id: number; readonly epoch: number },
  startOf: EpochStartLookup = () => null,
): Decision<{ readonly opened: number }> => {
  const leader = requireBroker(image, broker.id, broker.epoch)
  const records: MetadataRecord[] = []
  let opened = 0
  for (const topic of image.allTopics()) {
    for (const partition of topic.partitions.values()) {
      if (partition.leader !== leader.id || partition.leaderBrokerEpoch === leader.epoch) continue
      const open = openEpochRecord(topic.id, partition, leader)
      records.push(open)
      opened += 1
      const { topicId, index, leaderEpoch: epoch } = open
      const startOffset = startOf(topicId, index)
      if (startOffset !== null) {
        records.push({ kind: 'epochStart', topicId, index, epoch, startOffset })
      }
    }
  }
  return { entries: chunked(records), result: { opened } }
}

/** Records the start offsets that a leader reports after it seals the previous epochs. */
export const reportEpochStarts = (
  image: ClusterImage,
  broker: { readonly id: number; readonly epoch: number },
  starts: readonly {
    readonly topicId: string
    readonly index: number
    readonly epoch: number
    readonly startOffset: number
  }[],
): Decision<null> => {
  requireBroker(image, broker.id, broker.epoch)
  const records: MetadataRecord[] = []
  for (const start of starts) {
    const partition = image.partition(start.topicId, start.index)
    const isLeader = partition?.leader === broker.id && partition.leaderEpoch === start.epoch
    if (isLeader) records.push({ kind: 'epochStart', ...start })
  }
  return { entries: chunked(records), result: null }
}

/** Picks the first live replica as leader. Returns null without a live seal quorum. */
const electLeader = (
  image: ClusterImage,
  partition: PartitionImage,
  isLive: (broker: BrokerImage) => boolean,
): BrokerImage | null => {
  const live = partition.replicas
    .map((id) => image.broker(id))
    .filter((broker) => broker !== undefined)
    .filter(isLive)
  return live.length >= partition.quorum.seal ? (live[0] ?? null) : null
}

/**
 * Fences or unfences a broker. Fencing moves each partition that it leads to a live replica, or
 * leaves the partition leaderless if no seal quorum remains. Unfencing elects leaders for the
 * broker's leaderless partitions.
 */
export const setFenced = (
  image: ClusterImage,
  broker: { readonly id: number; readonly epoch: number },
  fenced: boolean,
): Decision<null> => {
  const { id, epoch, fenced: wasFenced } = requireBroker(image, broker.id, broker.epoch)
  if (wasFenced === fenced) return { entries: [], result: null }
  const isLive = (other: BrokerImage): boolean => (other.id === id ? !fenced : !other.fenced)
  const records: MetadataRecord[] = []
  for (const topic of image.allTopics()) {
    for (const partition of topic.partitions.values()) {
      const isAffected = fenced ? partition.leader === id : partition.leader === -1
      if (!isAffected || !partition.replicas.includes(id)) continue
      const leader = electLeader(image, partition, isLive)
      if (leader !== null || fenced) records.push(openEpochRecord(topic.id, partition, leader))
    }
  }
  const fence: MetadataRecord = { kind: 'fence', id, epoch, fenced }
  return { entries: [[fence], ...chunked(records)], result: null }
}

/** Allocates the next block of producer ids. Blocks never overlap. */
export const allocateProducerIds = (
  image: ClusterImage,
  broker: { readonly id: number; readonly epoch: number },
): Decision<ProducerIdBlock> => {
  const { id, epoch } = requireBroker(image, broker.id, broker.epoch)
  const first = image.state.nextProducerId
  const next = first + PRODUCER_ID_BLOCK
  return {
    entries: [[{ kind: 'producerIds', brokerId: id, brokerEpoch: epoch, next }]],
    result: { first, count: PRODUCER_ID_BLOCK },
  }
}
