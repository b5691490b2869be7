// Makes a plan and carries it out. The command line and the operator both use it.
//
// Planning changes nothing: it reads the cluster, compares, and lets the brokers validate. A
// resource with a fault gets no changes and keeps its claims. A run may stop at any point, because
// a claim is recorded just before its item is created and dropped after its item is deleted.
import { scrypt } from 'node:crypto'
import { promisify } from 'node:util'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { LEDGER_TOPIC } from '../../cluster/topic-name.ts'
import {
  ACCESS,
  diff,
  isGrant,
  isSecret,
  type Difference,
  type Observed,
  type Policy,
} from './diff.ts'
import { batches } from './drivers/batches.ts'
import { links } from './drivers/links.ts'
import { lockedOut, logins, NO_CERTIFICATES, oldCertificates } from './drivers/logins.ts'
import { acls, isDeny, lists, members, quotas } from './drivers/rights.ts'
import { schemas } from './drivers/schemas.ts'
import { groups } from './drivers/settings.ts'
import { isUnwritten, topics } from './drivers/topics.ts'
import { certificateUsers, superUsers, users } from './drivers/users.ts'
import { wantedBy, type Wanted } from './items.ts'
import { entriesBetween, readLedger, type Append, type Ledger } from './ledger.ts'
import { awaitTurn, withLock } from './lock.ts'
import { keyOf, TYPES, UNFINISHED } from './model.ts'
import type { Change, Claim, Cluster, Driver, Item, Named, Run, State, Type } from './model.ts'
import { stagesOf } from './order.ts'
import { parentOf, secondOwners, superUserNames, takenClaims } from './owners.ts'
import { isPaused, isUnmanaged, type Fault, type Origin, type Resource } from './resource.ts'

/** The driver of each type. */
export const DRIVERS: Readonly<Record<Type, Driver>> = {
  login: logins,
  list: lists,
  topic: topics,
  schema: schemas,
  group: groups,
  quota: quotas,
  acl: acls,
  member: members,
  user: users,
  link: links,
}

const driverOf = (cluster: Cluster, type: Type): Driver => cluster.driverOf?.(type) ?? DRIVERS[type]

/** Enough to notice a new secret. */
const FINGERPRINT_BYTES = 4
const NOWHERE: Origin = { owner: '', locate: () => '' }

/** The choices of one run. */
export interface Options extends Policy, Pick<Run, 'sources' | 'acceptsLoss' | 'isPreview'> {
  /** The set's resources in other namespaces, which may be in this cluster too. */
  readonly neighbours?: readonly Resource[]
  /** Runs if the plan must wait for another run. */
  readonly onWait?: () => Promise<void>
  /** Runs once the plan is sure to be carried out. */
  readonly onStart?: () => Promise<void>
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
  /** The other owners of items that the resources declare. */
  readonly rivals: readonly string[]
  /** The keys of the items whose changes were refused. */
  readonly refused: ReadonlySet<string>
}

/** Names an item for people, as in `topic orders`. */
export const labelOf = ({ type, name }: Named): string =>
  `${type} ${DRIVERS[type].label?.(name) ?? name}`

const faultOf = (change: Change, message: string, field?: string): Fault => ({
  origin: change.resource?.origin ?? NOWHERE,
  path: change.item?.pathOf(field) ?? [],
  message: `${labelOf(change)}: ${message}`,
})

async function observe(
  cluster: Cluster,
  { items, lists: complete }: Pick<Wanted, 'items' | 'lists'>,
  recorded: readonly Claim[],
): Promise<Pick<Observed, 'states' | 'fingerprints' | 'superUsers'>> {
  const states = new Map<string, State>()
  const types = new Set<string>([...items, ...recorded].map(({ type }) => type))
  for (const key of complete.keys()) types.add(key.slice(0, key.indexOf(' ')))
  const hasUsers = types.has('login') || types.has('user')
  if (hasUsers || types.has('member')) types.add('acl').add('member')
  for (const type of TYPES.filter((one) => types.has(one))) {
    const names = new Map<string, Item | null>()
    for (const claim of recorded) if (claim.type === type) names.set(claim.name, null)
    for (const item of items) if (item.type === type) names.set(item.name, item)
    for (const state of await driverOf(cluster, type).read(cluster, names))
      states.set(keyOf(state), state)
  }
  const fingerprints = new Map<string, string>()
  const { clusterId } = await cluster.client.metadata([])
  const login = await cluster.target.security.login?.()
  for (const item of items) {
    const key = keyOf(item)
    if (item.secret === undefined || states.get(key)?.hasSecret !== undefined) continue
    if (item.type === 'user' && login?.mechanism.startsWith('SCRAM')) continue
    const hash = await promisify(scrypt)(item.secret, `${clusterId} ${key}`, FINGERPRINT_BYTES)
    fingerprints.set(key, (hash as Buffer).toString('hex'))
  }
  return {
    states,
    fingerprints,
    superUsers: hasUsers ? await superUsers(cluster.client) : new Set(),
  }
}

