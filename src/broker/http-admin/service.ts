// Runs the handlers of admin routes, and carries their tasks to other brokers. A task travels with
// its caller, so each broker checks the rights and audits for itself.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError, asError } from '../../base/errors.ts'
import { authorOf, demandAuthor, type Author } from '../../cluster/security/revoked.ts'
import { failureOf } from '../../peer/calls.ts'
import type { AdminCaller, AdminRequest, MissingBroker } from '../../ports/admin/routes.ts'
import { COSTS } from '../../services/diskless/broker/admin.ts'
import { GROUPS } from '../../services/groups/broker/admin/handlers.ts'
import { HOLDS } from '../../services/holds/broker/admin.ts'
import { LINKS } from '../../services/links/broker/admin.ts'
import { PUSHES } from '../../services/push/broker/admin.ts'
import { TRANSACTIONS } from '../../services/transactions/broker/admin/handlers.ts'
import { adminFor } from '../admin/admin.ts'
import type { AdminCall, Gathered, HttpAdminDeps, Reach, Scope, Task } from './call.ts'
import { CLUSTER } from './cluster.ts'
import { RUN_ADMIN_TASK, type Json } from './methods.ts'
import { rightsOf } from './rights.ts'
import { SECURITY } from './security/routes.ts'
import { TOPICS } from './topics/routes.ts'

const AREAS: readonly { routes: object; tasks?: readonly Task<never, unknown>[] }[] = [
  // Keep one area on each line.
  CLUSTER,
  SECURITY,
  TOPICS,
  COSTS,
  GROUPS,
  TRANSACTIONS,
  LINKS,
  HOLDS,
  PUSHES,
]

type Handler = (call: AdminCall) => unknown

const HANDLERS = new Map(
  AREAS.flatMap(({ routes }) => Object.entries(routes) as [string, Handler][]),
)
const TASKS = new Map(AREAS.flatMap(({ tasks = [] }) => tasks.map((task) => [task.name, task])))

/** The time for the answers of all brokers. */
const GATHER_MS = 2_000
/** The time for a task on one broker. */
const CALL_MS = 7_000
/** Further requests are rejected. */
const REQUESTS_MAX = 64

/** A task on its way to a broker. */
interface Order {
  readonly name: string
  readonly route: string
  readonly caller: AdminCaller
  readonly input: unknown
  /** The login of a request that may change something. Its broker may have missed its end. */
  readonly author?: Author | undefined
}

const pack = (value: unknown): Json => ({
  json: new TextEncoder().encode(JSON.stringify({ value })),
})
const unpack = ({ json }: Json): unknown =>
  (JSON.parse(new TextDecoder().decode(json)) as { value: unknown }).value

const outdated = (broker: string): KafkaError =>
  new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `${broker} is starting or runs an older release.`)

const down = (broker: number): OperatingError =>
  new OperatingError('retry', `Broker ${broker} is down.`)

/** The admin routes of one broker. */
export class AdminService {
  readonly #deps: HttpAdminDeps
  #requests = 0

  constructor(deps: HttpAdminDeps) {
    this.#deps = deps
  }

  /** See `AdminRoutes.serve`. */
  async serve({ route, caller, params, query, body }: AdminRequest): Promise<unknown> {
    const handler = must(HANDLERS.get(route), 'Each admin route has a handler')
    if (this.#requests >= REQUESTS_MAX)
      throw new OperatingError('retry', 'Too many admin requests are running: try again later')
    const { security } = this.#deps.api.image()
    const author = route.startsWith('GET') ? undefined : authorOf(security, caller.identity)
    this.#requests++
    try {
      return await handler({
        ...this.#scope(caller, route),
        ...this.#reach(({ name }, input) =>
          pack({ name, route, caller, input, author } satisfies Order),
        ),
        param: (name) => params[name] ?? '',
        query,
        body: body as object | undefined,
      })
    } finally {
      this.#requests--
    }
  }

  /** Runs a task on this broker. */
  async run(order: Json): Promise<Json> {
    const { name, route, caller, input, author } = unpack(order) as Order
    const task = TASKS.get(name)
    if (task === undefined) throw outdated(`Broker ${this.#deps.api.selfId}`)
    if (author !== undefined) demandAuthor(this.#deps.api.image().security, author)
    return pack(await task.run(this.#scope(caller, route), input as never))
  }

  #scope(caller: AdminCaller, route: string): Scope {
    const { api } = this.#deps
    const access = rightsOf(api, caller, route)
    return { access, admin: adminFor(api, access), broker: this.#deps }
  }

  #reach(orderOf: (task: { readonly name: string }, input: unknown) => Json): Reach {
    return {
      everywhere: (task, input, brokers) => this.#gather(orderOf(task, input), brokers),
      on: async (broker, task, input, kind = 'query') =>
        unpack(await this.#send(broker, orderOf(task, input), kind)) as never,
      atLeader: async (place, task, input, kind = 'query') => {
        const order = orderOf(task, input)
        const routed = this.#deps.log.atLeader(place, RUN_ADMIN_TASK, order, kind)
        const result = await routed.catch((error: unknown) => {
          throw failureOf(error) === 'unserved' ? outdated('The broker in charge') : error
        })
        return unpack(result) as never
      },
    }
  }

  async #gather<Result>(order: Json, wanted?: Iterable<number>): Promise<Gathered<Result>> {
    const all = this.#deps.api.image().state.brokers.keys()
    const brokers = [...new Set(wanted ?? all)].sort((a, b) => a - b)
    const { responses, errors } = await this.#deps.member.peers.callAll(
      RUN_ADMIN_TASK,
      brokers.filter((broker) => this.#isUp(broker)),
      order,
      { timeoutMs: GATHER_MS },
    )
    const answers = new Map(Array.from(responses, ([id, json]) => [id, unpack(json) as Result]))
    const missing = brokers.flatMap((broker): MissingBroker[] => {
      if (answers.has(broker)) return []
      const error = this.#explain(broker, errors.get(broker) ?? down(broker), 'query')
      if (error instanceof KafkaError && error.code !== ErrorCode.UNSUPPORTED_VERSION) throw error
      return [{ broker, reason: error.message.replace(/\.?$/, '.') }]
    })
    return { answers, missing }
  }

  async #send(broker: number, order: Json, kind: 'query' | 'write'): Promise<Json> {
    const { peers } = this.#deps.member
    if (!this.#isUp(broker)) throw down(broker)
    return peers
      .call(RUN_ADMIN_TASK, broker, order, { timeoutMs: CALL_MS })
      .catch((error: unknown) => {
        throw this.#explain(broker, asError(error), kind)
      })
  }

  #isUp(broker: number): boolean {
    const { member } = this.#deps
    return broker === member.peers.selfId || member.image().isLive(broker)
  }

  /** Words a failed call for the user. A task's own error and a connection's advice stay. */
  #explain(broker: number, error: Error, kind: 'query' | 'write'): Error {
    const failure = broker === this.#deps.member.peers.selfId ? null : failureOf(error)
    if (failure === null || failure === 'unreachable') return error
    if (failure === 'unserved') return outdated(`Broker ${broker}`)
    const isUnknown = kind === 'write' && failure === 'unanswered'
    const text = `Broker ${broker} did not answer${isUnknown ? ', but may have acted' : ''}.`
    return new OperatingError(isUnknown ? 'fenced' : 'retry', text, error)
  }
}
