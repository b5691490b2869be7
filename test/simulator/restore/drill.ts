// A restore drill. A pipeline runs until all disks are lost at a random time, and the cluster is
// restored from its bucket. The checks run on the restored state, and again once the pipeline has
// worked off its input. Some drills restore an earlier time, or lose the restored cluster too.
import * as checks from './checks.ts'
import { readContents, readLogs, type Contents, type Logs } from './contents.ts'
import { TIERED, create, type Layout } from './layout.ts'
import { Pipeline } from './pipeline.ts'
import { Unavailable, Violation, persist, type Site } from './site.ts'

/** What a drill has covered. */
export interface Summary {
  readonly restores: number
  /** The acknowledged outputs and transfers of the lost lives. */
  readonly commits: number
  /** Those of them that came back. */
  readonly restoredCommits: number
}

const ARCHIVED = [...TIERED, 'accounts'] as const

/** Runs a drill on a new cluster. Throws a Violation. */
export async function drill(site: Site, layout: Layout): Promise<Summary> {
  const { prng } = site
  const summary = { restores: prng.chance(0.25) ? 2 : 1, commits: 0, restoredCommits: 0 }
  await create(site, layout)
  let pipeline = new Pipeline(site, layout)
  try {
    for (let life = 0; life < summary.restores; life++) {
      const { logs } = await loseAndRestore(site, layout, pipeline)
      const isRestored = ({ topic, key }: { topic: string; key: string }): boolean =>
        logs.get(topic)?.some((record) => record.key === key) === true
      summary.commits += pipeline.commits.length
      summary.restoredCommits += pipeline.commits.filter(isRestored).length
      pipeline = new Pipeline(site, layout, pipeline)
    }
    await finish(site, layout, pipeline)
  } finally {
    await pipeline.stop()
  }
  return summary
}

async function loseAndRestore(site: Site, layout: Layout, pipeline: Pipeline): Promise<Contents> {
  const { prng } = site
  const { cutAgeMsMax } = layout
  const startedMs = site.wallMs()
  const isShort = prng.chance(0.15)
  pipeline.start()
  if (!isShort) await persist(site, () => pipeline.checkFlow())
  const lostMs = await site.destroyAfter(prng.below(cutAgeMsMax) + (isShort ? 0 : cutAgeMsMax))
  const lifeMs = lostMs - startedMs
  const marginMs = site.cutMarginMs
  await pipeline.stop()
  const archived = await readBucket(site)
  const atMs = prng.chance(0.2) ? lostMs - prng.below(lifeMs / 2) : undefined
  const { cutMs, warnings } = await site.restore(atMs)
  if (cutMs === null) throw new Violation(`No cut: ${warnings.join('\n')}`)
  const contents = await persist(site, () => readContents(site.http))
  const problems = [
    ...stateProblems(contents, layout),
    ...checks.offsetProblems(contents, pipeline.highest),
    ...checks.commitProblems(contents, pipeline.commits, { cutMs, untilMs: atMs ?? Infinity }),
    ...checks.bucketProblems(contents.logs, await readBucket(site)),
  ]
  if (atMs === undefined) {
    problems.push(...checks.lacks('Lost archive: of', contents.logs, archived, layout.plain))
  }
  const ageMs = lostMs - Math.max(cutMs, startedMs)
  if (atMs === undefined && marginMs !== null && !(ageMs <= cutAgeMsMax + marginMs)) {
    problems.push(`Old cut: it is ${ageMs} ms old, and the settings allow ${cutAgeMsMax} ms`)
  }
  const time = atMs === undefined ? '' : ` at ${atMs - startedMs} ms`
  const story = `a life of ${lifeMs} ms was restored${time}, with a cut at ${cutMs - startedMs} ms`
  report(problems, [`Found after ${story}.`, ...warnings].join('\n'))
  return contents
}

/** Lets the restored cluster take new input and work off all of it. */
async function finish(site: Site, layout: Layout, pipeline: Pipeline): Promise<void> {
  const until = (problemsOf: () => Promise<Iterable<string>>): Promise<void> =>
    persist(site, async () => {
      const [problem] = await problemsOf()
      if (problem === undefined) return
      await site.sleep(700)
      throw new Unavailable(problem)
    })
  pipeline.start()
  await site.sleep(1500)
  await pipeline.drain()
  const topics = ['orders', 'invoices', 'shipments', 'jobs', 'results'] as const
  await until(async () => checks.backlog(await readLogs(site.http, topics)))
  await pipeline.stop()
  await site.sleep(layout.cutAgeMsMax)
  const contents = await persist(site, () => readContents(site.http))
  const times = { cutMs: Infinity, untilMs: Infinity }
  report(
    [
      ...stateProblems(contents, layout),
      ...checks.commitProblems(contents, pipeline.commits, times),
    ],
    'Found after the restored pipeline had ended.',
  )
  await until(async () => checks.bucketProblems(contents.logs, await readBucket(site)))
}

const readBucket = (site: Site): Promise<Logs> =>
  persist(site, () => site.withBucket((http) => readLogs(http, ARCHIVED)))

const stateProblems = (contents: Contents, layout: Layout): string[] => [
  ...checks.ledgerProblems(contents),
  ...checks.accountProblems(contents),
  ...checks.stageProblems(contents, layout),
]

/** Throws the first problem of each kind. */
function report(problems: readonly string[], context: string): void {
  if (problems.length === 0) return
  const kinds = Map.groupBy(problems, (problem) => problem.split(':')[0])
  const lines = [...kinds.values()].map((all) => `${all[0]} (1 of ${all.length})`)
  throw new Violation([...lines, context].join('\n'))
}
