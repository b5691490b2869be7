// Runs `apply` and `export` in a terminal: it prints the plan, asks before a deletion, and chooses
// the exit code.
import pc from 'picocolors'
import { stringify } from 'yaml'
import { OperatingError, UsageError } from '../../base/errors.ts'
import { REGISTRY_SETTING } from '../../cluster/topic-name.ts'
import { withRegistry } from '../http.ts'
import { revokedSubjects } from '../../manage/client/admin/access.ts'
import { withClient, type ListingFlags } from '../commands/common.ts'
import { CheckFailedError, confirm, type Io } from '../io.ts'
import { resolveTarget } from '../profile.ts'
import { commandLine } from '../../manage/shell.ts'
import { oneOf } from '../values.ts'
import { isGrant } from '../../manage/apply/diff.ts'
import { DRIVERS, labelOf } from '../../manage/apply/drivers/all.ts'
import { readCopies } from '../../manage/apply/drivers/links.ts'
import { isDeny } from '../../manage/apply/drivers/rights.ts'
import { caveatsOf, documentsOf, withoutMirrors } from '../../manage/apply/export.ts'
import { readFiles, type FileSet } from './files.ts'
import { fileSources, selects } from './secrets.ts'
import { OWNER_FILE, Owners, type SetFlags } from './sets.ts'
import { readLedger } from '../../manage/apply/ledger.ts'
import { StalePlanError } from '../../manage/apply/lock.ts'
import {
  CREATED,
  type Change,
  type Cluster,
  type Edit,
  type State,
} from '../../manage/apply/model.ts'
import { makePlan, type Options, type Plan } from '../../manage/apply/plan.ts'
import {
  clusterOf,
  faultText,
  isPaused,
  type Fault,
  type Resource,
} from '../../manage/apply/resource.ts'
import { carryOut } from '../../manage/apply/write.ts'

/** The flags of `apply`. */
export interface ApplyFlags extends ListingFlags, SetFlags {
  readonly dryRun?: true
  readonly check?: true
  readonly prune?: true
  readonly yes?: true
  readonly acceptLoss?: true
  readonly secrets: string
}

const UNNAMED_FILES = `note: these files have no name; give it in ${OWNER_FILE} or as --owner`
const UNNAMED_PIPE = 'note: any pipe without --owner can change these objects; name this one'

const ACTIONS = {
  create: { sign: '+', color: pc.green },
  change: { sign: '~', color: pc.yellow },
  delete: { sign: '-', color: pc.red },
}

function actionOf({ item, state }: Change): keyof typeof ACTIONS {
  if (item === undefined) return 'delete'
  return state === undefined ? 'create' : 'change'
}

