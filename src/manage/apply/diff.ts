// Decides the changes from the wanted items, the cluster's state and the ledger. It does no I/O.
//
// An item that no resource declares is deleted in three cases, and never while a paused resource
// names it or a claim outside the run holds it:
//   1. A resource gives its list in full.
//   2. It was a part of a resource that still exists, such as a user's quota or password.
//   3. The run prunes, and owns it. Unless it is access, the owner must have created it too.
import { commandLine } from '../shell.ts'
import { BARRED, NO_CERTIFICATES } from './drivers/logins.ts'
import { isDeny, listsOf, memberOf } from './drivers/rights.ts'
import type { Wanted } from './items.ts'
import {
  keyOf,
  SECRET_FIELD,
  UNFINISHED,
  type Change,
  type Claim,
  type Edit,
  type Item,
  type Named,
  type State,
} from './model.ts'
import { parentIn, parentOf, takeFrom, type Ownership } from './owners.ts'
import { clusterOf, type Resource } from './resource.ts'

/** The types that a plan shows in full, so their deletion can be undone. */
const RULES: ReadonlySet<string> = new Set(['acl', 'member', 'quota'])
/** The types that decide what a client may do. */
export const ACCESS: ReadonlySet<string> = new Set([...RULES, 'user', 'login', 'list'])

/** The rules of one run. */
export interface Policy extends Ownership {
  readonly prunes: boolean
  /** The owner of the claims that have no resource. By default they keep theirs. */
  readonly heir?: string | undefined
  /** The keys of the items whose claims a restore has lost. They stay. */
  readonly spared?: ReadonlySet<string>
  /** Decides what a prune may delete. By default, that is access and what the owner has created. */
  readonly owns?: (claim: Claim) => boolean
}

/** The input of `diff`. The maps have the keys of `keyOf`. */
export interface Observed {
  readonly states: ReadonlyMap<string, State>
  readonly claims: readonly Claim[]
  /** The fingerprints of the wanted secrets that the cluster cannot confirm. */
  readonly fingerprints: ReadonlyMap<string, string>
  /**
   * The topics without records whose claim lacks an id. Its run stopped around the creation, so a
   * topic with records may be someone else's.
   */
  readonly unwritten: ReadonlySet<string>
  readonly superUsers: ReadonlySet<string>
}

/** The result of `diff`. */
export interface Difference {
  readonly changes: readonly Change[]
  /** The claims of the run's owners once all changes are made. */
  readonly claims: readonly Claim[]
  /** The items that have left the files and stay in the cluster, each with the reason. */
  readonly kept: readonly (readonly [State, string])[]
  /** The access that no resource declares and that stays, each with the reason. */
  readonly excess: Difference['kept']
}

/** The items and lists of the usable resources, and the keys of the paused ones' items. */
type Declared = Pick<Wanted, 'items' | 'lists'> & { readonly paused: ReadonlySet<string> }

/** The order of these lists has no meaning. */
const comparable = (field: string, value?: string): string | undefined =>
  /^(cleanup\.policy|table\.indexes)$/.test(field) ? value?.split(',').sort().join() : value

/** The brokers set this when a topic leaves `storage.mode=bucket`, and refuse to reset it. */
const isPinned = (field: string, state: State | undefined): boolean =>
  field === 'remote.storage.enable' && state?.fields['storage.mode'] !== undefined

/** Whether an edit writes the item's secret. */
export const isSecret = ({ field }: Edit): boolean => field === SECRET_FIELD

function editsOf({ fields, defaults = {}, presets }: Item, state: State | undefined): Edit[] {
  return Object.keys({ ...defaults, ...presets, ...fields, ...state?.fields }).flatMap((field) => {
    const from = state?.fields[field]
    const unstated = state === undefined ? (defaults[field] ?? undefined) : from
    const preset = state === undefined || from !== undefined ? presets?.[field] : undefined
    const to = fields[field] ?? (field in defaults || isPinned(field, state) ? unstated : preset)
    return comparable(field, from) === comparable(field, to) ? [] : { field, from, to }
  })
}

/** Whether a login must lose its certificates, because its user has moved to another method. */
const leavesCertificate = (method: Item['method'], own: readonly Claim[], state?: State): boolean =>
  method !== 'certificate' &&
  state?.fields[NO_CERTIFICATES.field] === undefined &&
  own.some((claim) => claim.method === 'certificate')

