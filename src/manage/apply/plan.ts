// Makes a plan for the command line and the operator. It reads the cluster, compares, and lets the
// brokers validate. A resource with a fault gets no changes and keeps its claims.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { LEDGER_TOPIC } from '../../cluster/topic-name.ts'
import { ACCESS, diff, type Difference, type Policy } from './diff.ts'
import { driverOf, faultOf } from './drivers/all.ts'
import { lockedOut, oldCertificates } from './drivers/logins.ts'
import { allowsEveryone, certificateUsers } from './drivers/users.ts'
import { wantedBy, type Wanted } from './items.ts'
import { readLedger, type Ledger } from './ledger.ts'
import { awaitTurn } from './lock.ts'
import { callerOf, keyOf, type Change, type Claim, type Cluster, type Run } from './model.ts'
import { findUnwritten, observe } from './observe.ts'
import { stagesOf } from './order.ts'
import { impliedLogins, parentOf, secondOwners, superUserNames, takenClaims } from './owners.ts'
import { isPaused, isUnmanaged, NOWHERE, type Resource } from './resource.ts'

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
  const stored = ledger?.claims ?? []
  const claims = stored.concat(impliedLogins(stored, wanted.items, options))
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
  const lockouts = lockedOut(wanted.items, seen.states)
  // The files' own password goes only if its successor works.
  for (const change of difference.changes.filter(({ keepsAccess }) => keepsAccess)) {
    const lockout = lockouts.find(({ origin }) => origin === change.resource?.origin)
    if (lockout && recorded.some((one) => keyOf(one) === keyOf(change)))
      fail(change, lockout.message)
  }
  for (const [type, changes] of Map.groupBy(difference.changes, ({ type }) => type))
    await driverOf(cluster, type).check?.({ ...cluster, ...options, fail }, changes)
  for (const { origin } of faults) faulty.add(origin)
  for (const change of difference.changes)
    if (change.resource !== undefined && !isUsed(change.resource)) refused.add(keyOf(change))
  const possible = difference.changes.filter((change) => !refused.has(keyOf(change)))
  const states = [...seen.states.values()]
  const isOpen =
    possible.some(({ type }) => type === 'acl') && (await allowsEveryone(cluster.client))
  const stages = stagesOf(possible, states, await callerOf(cluster), isOpen)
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
