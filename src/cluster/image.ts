// The cluster metadata at one position of the metadata log. An image is immutable, so a reader has
// a consistent view for as long as it holds one. image-apply.ts derives new images. An image stores
// settings without interpreting them, and contains no Raft or local storage state.
import { PersistentMap } from './persistent-map.ts'
import type { BrokerDetails, Endpoint, PartitionState } from './records.ts'
import type { SecurityImage } from './security/security-image.ts'
import { NO_SECURITY } from './security/security-image.ts'

/** The position of an image in the metadata log. */
export interface LogPosition {
  /** Index of the last entry applied; 0 before the first. */
  readonly index: number
  /** Raft term of that entry. */
  readonly term: number
}

/** Settings by name. The map is immutable, so caches may use it as a key. */
export type ConfigMap = ReadonlyMap<string, string>

/** The shared empty settings map. */
export const NO_CONFIGS: ConfigMap = new Map()

/** A broker that registered. */
export interface BrokerImage extends BrokerDetails {
  readonly id: number
  /** Rises with every start of the broker's process. */
  readonly epoch: number
  readonly incarnation: string
  readonly endpoints: readonly Endpoint[]
  readonly rack: string | null
  readonly host: string
  /** A fenced broker leads nothing and is not shown to clients. */
  readonly fenced: boolean
  /** A draining broker gives up its replicas and gets no new ones. Survives restarts. */
  readonly draining: boolean
}

/** A partition. Invariant: `leaderEpoch` never falls for a given topic id and index. */
export type PartitionImage = PartitionState

/** The brokers that must keep their copy of a partition. The wanted replicas come first. */
export const holdersOf = ({ replicas, copyset, unsettled }: PartitionImage): readonly number[] =>
  unsettled === null && sameMembers(copyset, replicas)
    ? replicas
    : [...new Set([...replicas, ...copyset, ...(unsettled?.copyset ?? [])])]

/** Whether two lists of distinct ids have the same members, in any order. */
export const sameMembers = (a: readonly number[], b: readonly number[]): boolean =>
  a === b || (a.length === b.length && a.every((id) => b.includes(id)))

/**
 * Properties are stored as the settings of this broker id. No client can name it, and versions
 * without properties ignore it.
 */
export const PROPERTY_OWNER = 'properties'

/** A topic. Its id is random and never used again; its partitions are numbered from 0. */
export interface TopicImage {
  readonly id: string
  readonly name: string
  readonly partitions: PersistentMap<number, PartitionImage>
  readonly configs: ConfigMap
}

/** The fields of an image. */
export interface ImageState {
  readonly position: LogPosition
  /** Empty until the cluster is formatted. */
  readonly clusterId: string
  readonly format: number
  readonly brokers: PersistentMap<number, BrokerImage>
  readonly topics: PersistentMap<string, TopicImage>
  /** Topic ids by name. */
  readonly topicIds: PersistentMap<string, string>
  /** Topic names that contain '.' or '_', grouped by collision key. */
  readonly lookalikes: PersistentMap<string, readonly string[]>
  /** Settings by broker id in decimal; "" holds the defaults for all. See also scopes.ts. */
  readonly brokerConfigs: PersistentMap<string, ConfigMap>
  readonly nextProducerId: number
  readonly features: PersistentMap<string, number>
  readonly security: SecurityImage
}

const sortedNames = new WeakMap<PersistentMap<string, string>, readonly string[]>()

const byCodeUnit = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

/** One immutable state of the metadata. */
export class ClusterImage {
  readonly state: ImageState

  constructor(state: ImageState) {
    this.state = state
  }

  /** The image before the first entry. */
  static empty(): ClusterImage {
    return new ClusterImage({
      position: { index: 0, term: 0 },
      clusterId: '',
      format: 0,
      brokers: PersistentMap.empty(),
      topics: PersistentMap.empty(),
      topicIds: PersistentMap.empty(),
      lookalikes: PersistentMap.empty(),
      brokerConfigs: PersistentMap.empty(),
      nextProducerId: 0,
      features: PersistentMap.empty(),
      security: NO_SECURITY,
    })
  }

  get clusterId(): string {
    return this.state.clusterId
  }

  /** Index of the last committed entry (Kafka's metadata offset). Pending decisions add nothing. */
  get version(): number {
    return this.state.position.index
  }

  /** Term of the last applied entry (Kafka's metadata epoch). */
  get epoch(): number {
    return this.state.position.term
  }

  get security(): SecurityImage {
    return this.state.security
  }

  get topicCount(): number {
    return this.state.topics.size
  }

  /** Whether at most one broker is registered, live or not. */
  get isAlone(): boolean {
    return this.state.brokers.size <= 1
  }

  topicById(id: string): TopicImage | undefined {
    return this.state.topics.get(id)
  }

  topicByName(name: string): TopicImage | undefined {
    const id = this.state.topicIds.get(name)
    return id === undefined ? undefined : this.state.topics.get(id)
  }

  /** All topic names, sorted by code unit. Sorted once per set of topics. */
  topicNames(): readonly string[] {
    const { topicIds } = this.state
    let names = sortedNames.get(topicIds)
    if (names === undefined) {
      names = [...topicIds.keys()].sort(byCodeUnit)
      sortedNames.set(topicIds, names)
    }
    return names
  }

  /** All topics, in no particular order. */
  allTopics(): Iterable<TopicImage> {
    return this.state.topics.values()
  }

  partition(topicId: string, index: number): PartitionImage | undefined {
    return this.state.topics.get(topicId)?.partitions.get(index)
  }

  broker(id: number): BrokerImage | undefined {
    return this.state.brokers.get(id)
  }

  /** Whether the broker is registered and not fenced. */
  isLive(id: number): boolean {
    return this.state.brokers.get(id)?.fenced === false
  }

  /** A small cluster-wide value that brokers share, such as the cluster's life in its bucket. */
  property(name: string): string | undefined {
    return this.brokerConfigs(PROPERTY_OWNER).get(name)
  }

  /** Visits every partition, in no particular order. */
  forEachPartition(visit: (partition: PartitionImage, topic: TopicImage) => void): void {
    this.state.topics.forEach((topic) => {
      topic.partitions.forEach((partition) => visit(partition, topic))
    })
  }

  /** All registered brokers by ascending id, fenced ones too. */
  brokers(): readonly BrokerImage[] {
    return [...this.state.brokers.values()].sort((a, b) => a.id - b.id)
  }

  /** Brokers that may lead and be shown to clients, by ascending id. */
  liveBrokers(): readonly BrokerImage[] {
    return this.brokers().filter((broker) => !broker.fenced)
  }

  /**
   * The controller id reported to clients, or -1 if no broker is live. As in KIP-590, it may be any
   * live broker and need not be the Raft leader.
   */
  get controllerId(): number {
    return this.liveBrokers()[0]?.id ?? -1
  }

  /** Settings of one broker by its id in decimal, or those of all brokers for "". */
  brokerConfigs(id: string): ConfigMap {
    return this.state.brokerConfigs.get(id) ?? NO_CONFIGS
  }
}
