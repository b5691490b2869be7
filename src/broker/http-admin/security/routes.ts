// The handlers of the admin routes of users, roles, ACLs and quotas. A handler that refuses by
// itself demands the right first, so that its answer tells a stranger nothing.
import { must } from '../../../base/assert.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { unexpectedUser } from '../../../cluster/security/credentials.ts'
import type { AclQuery, Entity, Rule, SecurityRoutes } from '../../../ports/admin/security.ts'
import { Operation, PatternType, Permission, ResourceType } from '../../../security/acl/acl.ts'
import type { Acl, AclFilter } from '../../../security/acl/acl.ts'
import { codeOf, nameOf, type Codes } from '../../../security/acl/names.ts'
import { aclFault, whyUnmatchable } from '../../../security/acl/validation.ts'
import { userPrincipal } from '../../../security/identity.ts'
import { ITERATIONS_MIN, SALT_BYTES, SCRAM_MECHANISMS } from '../../../security/sasl/scram.ts'
import { saltPassword, scramMechanism } from '../../../security/sasl/scram.ts'
import { demand } from '../../admin/actor.ts'
import type { EntityPart } from '../../admin/quotas.ts'
import { succeeded, type Area, type Scope } from '../call.ts'
import { searchAudit } from './audit.ts'
import { listed } from './listing.ts'

const invalid = (text: string): KafkaError => new KafkaError(ErrorCode.INVALID_REQUEST, text)

/** Throws unless the caller may alter users, and the user exists or not, as `shouldExist` says. */
async function demandUser(scope: Scope, name: string, shouldExist: boolean): Promise<void> {
  demand(scope, Operation.ALTER)
  // The controller checks this again, unless it is of an older release.
  await scope.broker.log.fresh.catchUp()
  if (scope.broker.api.image().security.credentials.has(name) === shouldExist) return
  succeeded(unexpectedUser(shouldExist))
}

/** Salts the password for each mechanism. Only the salted forms reach Admin. */
async function setPassword(
  { admin, broker }: Scope,
  name: string,
  password: string,
  mustExist: boolean,
) {
  const { hashing, crypto } = broker.ports
  const credentials = []
  for (const mechanism of SCRAM_MECHANISMS) {
    const salting = { salt: crypto.randomBytes(SALT_BYTES), iterations: ITERATIONS_MIN }
    const saltedPassword = await saltPassword(hashing, mechanism, password, salting)
    credentials.push({ mechanism: mechanism.code, saltedPassword, ...salting })
  }
  const { unconfirmed = [] } = succeeded(await admin.users.replace(name, credentials, mustExist))
  return { unconfirmed }
}

const code = (codes: Codes, name = 'Any'): number =>
  must(codeOf(codes, name), 'The description admits only known names')

const aclOf = (rule: Rule): Acl => ({
  ...rule,
  permission: code(Permission, rule.permission),
  operation: code(Operation, rule.operation),
  resourceType: code(ResourceType, rule.resourceType),
  patternType: code(PatternType, rule.patternType),
})

const ruleOf = (acl: Acl): Rule => ({
  principal: acl.principal,
  permission: nameOf(Permission, acl.permission),
  operation: nameOf(Operation, acl.operation),
  resourceType: nameOf(ResourceType, acl.resourceType),
  patternType: nameOf(PatternType, acl.patternType),
  resourceName: acl.resourceName,
  host: acl.host,
})

const filterOf = (query: AclQuery): AclFilter => ({
  principal: query.principal ?? null,
  permission: code(Permission, query.permission),
  operation: Operation.ANY,
  resourceType: code(ResourceType, query.resourceType),
  patternType: PatternType.MATCH,
  resourceName: query.resource ?? null,
  host: null,
})

const aclOrder = (acl: Acl): (string | number)[] => {
  const { principal, resourceType, resourceName, patternType, permission, operation, host } = acl
  return [principal, resourceType, resourceName, patternType, permission, operation, host]
}

const entityOf = (parts: readonly EntityPart[]): Entity =>
  Object.fromEntries(
    parts.map((part) => [part.entityType.replace('client-id', 'clientId'), part.entityName]),
  )

