// A restore drill. A pipeline runs until all disks are lost at a random time, and the cluster is
// restored from its bucket. The checks run on the restored state, and again once the pipeline has
// worked off its input. Some drills restore an earlier time, or lose the restored cluster too.
import { Violation } from '../../support/violation.ts'
import * as checks from './checks.ts'
import { readContents, readLogs, type Contents, type Logs } from './contents.ts'
import { TIERED, create, type Layout } from './layout.ts'
import { Pipeline } from './pipeline.ts'
import {
  Unavailable,
  persist,
  type Restore,
  type RestoreFixture,
  type DrillFixture,
} from './fixture.ts'

/** What a drill has covered. */
export interface Summary {
  readonly restores: number
  /** The acknowledged outputs and transfers of the lost lives. */
  readonly commits: number
  /** Those of them that came back. */
  readonly restoredCommits: number
}

const ARCHIVED = [...TIERED, 'accounts'] as const
const UNCOMPACTED = TIERED.filter((topic) => topic !== 'ledger')

/** The state that the lives of a drill share. */
export interface Drill {
  readonly site: RestoreFixture
  readonly layout: Layout
  /** The topics that a restore could not return to an earlier time, and has named in a warning. */
  readonly excused: Set<string>
}

/** The end of a life. Times are those of the wall clock. */
export interface Loss {
  readonly startedMs: number
  readonly lostMs: number
  /** The earlier time to restore. */
  readonly atMs: number | undefined
}

/** Runs a drill on a new cluster. Throws a Violation. */
export async function drill(site: RestoreFixture, layout: Layout): Promise<Summary> {
  const { prng } = site
  const summary = { restores: prng.chance(0.25) ? 2 : 1, commits: 0, restoredCommits: 0 }
  const shared = { site, layout, excused: new Set<string>() }
  await create(site, layout)
  let pipeline = new Pipeline(site, layout)
  try {
    for (let life = 0; life < summary.restores; life++) {
      const { logs } = await loseAndRestore(shared, pipeline)
      const isRestored = ({ topic, key }: { topic: string; key: string }): boolean =>
        logs.get(topic)?.some((record) => record.key === key) === true
      summary.commits += pipeline.commits.length
      summary.restoredCommits += pipeline.commits.filter(isRestored).length
      pipeline = new Pipeline(site, layout, pipeline)
    }
    pipeline.start()
    await site.sleep(1500)
    await finish(shared, pipeline)
  } finally {
    await pipeline.stop()
  }
  return summary
}

async function loseAndRestore(shared: Drill, pipeline: Pipeline): Promise<Contents> {
  const { site, layout } = shared
  const { prng } = site
  const { cutAgeMsMax } = layout
  const startedMs = site.wallMs()
  const isShort = prng.chance(0.15)
  pipeline.start()
  if (!isShort) await persist(site, () => pipeline.checkFlow())
  const lostMs = await site.destroyAfter(prng.below(cutAgeMsMax) + (isShort ? 0 : cutAgeMsMax))
  await pipeline.stop()
  const archived = await readBucket(site)
  const atMs = prng.chance(site.clockMarginMs ? 0.7 : 0.2)
    ? lostMs - prng.below((lostMs - startedMs) / 2)
    : undefined
  const restore = await site.restore(atMs)
  return checkRestore(shared, pipeline, archived, { startedMs, lostMs, atMs, ...restore })
}

