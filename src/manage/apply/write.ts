// Carries a plan out. A run may stop at any point, because a claim is recorded just before its item
// is created, and dropped after its item is deleted.
import { isGrant, isSecret } from './diff.ts'
import { DRIVERS, driverOf, faultOf } from './drivers/all.ts'
import { isDeny } from './drivers/rights.ts'
import { entriesBetween, type Append } from './ledger.ts'
import { withLock } from './lock.ts'
import { keyOf, UNFINISHED, type Change, type Claim, type Cluster, type Run } from './model.ts'
import type { Options, Plan } from './plan.ts'
import type { Fault, Resource } from './resource.ts'

const writesSecret = ({ type, edits }: Change): boolean => type === 'user' || edits.some(isSecret)

/** Data and denies stay after a failed creation, which may have been their replacement. */
const needsSuccessor = (change: Change): boolean =>
  change.item === undefined && (DRIVERS[change.type].holdsData ?? isDeny(change))

/** Returns the claims of a plan, but the recorded ones for the items that are `undone`. */
const claimsOf = ({ claims, recorded }: Plan, undone: ReadonlySet<string>): Claim[] => [
  ...claims.filter((one) => !undone.has(keyOf(one))),
  ...recorded.filter((one) => undone.has(keyOf(one))),
]

/** Returns the recorded claims, without those that the ledger only implies. */
function storedOf({ recorded, ledger }: Plan): Claim[] {
  const stored = new Set(ledger?.claims)
  return recorded.filter((claim) => stored.has(claim))
}

/** Makes a plan's changes, and returns the faults of the refused ones. Throws StalePlanError. */
export function carryOut(cluster: Cluster, plan: Plan, options: Options): Promise<Fault[]> {
  const { ledger, changes } = plan
  const entries = entriesBetween(storedOf(plan), claimsOf(plan, plan.refused))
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
  let written = storedOf(plan)
  /** Records the changes that are made, and the intent of those that come next. */
  const record = async (next: readonly Change[]): Promise<void> => {
    if (append === null) return
    const secrets = new Set(next.filter(writesSecret).map(keyOf))
    // A login's old method stays recorded until its certificates have ended or returned.
    for (const change of next)
      if (change.item && change.type !== 'login') undone.delete(keyOf(change))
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
  let lacksSuccessor = false
  const fail: Run['fail'] = (change, message, field) => {
    undone.add(keyOf(change))
    failed.add(groupOf(change))
    lacksSuccessor ||= !options.owns && change.state === undefined
    if (change.type !== 'login' && !(change.item && isGrant(change))) unlimited.add(groupOf(change))
    faults.push(faultOf(change, message, field))
    if (change.twin) fail(change.twin, message, field)
  }
  const warnings: Fault[] = []
  const warn: Run['fail'] = (...warning) => void warnings.push(faultOf(...warning))
  // No failure holds up a revocation.
  const isSkipped = (change: Change): boolean =>
    (lacksSuccessor && needsSuccessor(change)) ||
    ((change.resource !== undefined || isDeny(change)) &&
      (change.type === 'user' ? unlimited : failed).has(groupOf(change)) &&
      !(change.item ? isDeny(change) : isGrant(change)))
  for (const stage of plan.stages) {
    for (const change of stage.filter(isSkipped)) fail(change, 'skipped after an error')
    const due = stage.filter((change) => !isSkipped(change))
    if (due[0] === undefined) continue
    const driver = driverOf(cluster, due[0].type)
    const renewed = due.filter((change) => driver.renewsId?.(change))
    for (const change of renewed) ids.set(keyOf(change), undefined)
    await record(due)
    for (const change of due) undone.delete(keyOf(change))
    await driver
      .write({ ...cluster, ...options, fail, warn }, due)
      .finally(() => options.onWarnings?.(warnings.splice(0)))
    const made = renewed.filter((change) => !undone.has(keyOf(change)))
    if (made.length === 0 || append === null) continue
    for (const state of await driver.read(cluster, new Map(made.map(({ name }) => [name, null]))))
      if (ids.has(keyOf(state))) ids.set(keyOf(state), state.id)
  }
  await record([])
  return faults
}
