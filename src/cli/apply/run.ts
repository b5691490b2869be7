// Runs `apply` in a terminal: it shows the plan, asks before a deletion, and chooses the exit code.
import { OperatingError, UsageError } from '../../base/errors.ts'
import { DRIVERS } from '../../manage/apply/drivers/all.ts'
import { StalePlanError } from '../../manage/apply/lock.ts'
import { makePlan, type Options, type Plan } from '../../manage/apply/plan.ts'
import { isPaused, type Fault } from '../../manage/apply/resource.ts'
import { carryOut } from '../../manage/apply/write.ts'
import type { ListingFlags } from '../commands/common.ts'
import { CheckFailedError, confirm, type Io } from '../io.ts'
import { withCluster } from './cluster.ts'
import { readFiles, type FileSet } from './files.ts'
import { printLines } from '../output.ts'
import {
  counted,
  handoverAdvice,
  notesOf,
  planJson,
  planLines,
  printFaults,
  refuse,
} from './report.ts'
import { fileSources } from './secrets.ts'
import { neighboursOf, select } from './selection.ts'
import { OWNER_FILE, Owners, type SetFlags } from './sets.ts'

/** The flags of `apply`. */
export interface ApplyFlags extends ListingFlags, SetFlags {
  readonly dryRun?: true
  readonly check?: true
  readonly prune?: true
  readonly yes?: true
  readonly acceptLoss?: true
  readonly acceptLock?: true
  readonly secrets: string
}

/** Returns all that must still hold after the wait for an answer. */
const basisOf = (plan: Plan): string =>
  JSON.stringify([
    planJson(plan),
    plan.faults.length,
    plan.claims,
    plan.changes.map(({ state }) => state?.id),
  ])

/** Returns the reason why a plan needs consent, or null. */
function doubtOf({ changes }: Plan, { resources, blanks }: FileSet): string | null {
  const deletions = changes.filter(({ item }) => item === undefined)
  const doomed = deletions.filter(({ type, isDoubtful }) => DRIVERS[type].holdsData ?? isDoubtful)
  if (doomed.some(({ resource }) => resource))
    return 'A deleted deny may be that of files that have not run yet'
  if (doomed.length > 0) return `${counted(doomed.length, 'deletion')} cannot be undone`
  // Nothing to read is more often a failed checkout or decryption than a wish.
  const [blank] = resources.length === 0 ? ['the set'] : blanks
  if (blank === undefined || deletions.every(({ resource }) => resource)) return null
  return `${counted(deletions.length, 'deletion')} may follow only because ${blank} has no resource`
}

/** Throws if the flags need an owner that the files do not give. */
function checkOwnership(flags: ApplyFlags, files: FileSet, owners: Owners): void {
  if (flags.prune && owners.hasPipe)
    throw new UsageError('A pipe has no name, so --prune needs --owner')
  if (flags.prune && owners.hasLooseFiles)
    throw new UsageError('A file may be a part of its set, so --prune needs the folder or a pipe')
  if (flags.formerOwner && owners.name === undefined)
    throw new UsageError(`--former-owner needs one new name, in ${OWNER_FILE} or as --owner`)
  if (flags.formerOwner && files.resources.some(({ metadata }) => isPaused(metadata)))
    throw new UsageError('A paused resource would keep its former owner; end the pause first')
}

/** Makes the cluster match the files. */
export async function applyFiles(
  io: Io,
  paths: readonly string[],
  flags: ApplyFlags,
): Promise<void> {
  io.failOnClosedPipe?.()
  const owners = new Owners(flags)
  const files = await readFiles(paths, io, owners)
  checkOwnership(flags, files, owners)
  await refuse(io, files.faults)
  const resources = await select(io, files, flags, owners)
  if (resources.length === 0) await io.err.write('warning: the files declare no resource\n')
  const show = async (plan: Plan): Promise<void> => {
    await printFaults(io, plan.warnings, 'warning: ')
    await refuse(io, plan.faults, handoverAdvice(plan))
    await printLines(io.err, notesOf(plan, files, resources, owners))
    await printLines(io.out, flags.json ? [planJson(plan)] : planLines(plan, io.out.isTerminal))
  }
  await withCluster(flags, io, async (cluster) => {
    const isPreview = flags.check ?? flags.dryRun ?? false
    const { clusterId } = await cluster.client.metadata([])
    const options: Options = {
      covers: owners.covers,
      // The check of a pipe, such as that of an export, is a comparison and names no owner.
      isSibling: () => flags.check === true && owners.hasPipe,
      neighbours: neighboursOf(files, flags),
      takes: owners.takes,
      heir: owners.name,
      prunes: flags.prune === true,
      acceptsLoss: flags.acceptLoss === true,
      acceptsLock: flags.acceptLock === true,
      isPreview,
      sources: fileSources(files, flags, clusterId ?? '', io),
      onWait: () => io.err.write('note: another run is changing the cluster; waiting for it\n'),
      onWarnings: (warnings) => printFaults(io, warnings, 'warning: '),
    }
    const plan = async (): Promise<Plan> => {
      const made = await makePlan(cluster, resources, options)
      owners.checkPlace(files.resources, made.ledger?.claims ?? [])
      return made
    }
    const attempt = async (first: Plan): Promise<[Plan, Fault[]]> => {
      const doubt = flags.yes ? null : doubtOf(first, files)
      if (doubt === null && first.faults.length === 0) {
        return carryOut(cluster, first, { ...options, onStart: () => show(first) }).then(
          (faults) => [first, faults],
          async (error: unknown) => {
            if (error instanceof StalePlanError) return attempt(await plan())
            throw error
          },
        )
      }
      await show(first)
      await confirm(io, doubt ?? '')
      const second = await plan()
      if (basisOf(second) !== basisOf(first)) throw new StalePlanError()
      return [second, await carryOut(cluster, second, options)]
    }
    if (isPreview) {
      const shown = await plan()
      await show(shown)
      const { changes, excess, copies, lockouts } = shown
      if (!flags.check || changes.length + excess.length + copies + lockouts === 0) return
      throw new CheckFailedError('The cluster differs from the files')
    }
    const [{ changes }, faults] = await attempt(await plan())
    const failures = await printFaults(io, faults)
    if (failures > 0)
      throw new OperatingError('refused', `${counted(failures, 'change')} failed; the others stand`)
    if (changes.length > 0 && !flags.json)
      await printLines(io.out, [`Applied ${counted(changes.length, 'change')}.`])
  })
}