const lacksId = ({ type, id }: Claim): boolean => type === 'topic' && id === undefined

/** A topic that cannot be read counts as written, so it is kept. */
async function findUnwritten(
  { client }: Cluster,
  claims: readonly Claim[],
  states: Observed['states'],
): Promise<Set<string>> {
  const keys = new Set<string>()
  const probe = async (state: State): Promise<void> => {
    if (await isUnwritten(client, state).catch(() => false)) keys.add(keyOf(state))
  }
  const doubtful = claims.filter(lacksId).flatMap((claim) => states.get(keyOf(claim)) ?? [])
  for (const batch of batches(doubtful)) await Promise.all(batch.map(probe))
  client.stopped.throwIfAborted()
  return keys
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

/** Compares resources with the cluster. Throws if the cluster cannot be read. */
export async function makePlan(
  cluster: Cluster,
  all: readonly Resource[],
  options: Options,
): Promise<Plan> {
  const translate = (resources: readonly Resource[]): Promise<Wanted> =>
    wantedBy(resources, options.sources, certificateUsers(cluster.client))
  const declared = await translate(all.filter(({ metadata }) => !isPaused(metadata)))
  const paused = await translate(all.filter(({ metadata }) => isPaused(metadata)))
  const { faults, warnings } = declared
  const faulty = new Set(faults.map(({ origin }) => origin))
  const isUsed = (one: Resource): boolean => !faulty.has(one.origin) && !isPaused(one.metadata)
  const wanted = {
    items: declared.items.filter(({ resource }) => isUsed(resource)),
    lists: new Map([...declared.lists].filter(([, resource]) => isUsed(resource))),
    paused: new Set(paused.items.map(keyOf)),
  }
  const frozen = Map.groupBy(
    all.filter((one) => !isUsed(one)),
    parentOf,
  )
  const freezerOf = ({ parent, namespace }: Claim): Resource | undefined =>
    frozen
      .get(parent)
      ?.find(({ metadata }) => (namespace ?? metadata.namespace) === metadata.namespace)
  const ledger = await ledgerOf(cluster, declared, options)
  const claims = ledger?.claims ?? []
  const taken = takenClaims(wanted, claims, options)
  const policy: Policy = {
    ...options,
    covers: (claim) => (options.covers(claim) || taken.has(claim)) && !freezerOf(claim),
    isSibling: (claim) => options.covers(claim) || options.isSibling?.(claim) === true,
  }
  const recorded = claims.filter(policy.covers)
  // A neighbour keeps its data, and the access whose namespace is not recorded.
  const unplaced = new Set(
    recorded.filter((one) => !ACCESS.has(one.type) || !one.namespace).map(keyOf),
  )
  for (const item of (await translate(options.neighbours ?? [])).items)
    if (unplaced.has(keyOf(item))) wanted.paused.add(keyOf(item))
  const seen = await observe(cluster, wanted, recorded)
  // The operator does not ask who has created a topic.
  const unwritten = await findUnwritten(cluster, options.owns ? [] : recorded, seen.states)
  const difference = diff(all.filter(isUsed), wanted, { ...seen, unwritten, claims }, policy)

  const facts = { ...seen, claims, changes: difference.changes }
  const trespasses = [secondOwners, superUserNames].flatMap((find) =>
    find(wanted.items, facts, policy),
  )
  const told = new Set<string>()
  for (const { item, message, isTolerated } of trespasses) {
    const key = JSON.stringify([parentOf(item.resource), message, isTolerated])
    const list = isTolerated ? warnings : faults
    if (!told.has(key)) list.push(faultOf({ ...item, item, edits: [] }, message))
    told.add(key)
  }
  const trespassers = new Set(
    trespasses.flatMap((one) => (one.isTolerated ? [] : one.item.resource)),
  )
  const refused = new Set(wanted.items.filter((one) => trespassers.has(one.resource)).map(keyOf))
  const fail: Run['fail'] = (change, message, field) => {
    refused.add(keyOf(change))
    faults.push(faultOf(change, message, field))
  }
  for (const [type, changes] of Map.groupBy(difference.changes, ({ type }) => type))
    await driverOf(cluster, type).check?.({ ...cluster, ...options, fail }, changes)
  for (const { origin } of faults) faulty.add(origin)
  for (const change of difference.changes)
    if (change.resource !== undefined && !isUsed(change.resource)) refused.add(keyOf(change))
  const possible = difference.changes.filter((change) => !refused.has(keyOf(change)))
  const states = [...seen.states.values()]
  const login = await cluster.target.security.login?.()
  const stages = stagesOf(possible, states, login && 'user' in login ? login.user : '')
  const lockouts = lockedOut(wanted.items, seen.states)
  warnings.push(...lockouts, ...oldCertificates(possible, states, recorded))
  const unmanaged = new Set(
    paused.items.filter((one) => isUnmanaged(one.resource.metadata)).map(keyOf),
  )
  for (const item of wanted.items) unmanaged.delete(keyOf(item))
  const isReleased = (one: Claim): boolean =>
    options.covers(one) &&
    (unmanaged.has(keyOf(one)) || isUnmanaged(freezerOf(one)?.metadata ?? {}))
  return {
    ...difference,
    claims: difference.claims.filter((one) => !isReleased(one)),
    lockouts: lockouts.length,
    stages,
    changes: stages.flat(),
    faults,
    warnings,
    refused,
    ledger,
    recorded: [...recorded, ...claims.filter(isReleased)],
    rivals: [...new Set(trespasses.flatMap(({ owner }) => owner ?? []))],
  }
}

const writesSecret = ({ type, edits }: Change): boolean => type === 'user' || edits.some(isSecret)

/** Returns the claims of a plan, but the recorded ones for the items that are `undone`. */
const claimsOf = ({ claims, recorded }: Plan, undone: ReadonlySet<string>): Claim[] => [
  ...claims.filter((one) => !undone.has(keyOf(one))),
  ...recorded.filter((one) => undone.has(keyOf(one))),
]

/** Makes a plan's changes, and returns the faults of the refused ones. Throws StalePlanError. */
export function carryOut(cluster: Cluster, plan: Plan, options: Options): Promise<Fault[]> {
  const { ledger, changes, recorded } = plan
  const entries = entriesBetween(recorded, claimsOf(plan, plan.refused))
  if (ledger === null || changes.length + entries.length + ledger.runs.length === 0)
    return writeStages(cluster, plan, options, null)
  return withLock(cluster.client, ledger, (append, demand) => {
    const demandLead = (): void => {
      cluster.demandLead?.()
      demand()
    }
    return writeStages({ ...cluster, demandLead }, plan, options, append)
  })
}

async function writeStages(
  cluster: Cluster,
  plan: Plan,
  options: Options,
  append: Append | null,
): Promise<Fault[]> {
  await options.onStart?.()
  // These items keep their recorded claims.
  const undone = new Set([...plan.refused, ...plan.changes.map(keyOf)])
  const ids = new Map<string, string | undefined>()
  let written = plan.recorded
  /** Records the changes that are made, and the intent of those that come next. */
  const record = async (next: readonly Change[]): Promise<void> => {
    if (append === null) return
    const secrets = new Set(next.filter(writesSecret).map(keyOf))
    // A login's old method stays recorded until its certificates have ended.
    for (const change of next)
      if (change.item && !change.edits.includes(NO_CERTIFICATES)) undone.delete(keyOf(change))
    const isRenewed = (one: Claim): boolean => ids.has(keyOf(one)) && !undone.has(keyOf(one))
    const claims = claimsOf(plan, undone)
      .map((one) => (isRenewed(one) ? { ...one, id: ids.get(keyOf(one)) } : one))
      .map((one) => (secrets.has(keyOf(one)) ? { ...one, fingerprint: UNFINISHED } : one))
    cluster.demandLead?.()
    await append(entriesBetween(written, claims))
    written = claims
  }

  const faults: Fault[] = []
  const failed = new Set<Resource | string | undefined>()
  // A password waits only for its user's limits, because its Secret may have changed already.
  const unlimited: typeof failed = new Set()
  const parents = new Map(plan.recorded.map((claim) => [keyOf(claim), claim.parent]))
  // Files fail as a whole. The operator's deleted resources fail one by one.
  const groupOf = (change: Change): Resource | string | undefined =>
    change.resource ?? (options.owns && parents.get(keyOf(change)))
  const fail: Run['fail'] = (change, message, field) => {
    undone.add(keyOf(change))
    failed.add(groupOf(change))
    if (change.type !== 'login' && !(change.item && isGrant(change))) unlimited.add(groupOf(change))
    faults.push(faultOf(change, message, field))
  }
  // No failure holds up a revocation.
  const isSkipped = (change: Change): boolean =>
    (change.resource !== undefined || isDeny(change)) &&
    (change.type === 'user' ? unlimited : failed).has(groupOf(change)) &&
    !(change.item ? isDeny(change) : isGrant(change))
  for (const stage of plan.stages) {
    for (const change of stage.filter(isSkipped)) fail(change, 'skipped after an error')
    const due = stage.filter((change) => !isSkipped(change))
    if (due[0] === undefined) continue
    const driver = driverOf(cluster, due[0].type)
    const renewed = due.filter((change) => driver.renewsId?.(change))
    for (const change of renewed) ids.set(keyOf(change), undefined)
    await record(due)
    for (const change of due) undone.delete(keyOf(change))
    await driver.write({ ...cluster, ...options, fail }, due)
    const made = renewed.filter((change) => !undone.has(keyOf(change)))
    if (made.length === 0 || append === null) continue
    for (const state of await driver.read(cluster, new Map(made.map(({ name }) => [name, null]))))
      if (ids.has(keyOf(state))) ids.set(keyOf(state), state.id)
  }
  await record([])
  return faults
}
