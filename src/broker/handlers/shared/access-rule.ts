// The access rules that APIs declare. A rule on one resource runs before the handler, which never
// sees a refused request. An API with a result per resource checks `context.access` in its handler.
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import type { Access, Denial } from '../../../security/acl/guard.ts'
import type { ApiRange } from '../../kafka/dispatch.ts'

/** The rights that an API requires. */
export interface AccessRule<Request, Response> {
  /** Returns the response to a refused request, or null to run the handler. */
  readonly refuse: (request: Request, access: Access) => Response | null
}

/** An API with its access rule. Every entry of apis.ts must have this type. */
export interface DeclaredApi extends ApiRange {
  readonly access: AccessRule<never, unknown>
}

/** A rule that refuses no request as a whole. */
export interface StatedRule extends AccessRule<unknown, never> {
  readonly statement: string
}

/** Builds the response to a refused request. */
type Refusal<Request, Response> = (request: Request, denial: Denial) => Response

/** Requires an operation on the cluster. */
export const onCluster = <Request, Response>(
  operation: number,
  refusal: Refusal<Request, Response>,
): AccessRule<Request, Response> => ({
  refuse(request, access) {
    const denial = access.denial(operation, ResourceType.CLUSTER)
    return denial === null ? null : refusal(request, denial)
  },
})

/** Requires an operation on the request's group. */
export const onGroup = <Request extends { readonly groupId: string | null }, Response>(
  operation: number,
  refusal: Refusal<Request, Response>,
): AccessRule<Request, Response> => ({
  refuse(request, access) {
    const denial = access.denial(operation, ResourceType.GROUP, request.groupId ?? '')
    return denial === null ? null : refusal(request, denial)
  },
})

/** States the checks that the handler makes for each resource. */
export const perResource = (statement: string): StatedRule => ({ statement, refuse: () => null })

/** States why an API needs no rights. */
export const unrestricted: (reason: string) => StatedRule = perResource

/** Returns the allowed cluster operations. As in Kafka, they are hidden without Describe. */
export const clusterOperations = (access: Access): number =>
  access.allows(Operation.DESCRIBE, ResourceType.CLUSTER)
    ? access.operations(ResourceType.CLUSTER)
    : 0