const partsOf = (entity: Entity): EntityPart[] =>
  Object.entries(entity).map(([type, entityName]: [string, string | null]) => {
    return { entityType: type.replace('clientId', 'client-id'), entityName }
  })

/** Users come first, and a default before the names. */
const entityOrder = ({ user, clientId, ip }: Entity): (string | number)[] =>
  [user, clientId, ip].flatMap((name) => [Number(name === undefined), name ?? ''])

/** The routes of security. */
export const SECURITY: Area<SecurityRoutes> = {
  routes: {
    'GET /v1/admin/users': (call) =>
      listed(
        call,
        call.admin.users.describe(),
        ({ user }) => [user],
        ({ user, credentials = [] }) => ({
          name: user,
          mechanisms: credentials.flatMap(({ mechanism }) => scramMechanism(mechanism)?.name ?? []),
          isSuperUser: call.broker.api.guard.authorizer.isSuperUser(userPrincipal(user)),
        }),
      ),
    'POST /v1/admin/users': async (call) => {
      const { name, password } = call.body
      await demandUser(call, name, false)
      // Basic authentication ends a name at a colon, and URLs drop these segments.
      if (/:|^\.\.?$/.test(name))
        throw invalid("A user name here has no ':' and is not '.' or '..'.")
      return setPassword(call, name, password, false)
    },
    'PUT /v1/admin/users/{user}/password': async (call) => {
      await demandUser(call, call.param('user'), true)
      return setPassword(call, call.param('user'), call.body.password, true)
    },
    'DELETE /v1/admin/users/{user}': async (call) => {
      const name = call.param('user')
      await demandUser(call, name, true)
      if (userPrincipal(name) === call.access.identity.principal)
        throw invalid('You cannot delete yourself. Log in as another administrator.')
      const { unconfirmed = [] } = succeeded(await call.admin.users.replace(name, []))
      return { unconfirmed }
    },
    'GET /v1/admin/revocations': (call) =>
      listed(
        call,
        call.admin.users.revoked(),
        (subject) => [subject],
        (subject) => ({ subject }),
      ),
    'POST /v1/admin/revocations': ({ admin, body }) => admin.users.alterAccess(body),
    'GET /v1/admin/roles': (call) =>
      listed(
        call,
        call.admin.acls.roles(),
        ({ role, principal }) => [role, principal],
        ({ role, principal }) => ({ role, principal }),
      ),
    'POST /v1/admin/roles': async ({ admin, body }) => {
      const { results, unconfirmed } = await admin.acls.alterRoles([body])
      succeeded(results[0])
      return { unconfirmed }
    },
    'GET /v1/admin/acls': (call) =>
      listed(call, call.admin.acls.list(filterOf(call.query)), aclOrder, ruleOf),
    'POST /v1/admin/acls': async (call) => {
      demand(call, Operation.ALTER)
      const acls = call.body.acls.map(aclOf)
      // Like the command line, refuse all if one is invalid or can never match.
      for (const acl of acls) {
        const fault = aclFault(acl) ?? whyUnmatchable(acl)
        if (fault !== null) throw invalid(fault)
      }
      const { results, unconfirmed } = await call.admin.acls.create(acls)
      for (const outcome of results) succeeded(outcome)
      return { unconfirmed }
    },
    'POST /v1/admin/acls/delete': async ({ admin, body }) => {
      const { results, unconfirmed } = await admin.acls.delete(body.acls.map(aclOf))
      return { deleted: results.flatMap((outcome) => succeeded(outcome).acls).length, unconfirmed }
    },
    'GET /v1/admin/quotas': (call) =>
      listed(
        call,
        call.admin.quotas
          .list()
          .map(({ entity, values }) => ({ entity: entityOf(entity), values })),
        ({ entity }) => entityOrder(entity),
        ({ entity, values }) => {
          return { entity, limits: Object.fromEntries(values.map((one) => [one.key, one.value])) }
        },
      ),
    'POST /v1/admin/quotas': async ({ admin, body: { entity, limits } }) => {
      const ops = Object.entries(limits).map(([key, value]) => {
        return { key, value: value ?? 0, remove: value === null }
      })
      succeeded((await admin.quotas.alter([{ entity: partsOf(entity), ops }]))[0])
    },
    'GET /v1/admin/audit': (call) => searchAudit(call, call.query),
  },
}
