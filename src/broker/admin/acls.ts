// Manages ACLs and roles. Reading needs Describe on the cluster and changing needs Alter. Without
// an authorizer every operation fails with SECURITY_DISABLED, as in Kafka. A change resolves once
// this broker enforces it. One that can take a right away also names the brokers that may not.
import { must } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { Outcome } from '../../cluster/decision.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { DeletedAcls } from '../../cluster/security/acls.ts'
import { accessPolicy } from '../../config/security/authorization.ts'
import type { Reach } from '../../ports/admin/security.ts'
import type { Acl, AclFilter, RoleChange } from '../../security/acl/acl.ts'
import {
  matchesFilter,
  Operation,
  PatternType,
  Permission,
  ResourceType,
  WILDCARD,
  wireFilter,
} from '../../security/acl/acl.ts'
import type { Membership } from '../../security/acl/authorizer.ts'
import { aclText, resourceText } from '../../security/acl/names.ts'
import { filterFault, whyUnmatchable } from '../../security/acl/validation.ts'
import { CLUSTER, demand, record, resultsOf, type Actor, type Change } from './actor.ts'

const NO_AUTHORIZER =
  'No authorizer is configured on this broker. Set authorizer.class.name=StandardAuthorizer.'

function missingTopic(image: ClusterImage, acl: Acl): string | null {
  const { resourceType, patternType, resourceName } = acl
  if (resourceType !== ResourceType.TOPIC || patternType !== PatternType.LITERAL) return null
  if (resourceName === WILDCARD || image.topicByName(resourceName) !== undefined) return null
  return 'The topic does not exist. Check the name, or create the topic.'
}

const aclChange = (acl: Acl, code: number): Change => [
  resourceText(acl.resourceType, acl.resourceName),
  code,
  aclText(acl),
]

const codeAt = (outcomes: readonly Outcome[], at: number): number =>
  must(outcomes[at], 'Each change has an outcome').code

/** One outcome per item, in order. */
interface Changed<Result = Outcome> extends Reach {
  readonly results: readonly Result[]
}

/** The operations on ACLs and roles. */
export class AclAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  list(filter: AclFilter): Acl[] {
    this.#demand(Operation.DESCRIBE)
    const fault = filterFault(filter)
    if (fault !== null) throw new KafkaError(ErrorCode.INVALID_REQUEST, fault)
    return [...this.#actor.image().security.acls.values()].filter((acl) =>
      matchesFilter(acl, filter),
    )
  }

  /** As in Kafka, a resource need not exist. That is often a typo, so the broker logs a warning. */
  async create(acls: readonly Acl[]): Promise<Changed> {
    this.#demand(Operation.ALTER)
    const { controller, image, telemetry } = this.#actor
    const results = await resultsOf(controller.createAcls(acls), acls)
    const idle = acls.flatMap((acl, at) => {
      if (codeAt(results, at) !== ErrorCode.NONE) return []
      const fix = whyUnmatchable(acl) ?? missingTopic(image(), acl)
      return fix === null ? [] : { acl: aclText(acl), fix }
    })
    if (idle.length > 0)
      telemetry.log('warn', 'new ACL matches nothing', { ...idle[0], count: idle.length })
    await record(this.#actor, () => acls.map((acl, at) => aclChange(acl, codeAt(results, at))))
    // In an open cluster, a resource's first ACL closes it to everyone else.
    const isOpen = accessPolicy(this.#actor.settings.read).allowsIfNoAcl
    return this.#changed(results, isOpen || acls.some((acl) => acl.permission === Permission.DENY))
  }

  /** Deletes the ACLs that match each filter and returns them. */
  async delete(filters: readonly AclFilter[]): Promise<Changed<DeletedAcls>> {
    this.#demand(Operation.ALTER)
    const none = filters.map(() => ({ acls: [] }))
    const results = await resultsOf(this.#actor.controller.deleteAcls(filters), none)
    await record(this.#actor, () =>
      filters.flatMap((filter, at): Change[] => {
        const { code, acls } = must(results[at], 'Each filter has an outcome')
        if (code !== ErrorCode.NONE) return [[CLUSTER, code, wireFilter(filter)]]
        return acls.map((acl) => aclChange(acl, code))
      }),
    )
    return this.#changed(results)
  }

  /** Lists the members of all roles. */
  roles(): Membership[] {
    this.#demand(Operation.DESCRIBE)
    const { roleMembers } = this.#actor.image().security
    return [...roleMembers.keys()].sort().flatMap((key) => roleMembers.get(key) ?? [])
  }

  /** Adds and removes members. A role needs no creation: it exists while it has a member or ACL. */
  async alterRoles(changes: readonly RoleChange[]): Promise<Changed> {
    this.#demand(Operation.ALTER)
    const results = await resultsOf(this.#actor.controller.alterRoles(changes), changes)
    await record(this.#actor, () =>
      changes.map(({ role, principal, isMember }, at) => {
        return [`Role:${role}`, codeAt(results, at), `${isMember ? 'add' : 'remove'} ${principal}`]
      }),
    )
    return this.#changed(results)
  }

  async #changed<Result extends Outcome>(
    results: readonly Result[],
    mayRestrict = true,
  ): Promise<Changed<Result>> {
    const asks = mayRestrict && results.some(({ code }) => code === ErrorCode.NONE)
    const reach = asks ? await this.#actor.authentication.sessions.reach() : { unconfirmed: [] }
    return { results, ...reach }
  }

  #demand(operation: number): void {
    if (!this.#actor.access.isEnabled)
      throw new KafkaError(ErrorCode.SECURITY_DISABLED, NO_AUTHORIZER)
    demand(this.#actor, operation)
  }
}
