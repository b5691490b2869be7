// The port through which a gateway inside a broker runs admin routes. Each area has three files:
//
//   src/ports/admin/AREA.ts        the types of its routes, which the console's views share
//   edge/admin/AREA.ts             their descriptions, for OpenAPI and for validation
//   src/broker/http-admin/AREA.ts  their handlers, which translate to Admin
//
// All three are keyed by method and path, so the compiler finds a route that one of them lacks.

/** The types of one route. A route without `response` returns 204. A GET must change nothing. */
export interface RouteTypes {
  readonly query?: object
  readonly body?: object
  readonly response?: object
}

/** An operation on the resources of one type. `names` is a name, or a prefix followed by `*`. */
export interface Permit {
  readonly resourceType: number
  readonly operation: number
  readonly names: string
}

/** The client of an admin route. It is plain JSON, because it travels between brokers. */
export interface AdminCaller {
  readonly identity: {
    readonly principal: string
    readonly host: string
    readonly listener: string
    readonly mechanism: string
    readonly tokenId: string | null
  }
  /** Adds to the ACLs that allow. It never overrides one that denies. */
  readonly granted: readonly Permit[]
  /** Unless it is null, nothing else is allowed, whatever the ACLs say. */
  readonly limit: readonly Permit[] | null
  /** Unless it is null, nothing else is allowed on a resource that has no ACL. */
  readonly withoutAcl: readonly Permit[] | null
}

/** A request that fits the description of its route. */
export interface AdminRequest {
  /** The method and the path pattern. */
  readonly route: string
  readonly caller: AdminCaller
  readonly params: Readonly<Record<string, string>>
  readonly query: object
  readonly body: unknown
}

/** The admin routes of a broker. */
export interface AdminRoutes {
  /** Resolves to the response, if the route has one. Throws KafkaError or OperatingError. */
  serve(request: AdminRequest): Promise<unknown>
}

/** A broker whose part of a response is missing. */
export interface MissingBroker {
  readonly broker: number
  /** A whole sentence, such as "Broker 2 is down." */
  readonly reason: string
}
