// Runs `apply` and `export` in a terminal: it prints the plan, asks before a deletion, and chooses
// the exit code.
import pc from 'picocolors'
import { stringify } from 'yaml'
import { OperatingError, UsageError } from '../../base/errors.ts'
import { REGISTRY_SETTING } from '../../cluster/topic-name.ts'
import { withRegistry } from '../../services/schemas/commands/connection.ts'
import { withClient, type ListingFlags } from '../commands/common.ts'
import { CheckFailedError, confirm, type Io } from '../io.ts'
import { resolveTarget } from '../profile.ts'
import { oneOf } from '../values.ts'
import { readCopies } from './drivers/links.ts'
import { caveatsOf, documentsOf, withoutMirrors } from './export.ts'
import { fileSources, PIPE, readFiles, type FileSet } from './files.ts'
import { CREATED, type Change, type Cluster, type Edit, type State } from './model.ts'
import { carryOut, DRIVERS, labelOf, makePlan, type Options, type Plan } from './plan.ts'
import { clusterOf, faultText, isPaused, type Fault, type Resource } from './resource.ts'

/** The flags of `apply`. */
export interface ApplyFlags extends ListingFlags {
  readonly dryRun?: true
  readonly check?: true
  readonly prune?: true
  readonly yes?: true
  readonly acceptLoss?: true
  readonly owner?: string
  readonly cluster?: string
  readonly secrets: string
}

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

function planLines({ changes }: Plan, hasColor: boolean): string[] {
  if (changes.length === 0) return ['No changes. The cluster matches the files.']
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
  JSON.stringify([planJson(plan), plan.claims, plan.changes.map(({ state }) => state?.id)])

/** Prints the faults, and returns how many differ. */
async function printFaults(io: Io, faults: readonly Fault[], prefix = ''): Promise<number> {
  const lines = [...new Set(faults.map((fault) => prefix + faultText(fault)))]
  await printLines(io.err, lines)
  return lines.length
}

async function refuse(io: Io, faults: readonly Fault[]): Promise<void> {
  const count = await printFaults(io, faults)
  if (count > 0) throw new UsageError(`Found ${counted(count, 'problem')}; nothing was changed`)
}

/** Files for several clusters must not end up in one by accident. */
function select({ resources }: FileSet, { cluster }: ApplyFlags): Resource[] {
  const names = [...new Set(resources.flatMap(({ metadata }) => clusterOf(metadata) ?? []))]
  if (cluster === undefined ? names.length > 1 : names.length > 0 && !names.includes(cluster))
    throw new UsageError(`The labels name the clusters ${names.join(', ')}; pass one as --cluster`)
  return resources.filter((one) => !cluster || (clusterOf(one.metadata) ?? cluster) === cluster)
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

/** Makes the cluster match the files. */
export async function applyFiles(
  io: Io,
  paths: readonly string[],
  flags: ApplyFlags,
): Promise<void> {
  if (flags.owner !== undefined && !/^[\w.-]+$/.test(flags.owner))
    throw new UsageError("--owner takes letters, digits, '.', '_' and '-'")
  const ownerOf = (file: string): string =>
    (flags.cluster === undefined ? '' : `${flags.cluster} in `) + (flags.owner ?? file)
  const files = await readFiles(paths, io, ownerOf)
  if (flags.prune && flags.owner === undefined && files.covers(ownerOf(PIPE)))
    throw new UsageError('A pipe has no name, so --prune needs --owner')
  await refuse(io, files.faults)
  const resources = select(files, flags)
  if (resources.length === 0) await io.err.write('warning: the files declare no resource\n')
  const options: Options = {
    covers: ({ owner }) => files.covers(owner),
    prunes: flags.prune === true,
    acceptsLoss: flags.acceptLoss === true,
    isPreview: flags.check ?? flags.dryRun ?? false,
    sources: fileSources(files, flags.secrets, io),
  }
  await withCluster(flags, io, async (cluster) => {
    const plan = await makePlan(cluster, resources, options)
    const { changes, kept } = plan
    await printFaults(io, plan.warnings, 'warning: ')
    await refuse(io, plan.faults)
    const skipped = files.others.length + resources.filter((one) => isPaused(one.metadata)).length
    await printLines(io.err, [
      ...(skipped > 0 ? [`note: skipped ${counted(skipped, 'foreign or paused object')}`] : []),
      ...kept.map(([one, why]) => `note: ${labelOf(one)} has left the files and stays; ${why}`),
    ])
    await printLines(io.out, flags.json ? [planJson(plan)] : planLines(plan, io.out.isTerminal))
    if (flags.check && changes.length > 0)
      throw new CheckFailedError('The cluster differs from the files')
    if (flags.check || flags.dryRun) return

    // Files without any resource are more often a failed checkout than a wish.
    const doomed = changes.filter(
      ({ type, item }) => !item && (DRIVERS[type].holdsData === true || resources.length === 0),
    )
    if (doomed.length > 0 && !flags.yes) {
      await confirm(io, `${counted(doomed.length, 'deletion')} cannot be undone`)
      if (basisOf(await makePlan(cluster, resources, options)) !== basisOf(plan))
        throw new OperatingError('refused', 'The cluster has changed since the plan; run it again')
    }
    const failures = await printFaults(io, await carryOut(cluster, plan, options))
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
    const items = documentsOf(own)
    const list = { apiVersion: 'v1', kind: 'List', items }
    if (flags.json) return printLines(io.out, [JSON.stringify(list, null, 2)])
    // kubectl reads YAML 1.1, in which a bare `no` is a boolean.
    const texts = items.map((one) => stringify(one, { lineWidth: 0, compat: 'yaml-1.1' }))
    await io.out.write(texts.join('---\n'))
  })
}