function diffDeclared(
  items: readonly Item[],
  observed: Observed,
  policy: Policy,
): Pick<Difference, 'changes' | 'claims'> {
  const ledger = Map.groupBy(observed.claims.filter(policy.covers), keyOf)
  // Two resources can give one user a password and a certificate.
  const certified = new Set(items.filter(({ method }) => method === 'certificate').map(keyOf))
  const changes = new Map<string, Change>()
  const claims = items.map((item): Claim => {
    const { type, name, resource } = item
    const key = keyOf(item)
    const method = certified.has(key) ? 'certificate' : item.method
    const state = observed.states.get(key)
    const own = ledger.get(key) ?? []
    const fingerprint = observed.fingerprints.get(key)
    const edits = editsOf(item, state).filter(({ from }) => type !== 'login' || from !== BARRED)
    const isRecorded = own.some((x) => x.fingerprint === fingerprint && x.id === state?.id)
    const hasSecret = state && (state.hasSecret ?? isRecorded)
    // The operator cannot make up a password at this point.
    const wasCut = !policy.owns && own.some((x) => x.fingerprint === UNFINISHED)
    const isHalfMade = wasCut && state?.hasSecret === false
    if (item.secret === undefined ? isHalfMade : !hasSecret)
      edits.push({ field: SECRET_FIELD, to: '(hidden)' })
    if (leavesCertificate(method, own, state)) edits.push(NO_CERTIFICATES)
    // A group or a quota exists only through its fields.
    const isNew = state === undefined && (edits.length > 0 || !/group|quota/.test(type))
    if (isNew || edits.length > 0)
      changes.set(key, { type, name, item, state, resource, edits, twin: changes.get(key) })
    const fits = type === 'topic' ? observed.unwritten.has(key) : edits.every(isSecret)
    const presumed = fits ? state?.id : undefined
    // A user is its name, whoever has set its password.
    const wasOwn = own.some(
      ({ isOwn, id = presumed }) => isOwn && (type === 'user' || id === state?.id),
    )
    const { origin, metadata } = resource
    const place = {
      parent: parentOf(resource),
      cluster: clusterOf(metadata),
      namespace: metadata.namespace,
    }
    const facts = { isOwn: isNew || wasOwn, id: state?.id, fingerprint, method }
    const wasProvided = own.some(({ isProvided }) => isProvided)
    const marks = policy.owns &&
      type === 'user' && { isProvided: Boolean(item.secret) || wasProvided }
    return { type, name, owner: origin.owner, ...place, ...facts, ...marks }
  })
  return { changes: [...changes.values()], claims }
}

/** The fate of an item that no resource declares. */
interface Fate {
  readonly change?: Change
  readonly claims?: readonly Claim[]
  /** The reason why it stays. */
  readonly why?: string
  readonly isExcess?: boolean
}

interface Situation extends Declared, Policy, Pick<Observed, 'superUsers'> {
  readonly parents: ReadonlyMap<string, readonly Resource[]>
  /** The keys of the lists of the declared users' and roles' rights, complete or not. */
  readonly users: ReadonlySet<string>
  /** The keys of the lists in which the run declares a grant. */
  readonly granted: ReadonlySet<string>
  /** The keys of the lists that have a deny in the cluster. */
  readonly denied: ReadonlySet<string>
  /** The resources that have claims. */
  readonly applied: ReadonlySet<string>
}

/** Whether an item lets a client do something. */
export const isGrant = (state: Named): boolean =>
  /^(acl|member|user|login)$/.test(state.type) && !isDeny(state)

/** Returns null if the login has certificates that its deletion would end. */
function fateOfLogin({ name, fields }: State, named: Claim[], run: Situation): Fate | null {
  const methods = named.map(({ method }) => method)
  if ('revoked' in fields) return {}
  if (methods.includes('certificate')) return NO_CERTIFICATES.field in fields ? {} : null
  if (!methods.includes('external')) return {}
  const remedy = commandLine('stratalog', 'user', 'revoke', name)
  const why = `a token or certificate of it works until you run: ${remedy}`
  // Only a prune gives the user up, so every check until then reports it.
  return { why, isExcess: true, claims: run.prunes ? [] : named }
}

/** Whether a deletion may hit what others rely on. */
function mayHitOthers(
  state: State,
  claims: readonly Claim[],
  resource: Resource | undefined,
  run: Situation,
): boolean {
  const role = state.type === 'member' ? `acl Role:${memberOf(state.name)[0]}` : ''
  const denies = isDeny(state) || run.denied.has(role)
  // After a restore, another set's deny has no claim either.
  if (resource) return denies && claims.length === 0 && !run.applied.has(parentOf(resource))
  // An export has the ACLs of a certificate, and no resource for its user.
  if (state.type === 'login') return run.granted.has(`acl User:${state.name}`)
  return !claims.some(({ isOwn }) => isOwn)
}

