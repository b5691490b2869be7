// The exchange by which a standalone gateway learns the cluster over HTTP. `GET /brokers` lists the
// brokers. Headers on ordinary requests keep the leaders current at no extra round trip. A single
// broker sends no routing headers, and neither does a version without clusters.

/** The names of the routing headers. */
export const ROUTING = {
  /** Request: asks for the response headers. The value is `topic/partition`, or `-` for none. */
  route: 'stratalog-route',
  /** Request: the id of the intended cluster; any other responds with 421. Response: its id. */
  cluster: 'stratalog-cluster',
  /** Response: the advertised `host:port` of the partition's leader. */
  leader: 'stratalog-leader',
  /** Response: present if the broker has lost contact with the controller. */
  isolated: 'stratalog-isolated',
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