const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`
const printLines = (sink: Io['out'], lines: readonly string[]): Promise<void> =>
  sink.write(lines.map((line) => `${line}\n`).join(''))

function editText(change: Change, { field, from, to }: Edit): string {
  const sides = change.state === undefined || to === '(hidden)' ? [to] : [from, to]
  const shown = sides.map((value) => value?.replaceAll(/\s+/g, ' ').trim() ?? '(default)')
  return `    ${field}: ${shown.join(' -> ')}`
}

function planLines({ changes, excess, lockouts }: Plan, hasColor: boolean): string[] {
  let verdict = lockouts > 0 ? 'gives less access than' : 'matches'
  if (excess.length > 0) verdict = 'gives more access than'
  if (changes.length === 0) return [`No changes. The cluster ${verdict} the files.`]
  const lines = changes.flatMap((change) => {
    const { sign, color } = ACTIONS[actionOf(change)]
    const head = `${sign} ${labelOf(change)}`
    return [hasColor ? color(head) : head, ...change.edits.map((edit) => editText(change, edit))]
  })
  const totals = Object.keys(ACTIONS).map(
    (action) => `${changes.filter((change) => actionOf(change) === action).length} to ${action}`,
  )
  return [...lines, '', `Plan: ${totals.join(', ')}.`]
}

function planJson({ changes }: Plan): string {
  const rows = changes.map((change) => {
    const { type, name, edits, resource } = change
    const [action, source] = [actionOf(change), resource?.origin.locate([])]
    return { action, type, name: DRIVERS[type].label?.(name) ?? name, source, edits }
  })
  return JSON.stringify(rows, null, 2)
}

/** Returns all that must still hold after the wait for an answer. */
const basisOf = (plan: Plan): string =>
  JSON.stringify([
    planJson(plan),
    plan.faults.length,
    plan.claims,
    plan.changes.map(({ state }) => state?.id),
  ])

/** Prints the faults, and returns how many differ. */
async function printFaults(io: Io, faults: readonly Fault[], prefix = ''): Promise<number> {
  const lines = [...new Set(faults.map((fault) => prefix + faultText(fault)))]
  await printLines(io.err, lines)
  return lines.length
}

async function refuse(
  io: Io,
  faults: readonly Fault[],
  advice: readonly string[] = [],
): Promise<void> {
  const count = await printFaults(io, faults)
  if (count === 0) return
  await printLines(io.err, advice)
  throw new UsageError(`Found ${counted(count, 'problem')}; nothing was changed`)
}

function handoverAdvice({ rivals }: Plan): string[] {
  const flags = commandLine(...rivals.flatMap((one) => ['--take-from', one]))
  if (rivals.length === 0) return []
  return [
    `note: to hand these objects over, repeat the command with ${flags}`,
    'note: if these files have moved, name them and use --former-owner instead',
  ]
}

/** Files for several clusters must not end up in one by accident. */
function select({ resources }: FileSet, flags: ApplyFlags, emptied: readonly string[]): Resource[] {
  const demandChoice = (flag: 'cluster' | 'namespace', values: (string | undefined)[]): void => {
    const names = [...new Set(values)].filter((name) => name !== undefined)
    const known = flag === 'namespace' ? names.concat(emptied) : names
    const isKnown = flags[flag]?.split(',').every((name) => known.includes(name))
    if (names.length > 0 && !(isKnown ?? names.length === 1))
      throw new UsageError(`The files name the ${flag}s ${names.join(', ')}; choose with --${flag}`)
  }
  const all = resources.map(({ metadata }) => metadata)
  demandChoice(
    'cluster',
    all.filter((one) => selects(flags, { ...one, labels: {} })).map(clusterOf),
  )
  const ofCluster = all.filter((one) => selects(flags, { ...one, namespace: undefined }))
  demandChoice(
    'namespace',
    ofCluster.map(({ namespace }) => namespace),
  )
  const chosen = resources.filter(({ metadata }) => selects(flags, metadata))
  if (chosen.length + emptied.length > 0 || resources.length === 0) return chosen
  throw new UsageError('No resource has this --cluster and --namespace')
}

async function withCluster(
  flags: ListingFlags,
  io: Io,
  work: (cluster: Cluster) => Promise<void>,
): Promise<void> {
  const target = await resolveTarget(flags)
  const http: Cluster['http'] = (requests) => withRegistry(flags, io, requests)
  await withClient(target, io, (client) => work({ client, target, http }))
}

/** Returns the chosen namespaces that have left the files, and still have objects. */
async function emptiedNamespaces(
  io: Io,
  { resources }: FileSet,
  flags: ApplyFlags,
  owners: Owners,
): Promise<string[]> {
  const present = new Set(resources.map(({ metadata }) => metadata.namespace))
  const absent = flags.namespace?.split(',').filter((name) => !present.has(name)) ?? []
  if (absent.length === 0 || ![...present].some(Boolean)) return []
  const { claims } = await withClient(await resolveTarget(flags), io, readLedger)
  return absent.filter((name) => claims.some((one) => one.namespace === name && owners.covers(one)))
}

/** Names the access that a handover leaves behind, because its owner may never run again. */
function leftBehind({ ledger, recorded }: Plan, owners: Owners): string[] {
  const taken = new Set(recorded)
  const lines = (ledger?.claims ?? [])
    .filter((one) => owners.takes(one) && !taken.has(one) && isGrant(one))
    .map(
      ({ parent, owner }) =>
        `warning: ${parent} stays with ${owner}; if that is gone, use --former-owner`,
    )
  return [...new Set(lines)]
}

/** Returns the reason why a plan needs consent, or null. */
function doubtOf({ changes }: Plan, { resources, blanks }: FileSet): string | null {
  const deletions = changes.filter(({ item }) => item === undefined)
  const doomed = deletions.filter(({ type, isAdopted }) => DRIVERS[type].holdsData ?? isAdopted)
  if (doomed.some((one) => one.resource && isDeny(one)))
    return 'A deleted deny may be that of files that have not run yet'
  if (doomed.length > 0) return `${counted(doomed.length, 'deletion')} cannot be undone`
  // Nothing to read is more often a failed checkout or decryption than a wish.
  const [blank] = resources.length === 0 ? ['the set'] : blanks
  if (blank === undefined || deletions.every(({ resource }) => resource)) return null
  return `${counted(deletions.length, 'deletion')} may follow only because ${blank} has no resource`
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
  if (flags.prune && owners.hasPipe)
    throw new UsageError('A pipe has no name, so --prune needs --owner')
  if (flags.prune && owners.hasLooseFiles)
    throw new UsageError('A file may be a part of its set, so --prune needs the folder or a pipe')
  if (flags.formerOwner && owners.name === undefined)
    throw new UsageError(`--former-owner needs one new name, in ${OWNER_FILE} or as --owner`)
  if (flags.formerOwner && files.resources.some(({ metadata }) => isPaused(metadata)))
    throw new UsageError('A paused resource would keep its former owner; end the pause first')
  await refuse(io, files.faults)
  const resources = select(files, flags, await emptiedNamespaces(io, files, flags, owners))
  if (resources.length === 0) await io.err.write('warning: the files declare no resource\n')
  const skipped = files.others.length + resources.filter((one) => isPaused(one.metadata)).length
  const show = async (plan: Plan): Promise<void> => {
    const needsName = owners.name === undefined && plan.changes.length > 0
    await printFaults(io, plan.warnings, 'warning: ')
    await refuse(io, plan.faults, handoverAdvice(plan))
    await printLines(io.err, [
      ...(skipped > 0 ? [`note: skipped ${counted(skipped, 'foreign or paused object')}`] : []),
      ...(needsName ? [owners.hasPipe ? UNNAMED_PIPE : UNNAMED_FILES] : []),
      ...leftBehind(plan, owners),
      ...(plan.changes.some(({ resource }) => !resource) ? files.blanks : []).map(
        (path) => `warning: ${path} has no resource`,
      ),
      ...plan.kept.map(
        ([one, why]) => `note: ${labelOf(one)} has left the files and stays; ${why}`,
      ),
      ...plan.excess.map(([one, why]) => `warning: ${labelOf(one)} is not in the files; ${why}`),
    ])
    await printLines(io.out, flags.json ? [planJson(plan)] : planLines(plan, io.out.isTerminal))
  }
  await withCluster(flags, io, async (cluster) => {
    const isPreview = flags.check ?? flags.dryRun ?? false
    const { clusterId } = await cluster.client.metadata([])
    const options: Options = {
      covers: owners.covers,
      // The check of a pipe, such as that of an export, is a comparison and names no owner.
      isSibling: () => flags.check === true && owners.hasPipe,
      neighbours: files.resources.filter(
        ({ metadata }) =>
          !selects(flags, metadata) && selects(flags, { ...metadata, namespace: undefined }),
      ),
      takes: owners.takes,
      heir: owners.name,
      prunes: flags.prune === true,
      acceptsLoss: flags.acceptLoss === true,
      isPreview,
      sources: fileSources(files, flags, clusterId ?? '', io),
      onWait: () => io.err.write('note: another run is changing the cluster; waiting for it\n'),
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
      if (!flags.check || shown.changes.length + shown.excess.length + shown.lockouts === 0) return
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

/** Prints the state of the cluster as resources. */
export function exportFiles(
  io: Io,
  flags: ListingFlags & { readonly only?: string },
): Promise<void> {
  const only = flags.only?.split(',').map((type) => oneOf(CREATED, type.trim(), '--only'))
  return withCluster(flags, io, async (cluster) => {
    let states: State[] = []
    for (const type of new Set(only ?? CREATED)) {
      // A cluster without schemas needs no --url.
      const hasRegistry = states.some(({ fields }) => fields[REGISTRY_SETTING] === 'true')
      if (type === 'schema' && only === undefined && !hasRegistry) continue
      states = states.concat(await DRIVERS[type].read(cluster, null))
    }
    const hasLinks = states.some(({ type }) => type === 'link')
    const own = withoutMirrors(states, hasLinks ? (await readCopies(cluster.client)).acls : [])
    await printLines(io.err, own.flatMap(caveatsOf))
    const hasAccess = own.some(isGrant)
    for (const subject of hasAccess ? await revokedSubjects(cluster.client, 'barred') : [])
      await io.err.write(`warning: the export lacks the revocation of ${subject}\n`)
    const items = documentsOf(own)
    const list = { apiVersion: 'v1', kind: 'List', items }
    if (flags.json) return printLines(io.out, [JSON.stringify(list, null, 2)])
    // kubectl reads YAML 1.1, in which a bare `no` is a boolean.
    const texts = items.map((one) => stringify(one, { lineWidth: 0, compat: 'yaml-1.1' }))
    await io.out.write(texts.join('---\n'))
  })
}
