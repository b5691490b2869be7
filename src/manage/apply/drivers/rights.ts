// Reads and writes ACLs, the members of roles, and quotas.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Reach } from '../../../ports/admin/security.ts'
import { LEDGER_TOPIC } from '../../../cluster/topic-name.ts'
import { aclKey, Operation, PatternType, Permission } from '../../../security/acl/acl.ts'
import { ResourceType, wireFilter, type Acl } from '../../../security/acl/acl.ts'
import { aclText } from '../../../security/acl/names.ts'
import type { EntityData } from '../../../wire/messages/48-describe-client-quotas.ts'
import { reachProblem } from '../../client/admin/access.ts'
import { check } from '../../client/retry.ts'
import * as apis from '../../client/security-apis.ts'
import {
  callerOf,
  keyOf,
  type Change,
  type Driver,
  type Fields,
  type Named,
  type Run,
} from '../model.ts'
import { inOrder, send } from './batches.ts'
import { readCopies } from './links.ts'
import { settingEdits } from './settings.ts'

const EVERY_ACL = wireFilter({
  resourceType: ResourceType.ANY,
  resourceName: null,
  patternType: PatternType.ANY,
  principal: null,
  host: null,
  operation: Operation.ANY,
  permission: Permission.ANY,
})

/** Reverses `aclKey`. */
export function aclOf(name: string): Acl {
  const [resourceType, resourceName, patternType, principal, host, operation, permission] =
    JSON.parse(name) as [number, string, number, string, string, number, number]
  return { resourceType, resourceName, patternType, principal, host, operation, permission }
}

/** Refuses ACLs and roles on a cluster that would not enforce them. */
async function needAuthorizer(run: Run, changes: readonly Change[]): Promise<void> {
  const { errorCode } = await run.client.callAny(apis.describeAcls, EVERY_ACL)
  const remedy = "see 'stratalog secure init', or set authorizer.class.name"
  for (const change of errorCode === ErrorCode.SECURITY_DISABLED ? changes : [])
    run.fail(change, `the brokers enforce no ACLs; ${remedy}`)
}

/** Warns once for a batch that some brokers may lack. Returns the response. */
function reached<Response extends Reach>(
  run: Run,
  [first]: readonly Change[],
  response: Response,
): Response {
  const problem = reachProblem(response)
  if (problem !== '' && first !== undefined) run.warn?.(first, problem)
  return response
}

/** Whether a rule lets its principal write the ledger, although it does not name it. */
function opensLedger(acl: Acl): boolean {
  const { resourceName: name, operation } = acl
  const matches =
    acl.patternType === PatternType.PREFIXED ? LEDGER_TOPIC.startsWith(name) : name === '*'
  const writes = operation === Operation.WRITE || operation === Operation.ALL
  return (
    matches &&
    writes &&
    acl.resourceType === ResourceType.TOPIC &&
    acl.permission === Permission.ALLOW
  )
}

const OPEN_LEDGER = `it includes ${LEDGER_TOPIC}, which decides what a prune deletes`

/** Single ACLs. */
export const acls: Driver = {
  label: (name) => aclText(aclOf(name)),
  async read({ client }, wanted) {
    const response = await client.callAny(apis.describeAcls, EVERY_ACL)
    if (response.errorCode === ErrorCode.SECURITY_DISABLED) return []
    check(response.errorCode, 'Cannot list ACLs', response.errorMessage)
    const copied = new Set(wanted ? (await readCopies(client)).acls : [])
    return response.resources.flatMap(({ acls: entries, ...resource }) =>
      entries.map((entry) => {
        const name = aclKey({ ...resource, ...entry, permission: entry.permissionType })
        const isCopy = copied.has(name) && wanted?.has(name) !== true
        return { type: 'acl', name, fields: {}, list: entry.principal, isCopy }
      }),
    )
  },
  check(run, changes) {
    for (const change of changes)
      if (change.item && opensLedger(aclOf(change.name))) run.warn?.(change, OPEN_LEDGER)
    return needAuthorizer(run, changes)
  },
  async write(run, changes) {
    const added = changes.filter(({ item }) => item !== undefined)
    const removed = changes.filter(({ item }) => item === undefined)
    await send(run, added, async (batch) => {
      const creations = batch.map(({ name }) => {
        const acl = aclOf(name)
        return { ...acl, resourcePatternType: acl.patternType, permissionType: acl.permission }
      })
      return reached(run, batch, await run.client.callAny(apis.createAcls, { creations })).results
    })
    await send(run, removed, async (batch) => {
      const filters = batch.map(({ name }) => wireFilter(aclOf(name)))
      const response = await run.client.callAny(apis.deleteAcls, { filters })
      const { filterResults } = reached(run, batch, response)
      return filterResults.map((one) => one.matchingAcls.find((acl) => acl.errorCode) ?? one)
    })
    if (removed.length === 0) return
    const copies = await readCopies(run.client)
    const returning = new Set(copies.sourced ?? copies.acls)
    for (const change of removed)
      if (returning.has(change.name))
        run.warn?.(change, 'a link will bring it back; remove it in the source too')
  },
}

