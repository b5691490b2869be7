// Makes a plan for the command line and the operator. It reads the cluster, compares, and lets the
// brokers validate. A resource with a fault gets no changes and keeps its claims.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { LEDGER_TOPIC } from '../../cluster/topic-name.ts'
import { aclKey, PatternType, type Acl } from '../../security/acl/acl.ts'
import { covers, prefixOf } from '../../services/links/core/acls.ts'
import { ACCESS, diff, isGrant, type Difference, type Observed, type Policy } from './diff.ts'
import { driverOf, faultOf } from './drivers/all.ts'
import { lockedOut, oldCertificates, oldTokens } from './drivers/logins.ts'
import { aclOf, isDeny, listsOf } from './drivers/rights.ts'
import { allowsEveryone, certificateUsers } from './drivers/users.ts'
import { wantedBy, type Wanted } from './items.ts'
import { readLedger, type Ledger } from './ledger.ts'
import { awaitTurn } from './lock.ts'
import {
  callerOf,
  keyOf,
  type Change,
  type Claim,
  type Cluster,
  type Item,
  type Run,
  type State,
} from './model.ts'
import { findUnwritten, observe } from './observe.ts'
import { stagesOf } from './order.ts'
import {
  impliedLogins,
  parentIn,
  parentOf,
  secondOwners,
  superUserNames,
  takenClaims,
} from './owners.ts'
import { isPaused, isUnmanaged, NOWHERE, type Fault, type Resource } from './resource.ts'

/** The choices of one run. */
export interface Options
  extends Policy, Pick<Run, 'sources' | 'acceptsLoss' | 'acceptsLock' | 'isPreview'> {
  /** The set's resources in other namespaces, which may be in this cluster too. */
  readonly neighbours?: readonly Resource[]
  /** Runs if the plan must wait for another run. */
  readonly onWait?: () => Promise<void>
  /** Runs once the plan is sure to be carried out. */
  readonly onStart?: () => Promise<void>
  /** Gets the warnings of changes that are made, even if the run fails. No later run has them. */
  readonly onWarnings?: (warnings: readonly Fault[]) => Promise<unknown>
}

/** The changes that are possible, and the reasons why others are not. */
export interface Plan extends Difference, Pick<Wanted, 'faults' | 'warnings'> {
  readonly stages: readonly (readonly Change[])[]
  /** Null if the run keeps no ledger. */
  readonly ledger: Ledger | null
  /** The present claims that the run replaces. */
  readonly recorded: readonly Claim[]
  /** The number of declared users that are revoked. */
  readonly lockouts: number
  /** The number of rights that links add to complete lists. */
  readonly copies: number
  /** The other owners of items that the resources declare. */
  readonly rivals: readonly string[]
  /** The keys of the items whose changes were refused. */
  readonly refused: ReadonlySet<string>
}

/** The resources of a run as items. Later steps add to the faults and warnings. */
interface Declaration {
  /** The result of all resources that are not paused, the faulty ones included. */
  readonly declared: Wanted
  /** The resources that are neither paused nor faulty. */
  readonly used: readonly Resource[]
  /** The items and lists of `used`, and the keys of the items that must stay. */
  readonly wanted: Pick<Wanted, 'items' | 'lists'> & { readonly paused: Set<string> }
  readonly pausedItems: readonly Item[]
  /** Returns the paused or faulty resource that keeps a claim as it is. */
  readonly freezerOf: (claim: Claim) => Resource | undefined
}

