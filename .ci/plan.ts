// Chooses the lanes of a CI run, because all of them together take longer than CI may.
// `node .ci/plan.ts SECONDS [LANE...]` prints a line for each lane, the most urgent first:
//
//   LANE <tab> QUEUE <tab> SECONDS <tab> always, chosen, spare or off <tab> REASON <tab> COMMAND
//
// Some lanes always run. The chosen ones fit into what they leave of SECONDS. .ci/run starts a
// spare lane only if time is left.
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { globSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

const ROOT = join(import.meta.dirname, '..')
/** The lanes that run at once in each queue. The background takes no time from the budget. */
const WIDTHS = { background: Infinity, shared: 3, alone: 1 }
/** A lane whose files have changed ranks like one that is this many times shorter. */
const CHANGE_WEIGHT = 2
/** A push has many commits, and a checkout does not tell which. Those of this period count. */
const PUSH_SECONDS = 12 * 3600

/** A row of .ci/lanes. */
export interface Lane {
  readonly name: string
  readonly queue: keyof typeof WIDTHS
  readonly seconds: number
  /** Runs the lane whatever the time. */
  readonly isAlways: boolean
  /** Keeps the lane out of the rotation. */
  readonly needsChange: boolean
  readonly words: readonly string[]
  readonly paths: readonly string[]
}

/** The decision on one lane. */
export interface Choice {
  readonly lane: Lane
  readonly state: 'always' | 'chosen' | 'spare' | 'off'
  readonly reason: string
}

/** Returns the lanes with these names, as `table` describes them. Throws on a malformed row. */
export function parseLanes(table: string, names: readonly string[]): Lane[] {
  const text = table.replace(/^#.*/gm, '').trim()
  const lanes = new Map<string, Lane>()
  for (const row of [...names.map((name) => `${name} shared 120`), ...text.split(/\n+(?=\S)/)]) {
    const [head = [], ...rest] = row.split(/\n+/).map((line) => line.trim().split(/ +/))
    const [name = '', queue = '', seconds, ...tail] = head
    if (!names.includes(name) || !(queue in WIDTHS) || !(Number(seconds) > 0)) {
      throw new Error(`Cannot read this row of .ci/lanes: ${row}`)
    }
    const paths = [`test/lanes/${name}`, ...rest.flat()]
    const words = tail.filter((word) => word !== 'always' && word !== 'if-changed')
    const timing = { queue: queue as Lane['queue'], seconds: Number(seconds) }
    const isAlways = queue === 'background' || tail.includes('always')
    const needsChange = tail.includes('if-changed')
    lanes.set(name, { name, ...timing, isAlways, needsChange, words, paths })
  }
  return [...lanes.values()]
}

function owns({ paths }: Lane, file: string): boolean {
  return paths.some((path) => file.startsWith(path) && (file[path.length] ?? '/') === '/')
}

/** Returns the seconds for which the lanes occupy the whole machine. */
function costOf(...lanes: readonly Lane[]): number {
  return lanes.reduce((sum, { seconds, queue }) => sum + seconds / WIDTHS[queue], 0)
}

/**
 * Returns the most that the lanes take. The shared lanes that always run start first and together.
 * The longest of the others may start last.
 */
function secondsOf(lanes: readonly Lane[]): number {
  const shared = lanes.filter(({ queue }) => queue === 'shared')
  const longest = (isAlways: boolean): number =>
    Math.max(0, ...shared.map((lane) => (lane.isAlways === isAlways ? lane.seconds : 0)))
  const lastEnd = costOf(...shared) + longest(false) * (1 - 1 / WIDTHS.shared)
  return (
    Math.max(longest(true), lastEnd) + costOf(...lanes.filter(({ queue }) => queue === 'alone'))
  )
}

/**
 * Reserves the time of the lanes that always run, and fills the rest of the budget in three steps:
 *
 * 1. The lanes whose files have changed, if they all fit.
 * 2. The lane whose turn it is. `turn` in [0, 1) selects it. A lane's share of the turns is its
 *    share of the cost, because long lanes rarely fit in the last step.
 * 3. The other lanes, the shortest first.
 */
export function choose(
  all: readonly Lane[],
  { changed, turn, budgetSeconds }: { changed: string[]; turn: number; budgetSeconds: number },
): Choice[] {
  const changes = new Map(all.map((lane) => [lane, changed.find((file) => owns(lane, file))]))
  const always = all.filter((lane) => lane.isAlways).sort((a, b) => b.seconds - a.seconds)
  const lanes = all.filter((lane) => !lane.isAlways && (!lane.needsChange || changes.get(lane)))
  const rank = (lane: Lane): number => costOf(lane) / (changes.get(lane) ? CHANGE_WEIGHT : 1)
  const ranked = lanes.toSorted((a, b) => rank(a) - rank(b))
  const touched = ranked.filter((lane) => changes.get(lane))
  let point = turn * costOf(...lanes)
  const due = lanes.filter((lane) => (point -= costOf(lane)) < 0).slice(0, 1)
  const first = secondsOf([...always, ...touched]) <= budgetSeconds ? touched : []

  const chosen = [...always]
  return [...new Set([...always, ...first, ...due, ...ranked, ...all])].map((lane) => {
    if (lane.isAlways) return { lane, state: 'always', reason: 'every run has it' }
    if (!lanes.includes(lane)) return { lane, state: 'off', reason: 'its files are unchanged' }
    const isChosen = secondsOf([...chosen, lane]) <= budgetSeconds
    if (isChosen) chosen.push(lane)
    const change = changes.get(lane)
    const reasons = [
      due.includes(lane) && 'its turn',
      change && `${change} changed`,
      !isChosen && 'it does not fit',
    ]
    const reason = reasons.filter(Boolean).join(', ') || 'it fits'
    return { lane, state: isChosen ? 'chosen' : 'spare', reason }
  })
}

function git(folder: string, ...words: string[]): string {
  const done = spawnSync('git', words, { cwd: folder, encoding: 'utf8', maxBuffer: 1 << 28 })
  return done.status === 0 ? done.stdout.trim() : ''
}

/** Returns the files that differ from `base`, except Markdown. Without history it returns none. */
export function changedFiles(folder: string, base?: string): string[] {
  const before = Number(git(folder, 'log', '-1', '--format=%ct')) - PUSH_SECONDS
  const from =
    base ?? git(folder, 'rev-list', '-1', '--first-parent', `--min-age=${before}`, 'HEAD')
  const files = git(folder, 'diff', '--name-only', '--no-renames', from || 'HEAD', '--')
  return files.split('\n').filter((file) => file !== '' && !file.endsWith('.md'))
}

/** Returns all lanes of this checkout. */
export function readLanes(): Lane[] {
  const scripts = globSync('test/lanes/*/run.sh', { cwd: ROOT }).sort()
  const names = scripts.map((script) => basename(dirname(script)))
  return parseLanes(readFileSync(join(ROOT, '.ci/lanes'), 'utf8'), names)
}

if (import.meta.main) {
  const [seconds, ...names] = process.argv.slice(2)
  // The same commit has the same turn, so a failure can be repeated.
  const seed = git(ROOT, 'rev-parse', 'HEAD') || String(Date.now())
  const lanes = readLanes()
  const named = lanes.filter(({ name }) => names.includes(name))
  const choices = choose(
    names.length === 0 ? lanes : named.map((lane) => ({ ...lane, needsChange: false })),
    {
      changed: changedFiles(ROOT, process.env['CI_BASE']),
      turn: createHash('sha256').update(seed).digest().readUInt32BE() / 2 ** 32,
      budgetSeconds: Number(seconds),
    },
  )
  for (const { lane, state, reason } of choices) {
    const variables = lane.words.filter((word) => /^[A-Z_]+=/.test(word))
    const script = `test/lanes/${lane.name}/run.sh`
    const command = ['env', ...variables, 'bash', script, ...lane.words.slice(variables.length)]
    console.log([lane.name, lane.queue, lane.seconds, state, reason, command.join(' ')].join('\t'))
  }
}
