// Controller decisions about brokers: registration, fencing, leader epochs and producer ids. A
// broker registers on every process start and gets a higher broker epoch. Requests with an older
// epoch are rejected. The broker's partitions get a new leader epoch once per restart, so the old
// process's writes cannot be mistaken for the new one's (KIP-320).
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { BrokerIdentity, ControllerPolicy, Decision } from '../decision.ts'
import { imageWith, nextStamp } from '../decision.ts'
import type { BrokerImage, ClusterImage } from '../image.ts'
import { deepEqual } from '../image-delta.ts'
import type { BrokerDetails, Endpoint, MetadataRecord } from '../records.ts'
import { pinInternalTopics } from './configs.ts'
import { failoverEntries, repairEpochs } from './epochs.ts'
import { featureFault } from './features.ts'

/** The registration request of a broker process. */
export interface BrokerRegistration {
  readonly id: number
  readonly clusterId: string
  /** Random for each start of the process. */
  readonly incarnation: string
  readonly endpoints: readonly Endpoint[]
  readonly rack: string | null
  readonly host: string
  /** Absent while the broker is not part of a cluster. */
  readonly details?: BrokerDetails
  /** The incarnations that the process may replace. Absent for any. */
  readonly predecessors?: readonly string[]
}

/** The producer ids `[first, first + count)`, reserved for one broker. */
export interface ProducerIdBlock {
  readonly first: number
  readonly count: number
}

/** Ids in a block, as in Kafka. */
export const PRODUCER_ID_BLOCK = 1000

/** Throws unless `epoch` is the broker's current registration. */
const requireBroker = (image: ClusterImage, { id, epoch }: BrokerIdentity): BrokerImage => {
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
 * Other live members take over the partitions of the previous process. Throws
 * INCONSISTENT_CLUSTER_ID for a broker of another cluster, UNSUPPORTED_VERSION for an old one, and
 * DUPLICATE_BROKER_REGISTRATION for a process that was replaced while it started.
 */
export const registerBroker = (
  image: ClusterImage,
  policy: ControllerPolicy,
  registration: BrokerRegistration,
): Decision<{ readonly epoch: number }> => {
  const { clusterId, details, predecessors, ...rest } = registration
  if (clusterId !== image.clusterId) {
    const text = `Cannot register broker ${rest.id} of ${clusterId} in ${image.clusterId}`
    throw new KafkaError(ErrorCode.INCONSISTENT_CLUSTER_ID, text)
  }
  const before = image.broker(rest.id)
  if (before !== undefined && before.incarnation === rest.incarnation) {
    return { entries: [], result: { epoch: before.epoch } }
  }
  // The process hung while it started. Its disk lacks what its replacement has acknowledged.
  if (before !== undefined && predecessors?.includes(before.incarnation) === false) {
    throw new KafkaError(
      ErrorCode.DUPLICATE_BROKER_REGISTRATION,
      `Another process has registered as broker ${rest.id} while this one started: give each ` +
        'broker its own --node-id',
    )
  }
  const epoch = nextStamp(image, before?.epoch)
  const records: MetadataRecord[] = [{ kind: 'broker', epoch, ...rest }]
  if (details !== undefined) records.push(detailsRecord(image, rest.id, details))
  // A lone broker has no periodic controller work, so its start does this.
  records.push(...pinInternalTopics(imageWith(image, records), policy))
  // A partition without another live member gets its one new epoch when the broker is unfenced.
  const moved = repairEpochs(imageWith(image, records), policy).filter(
    ({ leader }) => leader !== -1,
  )
  return { entries: [records, ...failoverEntries(image, [], moved)], result: { epoch } }
}

const detailsRecord = (image: ClusterImage, id: number, details: BrokerDetails): MetadataRecord => {
  const { internal, http, features } = details
  const fault = featureFault(image, features)
  if (fault !== null)
    throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `Cannot register broker ${id}: ${fault}`)
  return { kind: 'brokerDetails', id, internal, http, features }
}

/** Publishes the details of a registered broker. Its epoch does not change. Idempotent. */
export const updateBroker = (
  image: ClusterImage,
  broker: BrokerIdentity,
  details: BrokerDetails,
): Decision<null> => {
  const { id, internal, http, features } = requireBroker(image, broker)
  const isKnown = deepEqual(details, { internal, http, features })
  return { entries: isKnown ? [] : [[detailsRecord(image, id, details)]], result: null }
}

/**
 * Fences or unfences a broker and opens the epochs that follow from it. A repeated call completes
 * one that was interrupted.
 */
export const setFenced = (
  image: ClusterImage,
  policy: ControllerPolicy,
  broker: BrokerIdentity,
  fenced: boolean,
): Decision<null> => {
  const { id, epoch, fenced: wasFenced } = requireBroker(image, broker)
  const fence: MetadataRecord[] = wasFenced === fenced ? [] : [{ kind: 'fence', id, epoch, fenced }]
  const epochs = repairEpochs(imageWith(image, fence), policy)
  return { entries: failoverEntries(image, fence, epochs), result: null }
}

/** Allocates the next block of producer ids. Blocks never overlap. */
export const allocateProducerIds = (
  image: ClusterImage,
  broker: BrokerIdentity,
): Decision<ProducerIdBlock> => {
  const { id, epoch } = requireBroker(image, broker)
  const first = image.state.nextProducerId
  const next = first + PRODUCER_ID_BLOCK
  return {
    entries: [[{ kind: 'producerIds', brokerId: id, brokerEpoch: epoch, next }]],
    result: { first, count: PRODUCER_ID_BLOCK },
  }
}