/** Compares resources with the cluster. Throws if it cannot be read. `known` adds faults. */
export async function makePlan(
  cluster: Cluster,
  all: readonly Resource[],
  options: Options,
  known: readonly Fault[] = [],
): Promise<Plan> {
  const declaration = await declare(cluster, all, options, known)
  const { declared, used, wanted } = declaration
  const { faults, warnings } = declared
  const ledger = await ledgerOf(cluster, declared, options)
  const stored = ledger?.claims ?? []
  const claims = stored.concat(impliedLogins(stored, wanted.items, options))
  const policy = policyOf(declaration, claims, options)
  const recorded = claims.filter(policy.covers)
  for (const key of await keptByNeighbours(cluster, recorded, options)) wanted.paused.add(key)

  const seen = await observe(cluster, wanted, recorded)
  // The operator does not ask who has created a topic.
  const unwritten = await findUnwritten(cluster, options.owns ? [] : recorded, seen.states)
  const observed = { ...seen, unwritten, claims }
  const difference = diff(used, wanted, observed, policy)
  const { changes } = difference

  const { refused, rivals } = refuseTrespasses(declaration, { ...observed, changes }, policy)
  const fail: Run['fail'] = (change, message, field) => {
    refused.add(keyOf(change))
    faults.push(faultOf(change, message, field))
  }
  const warn: Run['fail'] = (...warning) => void warnings.push(faultOf(...warning))
  const lockouts = lockedOut(wanted.items, seen.states)
  refuseLockouts(changes, lockouts, recorded, fail)
  const run = { ...cluster, ...options, fail, warn, declared: new Set(wanted.items.map(keyOf)) }
  for (const [type, ofType] of Map.groupBy(changes, ({ type }) => type))
    await driverOf(cluster, type).check?.(run, ofType)
  for (const item of wanted.items) {
    const warning = seen.states.get(keyOf(item))?.warning
    if (warning) warn({ ...item, item, edits: [] }, warning)
  }
  const isUsable = usableDespite(faults)
  for (const change of changes)
    if (change.resource !== undefined && !isUsable(change.resource)) refused.add(keyOf(change))
  // The operator goes on with the sound resources, and none may lack an item that it shares.
  if (options.owns && wanted.items.some((x) => refused.has(keyOf(x)) && isUsable(x.resource)))
    return makePlan(cluster, all, options, faults)

  const possible = changes.filter((change) => !refused.has(keyOf(change)))
  const states = [...seen.states.values()]
  const isOpen =
    possible.some(({ type }) => type === 'acl') && (await allowsEveryone(cluster.client))
  const stages = stagesOf(possible, states, await callerOf(cluster), isOpen)
  warnings.push(...lockouts, ...oldCertificates(possible, states, recorded))
  const copies = copiedGrants(seen.copies, wanted)
  warnings.push(...oldTokens(wanted.items, recorded), ...copies)
  const isReleased = releasesOf(declaration, options)
  return {
    ...difference,
    claims: difference.claims.filter((one) => !isReleased(one)),
    lockouts: lockouts.length,
    copies: copies.length,
    stages,
    changes: stages.flat(),
    faults,
    warnings,
    refused,
    ledger,
    recorded: [...recorded, ...claims.filter(isReleased)],
    rivals,
  }
}

const translate = (
  { client }: Cluster,
  resources: readonly Resource[],
  { sources }: Options,
): Promise<Wanted> => wantedBy(resources, sources, certificateUsers(client))

/** Returns the test of whether a resource is neither paused nor the place of a fault. */
function usableDespite(faults: readonly Fault[]): (resource: Resource) => boolean {
  const faulty = new Set(faults.map(({ origin }) => origin))
  return ({ origin, metadata }) => !faulty.has(origin) && !isPaused(metadata)
}

async function declare(
  cluster: Cluster,
  all: readonly Resource[],
  options: Options,
  known: readonly Fault[],
): Promise<Declaration> {
  const active = all.filter(({ metadata }) => !isPaused(metadata))
  const paused = all.filter(({ metadata }) => isPaused(metadata))
  const declared = await translate(cluster, active, options)
  declared.faults.push(...known)
  const { items: pausedItems } = await translate(cluster, paused, options)
  const isUsable = usableDespite(declared.faults)
  const wanted = {
    items: declared.items.filter(({ resource }) => isUsable(resource)),
    lists: new Map([...declared.lists].filter(([, resource]) => isUsable(resource))),
    // A deny stays even for a faulty resource, which may be the successor of a deleted one.
    paused: new Set([...pausedItems, ...declared.items.filter(isDeny)].map(keyOf)),
  }
  const unused = all.filter((one) => !isUsable(one))
  const frozen = Map.groupBy(unused, parentOf)
  const used = all.filter(isUsable)
  const sound = Map.groupBy(used, parentOf)
  // A User and a KafkaUser of one name are one parent, and neither may freeze the other's claims.
  const freezerOf = (claim: Claim): Resource | undefined =>
    parentIn(sound, claim)?.origin.owner === claim.owner ? undefined : parentIn(frozen, claim)
  return { declared, used, wanted, pausedItems, freezerOf }
}

/** Returns null for a client that manages no access and has no rights on the ledger. */
function ledgerOf({ client }: Cluster, wanted: Wanted, options: Options): Promise<Ledger | null> {
  const reading = options.isPreview ? readLedger(client) : awaitTurn(client, options.onWait)
  return reading.catch((error: unknown) => {
    if (!(error instanceof KafkaError) || error.code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED)
      throw error
    const lack = `without rights on the topic ${LEDGER_TOPIC}`
    if (options.prunes || wanted.items.some(({ type }) => ACCESS.has(type)))
      throw new KafkaError(error.code, `Cannot tell who owns what ${lack}`)
    const message = `${lack}, nothing is recorded for --prune, and other owners go unnoticed`
    wanted.warnings.push({ origin: NOWHERE, path: [], message })
    return null
  })
}

