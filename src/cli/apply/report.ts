// Puts a plan into words: its changes, its faults, and notes on what it leaves alone.
import pc from 'picocolors'
import { UsageError } from '../../base/errors.ts'
import { isGrant } from '../../manage/apply/diff.ts'
import { DRIVERS, labelOf } from '../../manage/apply/drivers/all.ts'
import type { Change, Edit } from '../../manage/apply/model.ts'
import type { Plan } from '../../manage/apply/plan.ts'
import { faultText, isPaused, type Fault, type Resource } from '../../manage/apply/resource.ts'
import { commandLine } from '../../manage/shell.ts'
import type { Io } from '../io.ts'
import { printLines } from '../output.ts'
import type { FileSet } from './files.ts'
import { OWNER_FILE, type Owners } from './sets.ts'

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

/** Returns a count with its noun, as in `2 changes`. */
export const counted = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? '' : 's'}`

function editText(change: Change, { field, from, to }: Edit): string {
  const sides = change.state === undefined || to === '(hidden)' ? [to] : [from, to]
  const shown = sides.map((value) => value?.replaceAll(/\s+/g, ' ').trim() ?? '(default)')
  return `    ${field}: ${shown.join(' -> ')}`
}

/** Returns the changes and their totals, for people. */
export function planLines(
  { changes, excess, copies, lockouts }: Plan,
  hasColor: boolean,
): string[] {
  let verdict = lockouts > 0 ? 'gives less access than' : 'matches'
  if (excess.length + copies > 0) verdict = 'gives more access than'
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

/** Returns the changes, for programs. */
export function planJson({ changes }: Plan): string {
  const rows = changes.map((change) => {
    const { type, name, edits, resource } = change
    const [action, source] = [actionOf(change), resource?.origin.locate([])]
    return { action, type, name: DRIVERS[type].label?.(name) ?? name, source, edits }
  })
  return JSON.stringify(rows, null, 2)
}

/** Prints the faults, and returns how many differ. */
export async function printFaults(io: Io, faults: readonly Fault[], prefix = ''): Promise<number> {
  const lines = [...new Set(faults.map((fault) => prefix + faultText(fault)))]
  await printLines(io.err, lines)
  return lines.length
}

/** If there are faults, prints them with the advice and throws UsageError. */
export async function refuse(
  io: Io,
  faults: readonly Fault[],
  advice: readonly string[] = [],
): Promise<void> {
  const count = await printFaults(io, faults)
  if (count === 0) return
  await printLines(io.err, advice)
  throw new UsageError(`Found ${counted(count, 'problem')}; nothing was changed`)
}

/** Tells how to take over the objects of other owners. */
export function handoverAdvice({ rivals }: Plan): string[] {
  const flags = commandLine(...rivals.flatMap((one) => ['--take-from', one]))
  if (rivals.length === 0) return []
  return [
    `note: to hand these objects over, repeat the command with ${flags}`,
    'note: if these files have moved, name them and use --former-owner instead',
  ]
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

/** Returns the notes and warnings that precede a plan for the `chosen` resources. */
export function notesOf(
  plan: Plan,
  files: FileSet,
  chosen: readonly Resource[],
  owners: Owners,
): string[] {
  const skipped = files.others.length + chosen.filter((one) => isPaused(one.metadata)).length
  const needsName = owners.name === undefined && plan.changes.length > 0
  return [
    ...(skipped > 0 ? [`note: skipped ${counted(skipped, 'foreign or paused object')}`] : []),
    ...(needsName ? [owners.hasPipe ? UNNAMED_PIPE : UNNAMED_FILES] : []),
    ...leftBehind(plan, owners),
    ...(plan.changes.some(({ resource }) => !resource) ? files.blanks : []).map(
      (path) => `warning: ${path} has no resource`,
    ),
    ...plan.kept.map(([one, why]) => `note: ${labelOf(one)} has left the files and stays; ${why}`),
    ...plan.excess.map(([one, why]) => `warning: ${labelOf(one)} is not in the files; ${why}`),
  ]
}