/** Returns the role and the principal in the name of a member. */
export const memberOf = (name: string): [string, string] => JSON.parse(name) as [string, string]

/** Single members of roles. */
export const members: Driver = {
  label: (name) => memberOf(name).reverse().join(' of role '),
  async read({ client }) {
    const response = await client.callAny(apis.describeRoles, {})
    if (response.errorCode === ErrorCode.SECURITY_DISABLED) return []
    check(response.errorCode, 'Cannot list roles', response.errorMessage)
    return response.members.map(({ role, principal }) => {
      return { type: 'member', name: JSON.stringify([role, principal]), fields: {}, list: role }
    })
  },
  check: needAuthorizer,
  write: (run, all) =>
    send(run, all, async (batch) => {
      const changes = batch.map(({ name, item }) => {
        const [role, principal] = memberOf(name)
        return { role, principal, isMember: item !== undefined }
      })
      return reached(run, batch, await run.client.callAny(apis.alterRoles, { changes })).results
    }),
}

/** Whether an item is an ACL that denies. */
export const isDeny = ({ type, name }: Named): boolean =>
  type === 'acl' && aclOf(name).permission === Permission.DENY

/** Returns the keys of the lists that cover an item. A member is one of its user's rights too. */
export function listsOf(item: Named): [own: string, ...others: string[]] {
  if (item.type === 'acl') return [`acl ${aclOf(item.name).principal}`]
  if (item.type !== 'member') return [keyOf(item)]
  const [role, principal] = memberOf(item.name)
  return [`member ${role}`, `acl ${principal}`]
}

/** Complete lists. They exist only in the ledger. */
export const lists: Driver = {
  label: (name) =>
    name
      .replace(/^acl/, 'of the ACLs of')
      .replace(/^member/, 'of the members of')
      .replace(/^Role:/, 'of $&'),
  read: (_, wanted) =>
    Promise.resolve(
      [...(wanted?.keys() ?? [])].map((name) => ({ type: 'list', name, fields: {} })),
    ),
  write: () => Promise.reject(new Error('A list has no fields that could change')),
}

const DEFAULT_ENTITY = '<default>'
const CALLER_RATE_MIN = 1024

const partsOf = (name: string): [string, string][] => Object.entries(JSON.parse(name) as Fields)

function entityName({ entity }: { readonly entity: readonly EntityData[] }): string {
  const parts = new Map(entity.map((part) => [part.entityType, part.entityName ?? DEFAULT_ENTITY]))
  const [user, clientId, ip] = ['user', 'client-id', 'ip'].map((type) => parts.get(type))
  return JSON.stringify({ user, clientId, ip })
}

const alterQuotas = (run: Run, changes: readonly Change[], validateOnly: boolean): Promise<void> =>
  send(run, changes, async (batch) => {
    const entries = batch.map((change) => ({
      entity: partsOf(change.name).map(([type, name]) => ({
        entityType: type === 'clientId' ? 'client-id' : type,
        entityName: name === DEFAULT_ENTITY ? null : name,
      })),
      ops: settingEdits(change).map(({ field, to }) => {
        return { key: field, value: Number(to ?? 0), remove: to === undefined }
      }),
    }))
    const response = await run.client.callAny(apis.alterClientQuotas, { entries, validateOnly })
    return inOrder(batch, response.entries, entityName)
  })

/** Refuses a rate at which the caller could not use the ledger, and so not undo the change. */
async function spareCaller(run: Run, changes: readonly Change[]): Promise<void> {
  const caller = await callerOf(run)
  const ownName = JSON.stringify({ user: caller })
  for (const change of caller === '' ? [] : changes) {
    if (change.name !== ownName && partsOf(change.name).some(([, name]) => name !== DEFAULT_ENTITY))
      continue
    for (const { field, to } of change.edits) {
      if (!field.endsWith('_byte_rate') || Number(to ?? Infinity) >= CALLER_RATE_MIN) continue
      const planned = changes.map(({ name, item }) => ({ name, fields: item?.fields ?? {} }))
      const own = [...planned, ...(await quotas.read(run, null))].find(
        ({ name }) => name === ownName,
      )
      if (Number(own?.fields[field] ?? 0) >= CALLER_RATE_MIN) continue
      const remedy = `give ${caller} a quota of ${CALLER_RATE_MIN} or more`
      run.fail(change, `${to} bytes a second would stall each later run; ${remedy}`, field)
    }
  }
}

/** All quotas of one entity. */
export const quotas: Driver = {
  label: (name) => partsOf(name).flat().join(' '),
  async read({ client }) {
    const response = await client.callAny(apis.describeClientQuotas, { components: [] })
    check(response.errorCode, 'Cannot list quotas', response.errorMessage)
    return (response.entries ?? []).map((entry) => ({
      type: 'quota',
      name: entityName(entry),
      fields: Object.fromEntries(entry.values.map(({ key, value }) => [key, String(value)])),
    }))
  },
  async check(run, changes) {
    await spareCaller(run, changes)
    await alterQuotas(run, changes, true)
  },
  write: (run, changes) => alterQuotas(run, changes, false),
}