/** The run covers its owners' claims and those that it takes over, unless they are frozen. */
function policyOf(
  { wanted, freezerOf }: Declaration,
  claims: readonly Claim[],
  options: Options,
): Policy {
  const taken = takenClaims(wanted, claims, options)
  return {
    ...options,
    covers: (claim) => (options.covers(claim) || taken.has(claim)) && !freezerOf(claim),
    isSibling: (claim) => options.covers(claim) || options.isSibling?.(claim) === true,
  }
}

/** A neighbour keeps its data, and the access whose namespace is not recorded. Returns keys. */
async function keptByNeighbours(
  cluster: Cluster,
  recorded: readonly Claim[],
  options: Options,
): Promise<string[]> {
  const unplaced = new Set(
    recorded.filter((one) => !ACCESS.has(one.type) || !one.namespace).map(keyOf),
  )
  const { items } = await translate(cluster, options.neighbours ?? [], options)
  return items.map(keyOf).filter((key) => unplaced.has(key))
}

/** Reports each resource that reaches for another owner's item or for a super user. */
function refuseTrespasses(
  { declared, wanted }: Declaration,
  facts: Observed & Pick<Difference, 'changes'>,
  policy: Policy,
): { readonly refused: Set<string>; readonly rivals: string[] } {
  const trespasses = [secondOwners, superUserNames].flatMap((find) =>
    find(wanted.items, facts, policy),
  )
  const told = new Set<string>()
  for (const { item, message, isTolerated } of trespasses) {
    const key = JSON.stringify([parentOf(item.resource), message, isTolerated])
    const list = isTolerated ? declared.warnings : declared.faults
    if (!told.has(key)) list.push(faultOf({ ...item, item, edits: [] }, message))
    told.add(key)
  }
  const trespassers = new Set(
    trespasses.flatMap((one) => (one.isTolerated ? [] : one.item.resource)),
  )
  return {
    refused: new Set(wanted.items.filter((one) => trespassers.has(one.resource)).map(keyOf)),
    rivals: [...new Set(trespasses.flatMap(({ owner }) => owner ?? []))],
  }
}

/** Warns of the rights that a link adds to a complete list. A narrowed rule of it adds none. */
function copiedGrants(copies: readonly State[], { items, lists }: Declaration['wanted']): Fault[] {
  const ruleOf = (acl: Acl): string =>
    aclKey({ ...acl, resourceName: '', patternType: PatternType.LITERAL })
  const declared = items.flatMap(({ type, name }) => (type === 'acl' ? aclOf(name) : []))
  const wide = Map.groupBy(
    declared.filter((acl) => prefixOf(acl) !== null),
    ruleOf,
  )
  return copies.filter(isGrant).flatMap((state) => {
    const copy = aclOf(state.name)
    if (wide.get(ruleOf(copy))?.some((acl) => covers(acl, copy.resourceName))) return []
    const resource = lists.get(listsOf(state)[0])
    const message = 'it stays, because a link copies it; revoke it in the source'
    return resource ? faultOf({ ...state, resource, edits: [] }, message) : []
  })
}

/** The files' own password goes only if its successor works. */
function refuseLockouts(
  changes: readonly Change[],
  lockouts: readonly Fault[],
  recorded: readonly Claim[],
  fail: Run['fail'],
): void {
  for (const change of changes.filter(({ keepsAccess }) => keepsAccess)) {
    const lockout = lockouts.find(({ origin }) => origin === change.resource?.origin)
    if (lockout && recorded.some((one) => keyOf(one) === keyOf(change)))
      fail(change, lockout.message)
  }
}

/** Returns the test of whether the run drops a claim, because its resource is now unmanaged. */
function releasesOf(
  { wanted, pausedItems, freezerOf }: Declaration,
  options: Options,
): (claim: Claim) => boolean {
  const unmanaged = new Set(
    pausedItems.filter((one) => isUnmanaged(one.resource.metadata)).map(keyOf),
  )
  for (const item of wanted.items) unmanaged.delete(keyOf(item))
  return (claim) =>
    options.covers(claim) &&
    (unmanaged.has(keyOf(claim)) || isUnmanaged(freezerOf(claim)?.metadata ?? {}))
}
