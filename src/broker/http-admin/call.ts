// The contract between the admin routes' service and their handlers. A handler translates its
// request to Admin, on this broker or on others. For others it runs a task, which gets the Admin of
// the same caller there:
//
//   const LIST = task('groups.list', ({ admin }, input: Filter) => admin.groups.list(input))
//   const { answers, missing } = await call.everywhere(LIST, filter)
//
// Only Admin checks rights. Code that reads `broker` directly must ask `access` first.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Outcome } from '../../cluster/decision.ts'
import type { MissingBroker, RouteTypes } from '../../ports/admin/routes.ts'
import type { Place, Upstream } from '../../ports/upstream.ts'
import type { Rights } from '../../security/acl/guard.ts'
import type { HoldParts } from '../../services/holds/declaration.ts'
import type { LinkParts } from '../../services/links/declaration.ts'
import type { PushParts } from '../../services/push/declaration.ts'
import type { QueueStates } from '../../services/queues/broker/state/states.ts'
import type { Admin } from '../admin/admin.ts'
import type { Shared } from '../assembly/declaration.ts'
import type { ApiDeps } from '../handlers/shared/api.ts'
import type { Security } from '../security/security.ts'
import type { TrafficHistory } from '../telemetry/traffic-history.ts'

/** The parts of a broker that handlers and tasks use. */
export interface HttpAdminDeps extends Shared, LinkParts, HoldParts, PushParts {
  readonly upstream: Upstream
  readonly security: Security
  readonly queueStates: QueueStates
  readonly traffic: TrafficHistory
  /** The parts that the handlers of Kafka's APIs use. */
  readonly api: ApiDeps
}

/** One caller on one broker. `demand(scope, operation)` checks a right. */
export interface Scope {
  readonly admin: Admin
  readonly access: Rights
  readonly broker: HttpAdminDeps
}

/**
 * Work that can run on any broker. Its input and its result travel as JSON, even to this broker.
 * Releases meet during an upgrade, so both may only gain optional members under one name.
 */
export interface Task<Input, Result> {
  readonly name: string
  run(scope: Scope, input: Input): Result | Promise<Result>
}

/** Defines a task. List it in its area's `tasks`. */
export const task = <Input, Result>(
  name: string,
  run: (scope: Scope, input: Input) => Result | Promise<Result>,
): Task<Input, Result> => ({ name, run })

/** The results of a task by broker id, and the brokers that gave none. */
export interface Gathered<Result> {
  readonly answers: ReadonlyMap<number, Result>
  readonly missing: readonly MissingBroker[]
}

/** The ways to other brokers. Each rethrows the task's KafkaError. */
export interface Reach {
  /**
   * Runs a task on all brokers, or on `brokers`, within two seconds. A broker that is down, slow or
   * of an older release is missing.
   */
  everywhere<I, R>(task: Task<I, R>, input: I, brokers?: Iterable<number>): Promise<Gathered<R>>
  /** Runs a task once on one broker. Throws `retry`, or `fenced` if a `write` may have run. */
  on<I, R>(broker: number, task: Task<I, R>, input: I, kind?: 'query' | 'write'): Promise<R>
  /**
   * Runs a task on a partition's leader, such as a coordinator. It is repeated through a failover
   * while it throws NOT_COORDINATOR or the like. A `write` that may have run throws `fenced`.
   */
  atLeader<I, R>(place: Place, task: Task<I, R>, input: I, kind?: 'query' | 'write'): Promise<R>
}

/** One request. The query and the body fit the route's description. */
export interface AdminCall<Types extends RouteTypes = RouteTypes> extends Scope, Reach {
  /** Returns a parameter of the path. */
  readonly param: (name: string) => string
  readonly query: Types['query']
  readonly body: Types['body']
}

/** A route without a body can still name the brokers that lack its change, in a header. */
type Responded<Types> = Types extends { readonly response: infer Response }
  ? Response
  : void | { readonly unconfirmed: readonly number[] }

/** The handlers of an area's routes, and the tasks that they run. */
export interface Area<Routes> {
  readonly routes: {
    readonly [Route in keyof Routes]: (
      call: AdminCall<Routes[Route] extends RouteTypes ? Routes[Route] : never>,
    ) => Responded<Routes[Route]> | Promise<Responded<Routes[Route]>>
  }
  readonly tasks?: readonly Task<never, unknown>[]
}

/** Returns the outcome for a single resource, or throws its error. */
export function succeeded<T extends Outcome>(outcome: T | undefined): T {
  if (outcome?.code === ErrorCode.NONE) return outcome
  const code = outcome?.code ?? ErrorCode.UNKNOWN_SERVER_ERROR
  throw new KafkaError(code, outcome?.message ?? `The request failed with ${errorName(code)}.`)
}