/** Checks a restored cluster against its stopped pipeline and the former archive. */
export async function checkRestore(
  shared: Drill,
  pipeline: Pipeline,
  archived: Logs,
  { startedMs, lostMs, atMs, cutMs: found, warnings }: Loss & Restore,
): Promise<Contents> {
  const { site, layout, excused } = shared
  const { cutAgeMsMax } = layout
  const [lifeMs, marginMs, offMs] = [lostMs - startedMs, site.cutMarginMs, site.clockMarginMs ?? 0]
  // A cluster that is lost in its first second has neither a moment nor an archive.
  const cutMs = found ?? ([...archived.values()].flat().length === 0 ? startedMs : null)
  if (cutMs === null) throw new Violation(`No cut: ${warnings.join('\n')}`)
  const contents = await persist(site, () => readContents(site.http))
  const bucket = await readBucket(site)
  const passed = warnings.find((text) => atMs !== undefined && text.startsWith('Compaction has'))
  for (const topic of passed?.split(': ')[1]?.split(', ') ?? []) excused.add(topic)
  const commits = pipeline.commits.filter(({ topic }) => !excused.has(topic))
  const problems = [
    ...stateProblems(contents, shared),
    ...checks.offsetProblems(contents, pipeline.highest),
    ...checks.commitProblems(contents, commits, {
      cutMs: cutMs - offMs,
      untilMs: atMs ?? Infinity,
    }),
    ...checks.lacks('Different bucket: only it has', contents.logs, bucket, UNCOMPACTED),
  ]
  if (atMs === undefined) {
    problems.push(...checks.lacks('Lost archive: of', contents.logs, archived, layout.plain))
  } else {
    const early = pipeline.appended.filter(({ acknowledgedMs }) => acknowledgedMs < atMs - offMs)
    const plain = early.filter(({ topic }) => topic === 'events' || topic === 'jobs')
    problems.push(...checks.earlyProblems(contents.logs, archived, plain, warnings))
  }
  const ageMs = (atMs ?? lostMs) - Math.max(cutMs, startedMs)
  if (marginMs !== null && !(ageMs <= cutAgeMsMax + marginMs + offMs)) {
    problems.push(`Old cut: it is ${ageMs} ms old, and the settings allow ${cutAgeMsMax} ms`)
  }
  const time = atMs === undefined ? '' : ` at ${atMs - startedMs} ms`
  const story = `a life of ${lifeMs} ms was restored${time}, with a cut at ${cutMs - startedMs} ms`
  report(problems, [`Found after ${story}.`, ...warnings].join('\n'))
  // A transaction that was open at the cut hides later records there until its abort is archived.
  const [hidden] = checks.bucketProblems(contents.logs, bucket)
  if (hidden !== undefined) await untilArchived(site, contents)
  return contents
}

/** Lets a running pipeline work off its input, and stops it. */
export async function finish(shared: Drill, pipeline: Pipeline): Promise<void> {
  const { site, layout } = shared
  await pipeline.drain()
  const topics = ['orders', 'invoices', 'shipments', 'jobs', 'results'] as const
  await untilSound(site, async () => checks.backlog(await readLogs(site.http, topics)))
  await pipeline.stop()
  await site.sleep(layout.cutAgeMsMax)
  const contents = await persist(site, () => readContents(site.http))
  const times = { cutMs: Infinity, untilMs: Infinity }
  report(
    [
      ...stateProblems(contents, shared),
      ...checks.commitProblems(contents, pipeline.commits, times),
    ],
    'Found after the pipeline had ended.',
  )
  await untilArchived(site, contents)
}

const untilArchived = (site: DrillFixture, { logs }: Contents): Promise<void> =>
  untilSound(site, async () => checks.bucketProblems(logs, await readBucket(site)))

/** Waits until there is no problem. */
export const untilSound = (
  site: DrillFixture,
  problemsOf: () => Promise<Iterable<string>>,
): Promise<void> =>
  persist(site, async () => {
    const [problem] = await problemsOf()
    if (problem === undefined) return
    await site.sleep(700)
    throw new Unavailable(problem)
  })

/** Reads the pipeline's archived topics without a broker. */
export const readBucket = (site: DrillFixture): Promise<Logs> =>
  persist(site, () => site.withBucket((http) => readLogs(http, ARCHIVED)))

/** The torn transactions of a cluster, and the inputs that a stage has skipped or repeated. */
export const stateProblems = (
  contents: Contents,
  { layout, excused }: Omit<Drill, 'site'>,
): string[] => [
  ...(excused.has('ledger') ? [] : checks.ledgerProblems(contents)),
  ...(excused.has('accounts') ? [] : checks.accountProblems(contents)),
  ...checks.stageProblems(contents, layout),
]

/** Throws the first problem of each kind. */
export function report(problems: readonly string[], context: string): void {
  if (problems.length === 0) return
  const kinds = Map.groupBy(problems, (problem) => problem.split(':')[0])
  const lines = [...kinds.values()].map((all) => `${all[0]} (1 of ${all.length})`)
  throw new Violation([...lines, context].join('\n'))
}
