// Decides the changes from the wanted items, the cluster's state and the ledger. It does no I/O.
//
// An item that no resource declares is deleted in three cases, and never while a paused resource
// names it or a different resource of another owner claims it:
//   1. It is an ACL or a member, and a resource gives that list in full.
//   2. It was a part of a resource that still exists, such as a user's quota or password.
//   3. The run prunes, and one of its owners created this very item.
import { commandLine } from '../shell.ts'
import type { Wanted } from './items.ts'
import {
  keyOf,
  SECRET_FIELD,
  UNFINISHED,
  type Change,
  type Claim,
  type Edit,
  type Item,
  type State,
} from './model.ts'
import type { Resource } from './resource.ts'

/** The types that a plan shows in full, so their deletion can be undone. */
export const RULES: ReadonlySet<string> = new Set(['acl', 'member', 'quota'])

/** The rules of one run. */
export interface Policy {
  /** Whether the run has all resources of a claim's owner. */
  readonly covers: (claim: Claim) => boolean
  readonly prunes: boolean
  /** Decides what a prune may delete. By default, that is what the owner has created. */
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
}

/** The result of `diff`. */
export interface Difference {
  readonly changes: readonly Change[]
  /** The claims of the run's owners once all changes are made. */
  readonly claims: readonly Claim[]
  /** The items that have left the files and stay in the cluster, each with the reason. */
  readonly kept: readonly (readonly [State, string])[]
}

/** Names a resource. A move from Strimzi's kind to Stratalog's keeps the name. */
export const parentOf = ({ kind, metadata }: Resource): string =>
  `${kind.replace('Kafka', '')}/${metadata.name}`

/** The order of these lists has no meaning. */
const comparable = (field: string, value?: string): string | undefined =>
  /^(cleanup\.policy|table\.indexes)$/.test(field) ? value?.split(',').sort().join() : value

/** The brokers set this when a topic leaves `storage.mode=bucket`, and refuse to reset it. */
const isPinned = (field: string, state: State | undefined): boolean =>
  field === 'remote.storage.enable' && state?.fields['storage.mode'] !== undefined

/** Whether an edit writes the item's secret. */
export const isSecret = ({ field }: Edit): boolean => field === SECRET_FIELD

function editsOf({ fields, defaults = {} }: Item, state: State | undefined): Edit[] {
  return Object.keys({ ...defaults, ...fields, ...state?.fields }).flatMap((field) => {
    const from = state?.fields[field]
    const unstated = state === undefined ? (defaults[field] ?? undefined) : from
    const to = fields[field] ?? (field in defaults || isPinned(field, state) ? unstated : undefined)
    return comparable(field, from) === comparable(field, to) ? [] : { field, from, to }
  })
}

/** Whether a claim is for this very item. A half-written user has an id that no claim knows. */
const isFor = (claim: Claim, { id, hasSecret }: State): boolean =>
  claim.id === id || (claim.fingerprint === UNFINISHED && hasSecret === false)

/** Compares what is wanted with what is observed. */
export function diff(
  resources: readonly Resource[],
  wanted: Pick<Wanted, 'items' | 'lists' | 'passwordless'> & {
    readonly paused: ReadonlySet<string>
  },
  observed: Observed,
  policy: Policy,
): Difference {
  const ledger = Map.groupBy(observed.claims, keyOf)
  const changes = new Map<string, Change>()
  const claims: Claim[] = []
  const kept: [State, string][] = []
  for (const item of wanted.items) {
    const { type, name, resource } = item
    const key = keyOf(item)
    const state = observed.states.get(key)
    const own = (ledger.get(key) ?? []).filter(policy.covers)
    const fingerprint = observed.fingerprints.get(key)
    const edits = editsOf(item, state)
    const isRecorded = own.some((x) => x.fingerprint === fingerprint && x.id === state?.id)
    const hasSecret = state && (state.hasSecret ?? isRecorded)
    // The operator cannot make up a password at this point.
    const wasCut = !policy.owns && own.some((x) => x.fingerprint === UNFINISHED)
    const isHalfMade = wasCut && state?.hasSecret === false
    if (item.secret === undefined ? isHalfMade : !hasSecret)
      edits.push({ field: SECRET_FIELD, to: '(hidden)' })
    // A group or a quota exists only through its fields.
    const isNew = state === undefined && (edits.length > 0 || !/group|quota/.test(type))
    if (isNew || edits.length > 0) changes.set(key, { type, name, item, state, resource, edits })
    const fits = type === 'topic' ? observed.unwritten.has(key) : edits.every(isSecret)
    const presumed = fits ? state?.id : undefined
    // A user is only its password. With that of the files it is theirs again.
    const isReset = type === 'user' && (item.secret !== undefined || isHalfMade)
    const wasOwn = own.some(({ isOwn, id = presumed }) => isOwn && (isReset || id === state?.id))
    const isOwn = isNew || wasOwn
    const [owner, parent] = [resource.origin.owner, parentOf(resource)]
    claims.push({ type, name, owner, parent, isOwn, id: state?.id, fingerprint })
  }

  const declared = new Set(wanted.items.map(keyOf))
  const parents = new Map(resources.map((resource) => [parentOf(resource), resource]))
  for (const [key, state] of observed.states) {
    if (declared.has(key)) continue
    const { type, name, list = '' } = state
    const all = ledger.get(key) ?? []
    if (type === 'login') {
      const remedy = commandLine('stratalog', 'user', 'revoke', name)
      const isLeft = all.every(policy.covers) && !declared.has(keyOf({ type: 'user', name }))
      if (isLeft && state.fields['revoked'] === undefined)
        kept.push([state, `its certificate or token works until you run: ${remedy}`])
      continue
    }
    const named = all.filter(policy.covers)
    // The operator revokes a deleted resource's login, whoever has set it.
    const covered = named.filter((claim) => isFor(claim, state) || (type === 'user' && policy.owns))
    const own = covered.filter((claim) => policy.owns?.(claim) ?? claim.isOwn)
    const parts = covered.filter(({ isOwn }) => RULES.has(type) || (type === 'user' && isOwn))
    const resource =
      wanted.lists.get(keyOf({ type, name: list })) ??
      (type === 'user' && named.length > 0 ? wanted.passwordless.get(name) : undefined) ??
      parts.map(({ parent }) => parents.get(parent)).find(Boolean)
    // The operator's resource succeeds a file of the same name, whose claim may never be dropped.
    const parent = resource ? parentOf(resource) : policy.owns && own[0]?.parent
    const other = wanted.paused.has(key)
      ? 'a paused resource'
      : all.find((claim) => !policy.covers(claim) && claim.parent !== parent)?.owner
    if (other === undefined && (resource !== undefined || (policy.prunes && own.length > 0))) {
      const keepsAccess = type === 'user' && wanted.passwordless.has(name)
      changes.set(key, { type, name, state, resource, edits: [], keepsAccess })
    } else if (own.length > 0) {
      claims.push(...own)
      kept.push([state, other ? `${other} declares it` : '--prune deletes it'])
    } else if (covered.length > 0) kept.push([state, 'these files did not create it'])
    else if (named.length > 0) kept.push([state, 'it may have been made anew by hand'])
  }
  return { changes: [...changes.values()], claims, kept }
}
