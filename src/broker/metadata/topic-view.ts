// Describes brokers and partitions to the clients of one listener. Metadata,
// DescribeTopicPartitions, DescribeCluster and FindCoordinator share this view. The request's
// advertised address identifies the listener. Brokers without that listener count as unreachable.
import { ErrorCode } from '../../base/error-codes.ts'
import type { BrokerImage, ClusterImage, PartitionImage } from '../../cluster/image.ts'
import { holdersOf } from '../../cluster/image.ts'
import type { RequestContext } from '../handlers/shared/handler.ts'
import type { Isolation } from './isolation.ts'

/** A broker with its address on the client's listener. */
export interface BrokerView {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  readonly fenced: boolean
}

/** A partition as a client sees it. */
export interface PartitionView {
  /** 0, 5 LEADER_NOT_AVAILABLE or 72 LISTENER_NOT_FOUND. */
  readonly code: number
  /** -1 if `code` is not 0. */
  readonly leader: number
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  /** The live members of the copyset. The metadata does not track their lag. */
  readonly inSync: readonly number[]
  readonly offline: readonly number[]
}

/** Kafka's value for authorized operations that were not requested. */
export const OPERATIONS_UNKNOWN = -2147483648

/** A per-request view of the metadata image from one listener. */
export class ListenerView {
  readonly image: ClusterImage
  /** The listener's name. Undefined if this broker has not registered it. */
  readonly listener: string | undefined
  /** Set while this broker is isolated. It selects the partitions whose leader is in doubt. */
  readonly disowns: Isolation['disowns'] | undefined
  readonly #brokers = new Map<number, BrokerView>()

  constructor(
    image: ClusterImage,
    selfId: number,
    advertised: RequestContext['advertised'],
    isolation?: Isolation | null,
  ) {
    this.disowns = isolation?.disowns
    this.image = image
    const { host, port } = advertised
    const listener = image
      .broker(selfId)
      ?.endpoints.find((endpoint) => endpoint.host === host && endpoint.port === port)?.listener
    this.listener = listener
    for (const { id, rack, fenced, endpoints } of image.brokers()) {
      const match = endpoints.find((endpoint) => endpoint.listener === listener)
      const address = id === selfId ? advertised : match
      if (address === undefined) continue
      this.#brokers.set(id, { id, host: address.host, port: address.port, rack, fenced })
    }
  }

  /** Live brokers that have the listener, by ascending id. */
  live(): readonly BrokerView[] {
    return this.all().filter(({ fenced }) => !fenced)
  }

  /** All brokers that have the listener, by ascending id. */
  all(): readonly BrokerView[] {
    return [...this.#brokers.values()]
  }

  /** A live broker that has the listener. */
  reach(id: number): BrokerView | undefined {
    const broker = this.#brokers.get(id)
    return broker?.fenced === false ? broker : undefined
  }

  /** Describes a partition. Sets an error code if its leader is unreachable. */
  partition(partition: PartitionImage, topicId = ''): PartitionView {
    const { copyset, leaderEpoch } = partition
    // As in Kafka, the replicas include those that a reassignment adds and removes.
    const replicas = holdersOf(partition)
    const isDisowned = this.disowns?.(topicId, partition.index) === true
    const isReachable = !isDisowned && this.reach(partition.leader) !== undefined
    return {
      code: isReachable
        ? ErrorCode.NONE
        : this.#unreachableCode(isDisowned ? undefined : this.image.broker(partition.leader)),
      leader: isReachable ? partition.leader : -1,
      leaderEpoch,
      replicas,
      inSync: replicas.filter((id) => copyset.includes(id) && this.image.isLive(id)),
      offline: replicas.filter((id) => this.reach(id) === undefined),
    }
  }

  #unreachableCode(leader: BrokerImage | undefined): number {
    return leader?.fenced === false ? ErrorCode.LISTENER_NOT_FOUND : ErrorCode.LEADER_NOT_AVAILABLE
  }
}
