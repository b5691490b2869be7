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
  diff,
  isSecret,
  parentOf,
  RULES,
  type Difference,
  type Observed,
  type Policy,
} from './diff.ts'
import { batches } from './drivers/batches.ts'
import { links } from './drivers/links.ts'
import { lockedOut, logins } from './drivers/logins.ts'
import { acls, members, quotas } from './drivers/rights.ts'
import { schemas } from './drivers/schemas.ts'
import { groups } from './drivers/settings.ts'
import { isUnwritten, topics } from './drivers/topics.ts'
import { certificateUsers, users } from './drivers/users.ts'
import { wantedBy, type Wanted } from './items.ts'
import { readClaims, replaceClaims } from './ledger.ts'
import { keyOf, TYPES, UNFINISHED } from './model.ts'
import type { Change, Claim, Cluster, Driver, Item, Named, Run, State, Type } from './model.ts'
import { isPaused, isUnmanaged, type Fault, type Origin, type Resource } from './resource.ts'

/** The driver of each type. */
export const DRIVERS: Readonly<Record<Type, Driver>> = {
  login: logins,
  topic: topics,
  schema: schemas,
  group: groups,
  quota: quotas,
  acl: acls,
  member: members,
  user: users,
  link: links,
}

/** Enough to notice a new secret. */
const FINGERPRINT_BYTES = 4
const NOWHERE: Origin = { owner: '', locate: () => '' }

/** The choices of one run. */
export interface Options extends Policy, Pick<Run, 'sources' | 'acceptsLoss' | 'isPreview'> {}

/** The changes that are possible, and the reasons why others are not. */
export interface Plan extends Difference, Pick<Wanted, 'faults' | 'warnings'> {
  /** The present claims of the run's owners. Null if the run keeps no ledger. */
  readonly recorded: readonly Claim[] | null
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
  { items, lists }: Pick<Wanted, 'items' | 'lists'>,
  recorded: readonly Claim[],
): Promise<Pick<Observed, 'states' | 'fingerprints'>> {
  const states = new Map<string, State>()
  for (const type of TYPES) {
    const names = new Map<string, Item | null>()
    for (const claim of recorded) if (claim.type === type) names.set(claim.name, null)
    for (const item of items) if (item.type === type) names.set(item.name, item)
    if (names.size === 0 && ![...lists.keys()].some((key) => key.startsWith(type))) continue
    for (const state of await DRIVERS[type].read(cluster, names)) states.set(keyOf(state), state)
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
  return { states, fingerprints }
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
    passwordless: new Map([...declared.passwordless].filter(([, resource]) => isUsed(resource))),
    paused: new Set(paused.items.map(keyOf)),
  }
  const frozen = new Set(all.filter((one) => !isUsed(one)).map(parentOf))
  const covers = (claim: Claim): boolean => options.covers(claim) && !frozen.has(claim.parent)

  const ledger = await readClaims(cluster.client).catch((error: unknown) => {
    const code = error instanceof KafkaError && error.code
    if (options.prunes || code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) throw error
    const message =
      `without rights on the topic ${LEDGER_TOPIC}, nothing is recorded for --prune, ` +
      'and a rule that leaves the files may stay'
    warnings.push({ origin: NOWHERE, path: [], message })
    return null
  })
  const claims = ledger ?? []
  const recorded = claims.filter(covers)
  const { states, fingerprints } = await observe(cluster, wanted, recorded)
  warnings.push(...lockedOut(wanted.items, states))
  // The operator does not ask who has created a topic.
  const unwritten = await findUnwritten(cluster, options.owns ? [] : recorded, states)
  const observed = { states, fingerprints, unwritten, claims }
  const difference = diff(all.filter(isUsed), wanted, observed, { ...options, covers })

  const refused = new Set<string>()
  const fail: Run['fail'] = (change, message, field) => {
    refused.add(keyOf(change))
    faults.push(faultOf(change, message, field))
  }
  for (const [type, changes] of Map.groupBy(difference.changes, ({ type }) => type))
    await DRIVERS[type].check?.({ ...cluster, ...options, fail }, changes)
  for (const { origin } of faults) faulty.add(origin)
  for (const change of difference.changes)
    if (change.resource !== undefined && !isUsed(change.resource)) refused.add(keyOf(change))
  const changes = difference.changes
    .filter((change) => !refused.has(keyOf(change)))
    .sort((a, b) => stageOf(a) - stageOf(b))
  const unmanaged = new Set(all.filter(({ metadata }) => isUnmanaged(metadata)).map(parentOf))
  const released = claims.filter((one) => unmanaged.has(one.parent) && options.covers(one))
  const next = [...difference.claims, ...released.map((one) => ({ ...one, isOwn: false }))]
  // Files that match an unmanaged cluster leave no trace in it, unless they may revoke access.
  const needsLedger =
    options.owns !== undefined ||
    next.some(({ type }) => RULES.has(type) || /user|login/.test(type))
  const isTraceless = claims.length + changes.length === 0 && !needsLedger
  const kept = ledger === null || isTraceless ? null : [...recorded, ...released]
  return { ...difference, claims: next, changes, faults, warnings, refused, recorded: kept }
}