function fateOf(state: State, all: readonly Claim[], run: Situation): Fate {
  const { type, name } = state
  const named = all.filter(run.covers)
  const settled = type === 'login' ? fateOfLogin(state, named, run) : null
  if (type === 'list' || settled) return settled ?? {}
  const covered = named.filter(({ id }) => type === 'user' || id === state.id)
  // An export adopts the administrator, who must outlive it.
  const isAccess = ACCESS.has(type) && !(/user|login/.test(type) && run.superUsers.has(name))
  const claims = covered.filter((claim) => run.owns?.(claim) ?? (isAccess || claim.isOwn))
  const parts = covered.filter(({ isOwn }) => (type === 'user' ? isOwn : isAccess))
  const lists = listsOf(state)
  // A deny or a role from another resource goes with that resource.
  const isBorrowed = (at: number): boolean =>
    named.some(({ parent }) => at > 0 || (isDeny(state) && parent.startsWith('Acl/')))
  const resource = [
    ...lists.map((list, at) => (isBorrowed(at) ? undefined : run.lists.get(list))),
    ...parts.map((claim) => parentIn(run.parents, claim)),
  ].find(Boolean)
  if (run.spared?.has(keyOf(state)))
    return resource && isGrant(state)
      ? { why: 'see the status of the Stratalog', isExcess: true }
      : {}
  const other = all.find((claim) => !run.covers(claim))
  // A paused list does not hold the rule of another resource, and yields to an active one.
  const isListed =
    !run.lists.has(lists[0]) &&
    !named.some((claim) => claim.parent.startsWith('Acl/') || parentIn(run.parents, claim))
  const isPaused = run.paused.has(keyOf(state)) || (isListed && run.paused.has(`list ${lists[0]}`))
  if (isPaused || (other && run.isSibling?.(other)))
    return claims.length > 0 ? { claims, why: 'a resource outside this run declares it' } : {}
  if (other) {
    const isExcess = isGrant(state) && (claims.length > 0 || run.lists.has(lists[0]))
    const remedy = run.lists.has(lists[0])
      ? `remove it there, or ${takeFrom(other)}`
      : 'take it over there, or pass --former-owner if these files had that name'
    const why = `${other.owner} declares it; ${remedy}`
    return isExcess || claims.length > 0 ? { claims, why, isExcess } : {}
  }
  if (resource !== undefined || (run.prunes && claims.length > 0)) {
    const edits = type === 'login' ? [NO_CERTIFICATES] : []
    const keepsAccess = type === 'user' && run.lists.has(keyOf(state))
    const isDoubtful = mayHitOthers(state, claims, resource, run)
    return { change: { type, name, state, resource, edits, keepsAccess, isDoubtful } }
  }
  if (claims.length > 0) return { claims, why: '--prune deletes it', isExcess: isGrant(state) }
  if (covered.length > 0) return { why: 'these files did not create it' }
  if (named.length > 0) return { why: 'it may have been made anew by hand' }
  const isExcess = isGrant(state) && lists.some((list) => run.users.has(list))
  return isExcess ? { why: 'declare it, or give acls in full', isExcess } : {}
}

/** Compares what is wanted with what is observed. */
export function diff(
  resources: readonly Resource[],
  wanted: Declared,
  observed: Observed,
  policy: Policy,
): Difference {
  const ledger = Map.groupBy(observed.claims, keyOf)
  const declared = new Set(wanted.items.map(keyOf))
  const parents = Map.groupBy(resources, parentOf)
  const logins = wanted.items.filter(
    ({ type, fields }) => type === 'login' && !('revoked' in fields),
  )
  const users = new Set(logins.map(({ name }) => `acl User:${name}`))
  for (const { type, name } of wanted.items) if (type === 'list') users.add(`acl ${name}`)
  const granted = new Set(wanted.items.filter(isGrant).map((item) => listsOf(item)[0]))
  const denied = new Set([...observed.states.values()].filter(isDeny).flatMap(listsOf))
  const applied = new Set(observed.claims.filter(policy.covers).map(({ parent }) => parent))
  const { superUsers } = observed
  const run = { ...wanted, ...policy, superUsers, parents, users, granted, denied, applied }
  const fates = [...observed.states]
    .filter(([key]) => !declared.has(key))
    .map(([key, state]) => ({ state, ...fateOf(state, ledger.get(key) ?? [], run) }))
  const staying = (areExcess: boolean): Difference['kept'] =>
    fates.flatMap(({ state, why, isExcess = false }) =>
      why && isExcess === areExcess ? [[state, why] as const] : [],
    )
  const { changes, claims } = diffDeclared(wanted.items, observed, policy)
  const left = fates.flatMap((fate) => fate.claims ?? [])
  return {
    changes: [...changes, ...fates.flatMap(({ change }) => change ?? [])],
    claims: [...claims, ...left.map((one) => ({ ...one, owner: policy.heir ?? one.owner }))],
    kept: staying(false),
    excess: staying(true),
  }
}
