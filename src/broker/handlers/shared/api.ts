// Declares a Kafka API: its key, versions, schemas, access rule and handler. Each
// handlers/NN-name.ts file exports one declaration, and apis.ts lists them.
import type { ControllerApi } from '../../../cluster/controller-api.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import type { QuorumStatus } from '../../../cluster/member/methods.ts'
import type { Settings } from '../../../config/settings.ts'
import type { GroupCoordinator } from '../../../group/coordinator.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Telemetry } from '../../../ports/telemetry.ts'
import type { Guard } from '../../../security/acl/guard.ts'
import type { Audit } from '../../../security/audit/audit-event.ts'
import type { Diagnostics } from '../../../wire/diagnostics.ts'
import type { Input, Schema } from '../../../wire/schema.ts'
import { audited } from '../../audit/audited-handler.ts'
import type { Coordinators } from '../../groups/coordinators.ts'
import type { Failovers } from '../../metadata/failovers.ts'
import type { ProducerIds } from '../../metadata/producer-ids.ts'
import type { TopicCreator } from '../../metadata/topic-creator.ts'
import type { LeaderLookup } from '../../partitions/leader-lookup.ts'
import type { Partitions } from '../../partitions/partitions.ts'
import type { ApiRange, ServedApi } from '../../kafka/dispatch.ts'
import { serve } from '../../kafka/dispatch.ts'
import type { Scrubber } from '../../scrub/scrubber.ts'
import type { Authentication } from '../../security/authentication.ts'
import type { AccessRule, DeclaredApi } from './access-rule.ts'
import type { Handler } from './handler.ts'

/** The broker components available to handlers. */
export interface ApiDeps {
  /** This broker's node id. */
  readonly selfId: number
  readonly clock: Clock
  readonly telemetry: Pick<Telemetry, 'log'>
  readonly settings: Settings
  readonly controller: ControllerApi
  readonly guard: Guard
  readonly audit: Audit
  readonly authentication: Authentication
  readonly partitions: Partitions
  readonly leaders: LeaderLookup
  readonly groups: GroupCoordinator
  readonly coordinators: Coordinators
  readonly producerIds: ProducerIds
  readonly failovers: Failovers
  readonly creator: TopicCreator
  readonly scrubber: Pick<Scrubber, 'verify' | 'poll'>
  /** Absolute path of the data directory. */
  readonly directory: string
  readonly image: () => ClusterImage
  /** Returns the wall-clock time. */
  readonly nowMs: () => number
  readonly describeQuorum: () => Promise<QuorumStatus>
  readonly diagnose: () => Promise<Diagnostics>
  readonly volume: () => Promise<{ readonly totalBytes: number; readonly usableBytes: number }>
  /** Returns the topic's current archiving error, or null. */
  readonly archivingError: (topic: string) => string | null
}

/** A Kafka API that is not yet bound to a broker. */
export interface Api extends DeclaredApi {
  /** Creates the handler for one broker. `apis` lists every advertised API. */
  bind(deps: ApiDeps, apis: readonly ApiRange[]): ServedApi
}

interface ApiDefinition<Request, Response> extends ApiRange {
  readonly request: Schema<Request>
  readonly response: Schema<Response>
  readonly access: NoInfer<AccessRule<Request, Input<Response>>>
  /** Creates the handler. Called once per broker. */
  readonly handler: (deps: ApiDeps) => Handler<Request, Input<Response>>
}

/** Declares an API whose requests and responses are coded by schemas. */
export function defineApi<Request, Response>(definition: ApiDefinition<Request, Response>): Api {
  const { request, response, access: rule, handler, ...range } = definition
  const action = request.name.replace(/Request$/, '')
  const bind = (deps: ApiDeps): ServedApi => {
    const handle = audited(deps.audit, { key: range.key, action }, handler(deps))
    return serve(range, request, response, (body, context) => {
      const access = deps.guard.access(context.identity, action)
      return rule.refuse(body, access) ?? handle(body, { ...context, access })
    })
  }
  return { ...range, access: rule, bind }
}
