// The exchange by which a standalone gateway learns the cluster over HTTP. `GET /brokers` lists the
// brokers. Headers on ordinary requests keep the leaders current at no extra round trip. A single
// broker sends only `stores`, and a version without clusters sends no routing headers.
//
// Without brokers, a gateway has only the bucket's snapshot. The controller adds the facts that the
// metadata lacks as a property. Older releases ignore it, and a restore drops it.
import { ClusterImage, PROPERTY_OWNER } from './image.ts'
import { RESTORES_PROPERTY } from './topic-name.ts'

/** The names of the routing headers. */
export const ROUTING = {
  /** Request: asks for the response headers. The value is `topic/partition`, or `-` for none. */
  route: 'stratalog-route',
  /** Request: the id of the intended cluster; any other responds with 421. Response: its id. */
  cluster: 'stratalog-cluster',
  /** Request: the gateway's zone. `leader` then names the partition's stand-in, if it has one. */
  zone: 'stratalog-zone',
  /** Response: the advertised `host:port` of the partition's leader. */
  leader: 'stratalog-leader',
  /** Response: present if the broker has lost contact with the controller. */
  isolated: 'stratalog-isolated',
  /**
   * Response: the cluster's id, its number of restores, its stores and their marks, as words. A
   * bucket that it has left has the mark `CHAIN:retired`.
   */
  stores: 'stratalog-stores',
} as const

/** The response of `GET /brokers`. */
export interface BrokerList {
  readonly clusterId: string
  /** True if the responding broker has lost contact with the controller. */
  readonly isolated: boolean
  readonly brokers: readonly {
    readonly id: number
    /** The advertised `host:port`, or null if the broker has published none. */
    readonly http: string | null
    readonly live: boolean
  }[]
}

const PROPERTY = 'gateway.facts'

/** The parts of a broker's configuration that gateways need. */
export interface GatewayFacts {
  /** The names of the stores whose intake the brokers drain. */
  readonly stores: readonly string[]
  /** The history chains of the buckets that the cluster has left. */
  readonly retired?: readonly string[]
  /** The name of the store that this snapshot was written to, unless that is the primary one. */
  readonly store?: string
  /** The topic settings whose default a broker setting overrides. */
  readonly inherited: Readonly<Record<string, string>>
  /** The startup settings that keep offsets or moments longer than by default. For a restore. */
  readonly periods?: Readonly<Record<string, number>> | undefined
}

/** Returns the image for a snapshot in the bucket. */
export function withGatewayFacts(image: ClusterImage, facts: GatewayFacts): ClusterImage {
  const properties = new Map(image.brokerConfigs(PROPERTY_OWNER))
  const configs = image.state.brokerConfigs.draft()
  configs.set(PROPERTY_OWNER, properties.set(PROPERTY, JSON.stringify(facts)))
  return new ClusterImage({ ...image.state, brokerConfigs: configs.freeze() })
}

/** Returns the facts in a snapshot's image, or null if an older release wrote it. */
export const gatewayFactsOf = (image: ClusterImage): GatewayFacts | null =>
  JSON.parse(image.property(PROPERTY) ?? 'null') as GatewayFacts | null

/** The number of times that the cluster has been restored. */
export const restoresOf = (image: ClusterImage): number =>
  Number(image.property(RESTORES_PROPERTY) ?? 0)
