// Declares a Kafka API: its key, versions, schemas, access rule and handler. Each
// handlers/NN-name.ts file exports one declaration, and apis.ts or its service lists it.
import { KafkaError } from '../../../base/errors.ts'
import type { Outcome } from '../../../cluster/decision.ts'
import type { Crypto } from '../../../ports/crypto.ts'
import type { Denial, Guard } from '../../../security/acl/guard.ts'
import type { Coordinators } from '../../../services/groups/broker/coordinators.ts'
import type { QueueLeader } from '../../../services/queues/broker/leader/leader.ts'
import type { Transactions } from '../../../services/transactions/broker/transactions.ts'
import type { Input, Schema } from '../../../wire/schema.ts'
import type { AdminDeps } from '../../admin/actor.ts'
import { adminFor, type Admin } from '../../admin/admin.ts'
import type { ClientMetrics } from '../../client-metrics/client-metrics.ts'
import type { ApiRange, ServedApi } from '../../kafka/dispatch.ts'
import { serve } from '../../kafka/dispatch.ts'
import type { Failovers } from '../../metadata/failovers.ts'
import type { FeatureGates } from '../../metadata/feature-gates.ts'
import type { Isolation } from '../../metadata/isolation.ts'
import type { ProducerIds } from '../../metadata/producer-ids.ts'
import type { TopicCreator } from '../../metadata/topic-creator.ts'
import type { Routes } from '../../policies/routes.ts'
import { perResource, type AccessRule, type DeclaredApi } from './access-rule.ts'
import type { Handler, HandlerContext } from './handler.ts'

/** The broker components available to handlers. */
export interface ApiDeps extends AdminDeps {
  readonly guard: Guard
  readonly crypto: Crypto
  readonly clientMetrics: ClientMetrics
  readonly coordinators: Coordinators
  readonly transactions: Transactions
  readonly queueLeader: QueueLeader
  readonly producerIds: ProducerIds
  readonly failovers: Failovers
  readonly isolation: () => Isolation | null
  readonly routes: () => Routes | null
  readonly gates: FeatureGates
  readonly creator: TopicCreator
  /** Supervises work that outlasts its request. A failure is logged under `name`. */
  readonly background: (name: string, work: Promise<unknown>) => void
}

/** A Kafka API that is not yet bound to a broker. `Parts` are those of its service. */
export interface Api<Parts = unknown> extends DeclaredApi {
  /** Creates the handler alone, without the access rule and the schemas. */
  readonly handler?: (deps: ApiDeps & Parts) => Handler<never, unknown>
  /** Creates the handler for one broker. `apis` lists every advertised API. */
  bind(deps: ApiDeps & Parts, apis: readonly ApiRange[]): ServedApi
}

interface Messages<Request, Response> extends ApiRange {
  readonly request: Schema<Request>
  readonly response: Schema<Response>
}

interface ApiDefinition<Request, Response, Parts> extends Messages<Request, Response> {
  readonly access: NoInfer<AccessRule<Request, Input<Response>>>
  /** Creates the handler. Called once per broker. */
  readonly handler: (deps: ApiDeps & NoInfer<Parts>) => Handler<Request, Input<Response>>
}

/** Declares an API whose requests and responses are coded by schemas. */
export function defineApi<Request, Response, Parts = unknown>(
  definition: ApiDefinition<Request, Response, Parts>,
): Api<Parts> {
  const { request, response, access: rule, handler, ...range } = definition
  const action = request.name.replace(/Request$/, '')
  const bind = (deps: ApiDeps & Parts): ServedApi => {
    const handle = handler(deps)
    return serve(range, request, response, (body, context) => {
      const access = deps.guard.access(context.identity, action)
      return rule.refuse(body, access) ?? handle(body, { ...context, access })
    })
  }
  return { ...range, access: rule, handler, bind }
}

interface Translation<Request, Body> {
  readonly handle: (admin: Admin, request: Request, context: HandlerContext) => Body | Promise<Body>
  /** Builds the response if Admin refuses the whole request, or fails it. */
  readonly failure?: (request: Request, error: Denial, context: HandlerContext) => Body
}

/** Declares an API that translates to Admin. Its handler gets no other part of the broker. */
export function defineAdminApi<Request, Response>({
  handle,
  failure,
  ...messages
}: Messages<Request, Response> & NoInfer<Translation<Request, Input<Response>>>): Api {
  return defineApi({
    ...messages,
    access: perResource('Admin checks the rights of each operation'),
    handler: (deps) => (request, context) => {
      const failed = (error: unknown): Input<Response> => {
        if (failure === undefined || !(error instanceof KafkaError)) throw error
        return failure(request, { errorCode: error.code, errorMessage: error.message }, context)
      }
      try {
        const result = handle(adminFor(deps, context.access), request, context)
        return result instanceof Promise ? result.catch(failed) : result
      } catch (error) {
        return failed(error)
      }
    },
  })
}

/** Adds Kafka's names for the code and the message of an outcome. */
export const coded = <Result extends Outcome>(
  result: Result,
): Result & { readonly errorCode: number; readonly errorMessage: string | null } => ({
  ...result,
  errorCode: result.code,
  errorMessage: result.message,
})