/** Deletions come last and in reverse, so a replaced rule leaves no gap. */
const stageOf = ({ type, item }: Change): number =>
  item === undefined ? 2 * TYPES.length - TYPES.indexOf(type) : TYPES.indexOf(type)

const writesSecret = ({ type, edits }: Change): boolean => type === 'user' || edits.some(isSecret)

/** Makes the changes of a plan. Returns the faults of those that the cluster refused. */
export async function carryOut(cluster: Cluster, plan: Plan, options: Options): Promise<Fault[]> {
  const { client } = cluster
  const { recorded, changes } = plan
  // These items keep their recorded claims.
  const undone = new Set([...plan.refused, ...changes.map(keyOf)])
  const ids = new Map<string, string | undefined>()
  let written = recorded ?? []
  /** Records the changes that are made, and the intent of those that come next. */
  const record = async (next: readonly Change[]): Promise<void> => {
    if (recorded === null) return
    const secrets = new Set(next.filter(writesSecret).map(keyOf))
    for (const change of next) if (change.item) undone.delete(keyOf(change))
    const claims = [
      ...plan.claims
        .filter((one) => !undone.has(keyOf(one)))
        .map((one) => (ids.has(keyOf(one)) ? { ...one, id: ids.get(keyOf(one)) } : one)),
      ...recorded.filter((one) => undone.has(keyOf(one))),
    ].map((one) => (secrets.has(keyOf(one)) ? { ...one, fingerprint: UNFINISHED } : one))
    cluster.demandLead?.()
    await replaceClaims(client, written, claims)
    written = claims
  }

  const faults: Fault[] = []
  const failed = new Set<Resource | undefined>()
  const fail: Run['fail'] = (change, message, field) => {
    undone.add(keyOf(change))
    failed.add(change.resource)
    faults.push(faultOf(change, message, field))
  }
  const isSkipped = ({ resource }: Change): boolean =>
    resource !== undefined && failed.has(resource)
  for (const stage of Map.groupBy(changes, stageOf).values()) {
    for (const change of stage.filter(isSkipped)) fail(change, 'skipped after an error')
    const due = stage.filter((change) => !isSkipped(change))
    if (due[0] === undefined) continue
    const driver = DRIVERS[due[0].type]
    const renewed = due.filter((change) => driver.renewsId?.(change))
    for (const change of renewed) ids.set(keyOf(change), undefined)
    await record(due)
    for (const change of due) undone.delete(keyOf(change))
    await driver.write({ ...cluster, ...options, fail }, due)
    const made = renewed.filter((change) => !undone.has(keyOf(change)))
    if (made.length === 0 || recorded === null) continue
    for (const state of await driver.read(cluster, new Map(made.map(({ name }) => [name, null]))))
      if (ids.has(keyOf(state))) ids.set(keyOf(state), state.id)
  }
  await record([])
  return faults
}
