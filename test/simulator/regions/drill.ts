// A failover drill. The pipeline of the restore drill moves between two clusters, under faults:
//
//   link ──▶ copy ──▶ failover or promote ──▶ both run apart ──▶ reverse ──▶ drain and compare
//             ▲                                                     │
//             └───────────────── the other way ─────────────────────┘
//
// The checks run on the target before its first write, on the former source once it is a mirror,
// and on both clusters and their buckets at the end.
import { must } from '../../../src/base/assert.ts'
import type { Cutover } from '../../../src/services/links/ports/links.ts'
import { pick } from '../plan.ts'
import * as restore from '../restore/checks.ts'
import { readContents, readLogs, type Logs } from '../restore/contents.ts'
import { readBucket, report, stateProblems, untilSound } from '../restore/drill.ts'
import { TOPICS, create } from '../restore/layout.ts'
import { Pipeline } from '../restore/pipeline.ts'
import { call, persist } from '../restore/fixture.ts'
import * as checks from './checks.ts'
import { Nemesis, type Repair } from './nemesis.ts'
import { addressesOf, following, order, producerIds, readSaved, watch } from './operator.ts'
import type { Move, Plan } from './plan.ts'
import type { Region, RegionsFixture } from './fixture.ts'

/** The coverage of a drill. */
export interface Summary {
  failover: number
  promote: number
  faults: number
  /** The acknowledged outputs and transfers. */
  commits: number
  /** The records that failovers have taken back, and those that only a former source had. */
  cut: number
  unmirrored: number
}

const ALL = [...TOPICS, 'accounts']
const SPARED_IDS = 100_000
/** Unlike a restore, a failover keeps every compacted topic whole. */
const excused = new Set<string>()

const readAll = ({ site }: Region): Promise<Logs> => persist(site, () => readLogs(site.http, ALL))
const countOf = (logs: Logs): number => [...logs.values()].flat().length

/** One drill on two new clusters. */
export class Drill {
  readonly #world: RegionsFixture
  readonly #plan: Plan
  readonly #nemesis: Nemesis
  readonly #counts = { failover: 0, promote: 0, commits: 0, cut: 0, unmirrored: 0 }
  #source: Region
  #target: Region
  #pipeline: Pipeline

  constructor(world: RegionsFixture, plan: Plan) {
    this.#world = world
    this.#plan = plan
    this.#nemesis = new Nemesis(world, plan.faultChance)
    this.#source = world.regions[0]
    this.#target = world.regions[1]
    this.#pipeline = new Pipeline(this.#source.site, plan.layout)
  }

  /** Throws a Violation, and then leaves its clients running. */
  async run(): Promise<Summary> {
    const { site } = this.#source
    const options = { ...this.#plan.options, from: addressesOf(this.#source) }
    if (site.prng.chance(0.3)) await order(this.#target, { action: 'create', options })
    await create(site, this.#plan.layout)
    this.#pipeline.start()
    await persist(site, () => this.#pipeline.checkFlow())
    await order(this.#target, { action: 'create', options })
    await watch(this.#target, ({ topics }) => topics.length > ALL.length)
    for (const move of this.#plan.moves) await this.#move(move)
    await this.#finish()
    if (this.#plan.hasAmnesia) await this.#forget()
    return { ...this.#counts, faults: this.#nemesis.faults }
  }

  async #move(move: Move): Promise<void> {
    const [source, target, former] = [this.#source, this.#target, this.#pipeline]
    const { site } = target
    const { layout } = this.#plan
    const idMax = Math.max(...(await producerIds(source)))
    await following(target)
    await this.#nemesis.during(source, () => this.#copy())
    const repair = move === 'failover' ? await this.#loseSource() : null
    const cutover = await this.#nemesis.during(target, () => this.#cutOver(move))
    if (move === 'promote') await former.stop()
    const taken = await this.#checkTarget(move, cutover, idMax)

    this.#pipeline = new Pipeline(site, layout, former, SPARED_IDS)
    this.#pipeline.start()
    repair?.()
    if (site.prng.chance(0.5)) await former.stop()
    let left = taken
    // An open transaction hides the source's later records until its timeout.
    await untilSound(site, async () => {
      left = await readAll(source)
      return checks.prefixProblems({ source: left, target: taken }, cutover, layout.plain)
    })
    this.#source = target
    this.#target = source
    await this.#reverse(former, left)
    this.#counts[move]++
    this.#counts.commits += former.commits.length
  }

  /** Lets the link work. The operator may pause it. */
  async #copy(): Promise<void> {
    const { site } = this.#target
    const pauses = site.prng.chance(0.15)
    if (pauses) await order(this.#target, { action: 'pause' })
    await site.sleep(site.prng.below(1500))
    if (pauses) await order(this.#target, { action: 'resume' })
  }

  /** Some partitions fall behind first, so that the mirrors end in the middle of transactions. */
  async #loseSource(): Promise<Repair> {
    const { hosts, site } = this.#source
    const { prng } = site
    const nemesis = this.#nemesis
    const mend = nemesis.cut([pick(prng, hosts)], [pick(prng, this.#target.hosts)])
    await site.sleep(prng.below(2500))
    if (prng.chance(0.1)) return mend
    const fate = pick(prng, ['kill', 'powerCut', 'apart', 'apart'] as const)
    const repair =
      fate === 'apart'
        ? nemesis.separate(hosts, this.#target.hosts)
        : await nemesis.strike(hosts, fate)
    return () => {
      mend()
      repair()
    }
  }

  async #cutOver(action: Move): Promise<Cutover> {
    const target = this.#target
    const final = action === 'promote' ? 'promoted' : 'failed-over'
    this.#world.note(`${action} in ${target.name}`)
    if (target.site.prng.chance(0.2)) await order(target, { action, dryRun: true })
    await order(target, { action })
    if (target.site.prng.chance(0.2)) await order(target, { action })
    const { cutover } = await watch(target, ({ state }) => state === final)
    this.#world.note(final)
    return must(cutover, 'A link that has ended has a result')
  }

  /** Checks the target before its first write, and returns its records. */
  async #checkTarget(move: Move, cutover: Cutover, idMax: number): Promise<Logs> {
    const [target, former] = [this.#target, this.#pipeline]
    const ids = await producerIds(target)
    const contents = await persist(target.site, () => readContents(target.site.http))
    const saved = await readSaved(target, cutover)
    const times = { cutMs: cutover.cutMs ?? Infinity, untilMs: Infinity }
    report(
      [
        ...stateProblems(contents, { ...this.#plan, excused }),
        ...restore.commitProblems(contents, former.commits, times),
        ...checks.lossProblems(
          move === 'promote' ? checks.acknowledged(former) : [],
          contents.logs,
        ),
        ...restore.offsetProblems(contents, former.highest),
        ...checks.savingProblems(saved, cutover),
        ...ids.flatMap((id) => (id > idMax ? [] : `Repeated producer id: ${id} after ${idMax}`)),
      ],
      `Found after the ${move}: ${JSON.stringify(cutover)}`,
    )
    this.#counts.cut += countOf(saved)
    return contents.logs
  }

  /** Makes the former source a mirror. Its clients may run until it refuses them. */
  async #reverse(former: Pipeline, left: Logs): Promise<void> {
    const [source, target] = [this.#source, this.#target]
    const from = addressesOf(source)
    this.#world.note(`reverse in ${target.name}`)
    const status = await this.#nemesis.during(target, async () => {
      if (source.site.prng.chance(0.5)) await order(source, { action: 'reverse', here: from })
      else await order(target, { action: 'reverse', options: { from } })
      await former.stop()
      return watch(target, ({ cutAgeSeconds }) => cutAgeSeconds !== null)
    })
    this.#world.note('reversed')
    const cutover = must(status.cutover, 'A reversal has a result')
    const saved = await readSaved(target, cutover)
    const records = [...checks.acknowledged(former), ...checks.readable(left)]
    report(
      [
        ...checks.lossProblems(records, await readAll(target), saved),
        ...checks.savingProblems(saved, cutover),
      ],
      `Found after the reversal: ${JSON.stringify(cutover)}`,
    )
    this.#counts.unmirrored += countOf(saved)
  }

  /** Works off the input. A queue that was ahead of its output leaves a job without a result. */
  async #finish(): Promise<void> {
    const { site } = this.#source
    await this.#pipeline.drain()
    await untilSound(site, async () => restore.backlog(await readAll(this.#source)))
    await this.#pipeline.stop()
    let logs: Logs = new Map()
    await untilSound(site, async () => {
      const contents = await readContents(site.http)
      const mirrored = await readContents(this.#target.site.http)
      logs = contents.logs
      return [
        ...stateProblems(contents, { ...this.#plan, excused }),
        ...checks.lossProblems(checks.acknowledged(this.#pipeline), logs),
        ...restore.lacks('Different mirror: it lacks', mirrored.logs, logs, ALL),
        ...restore.lacks('Different mirror: only it has', logs, mirrored.logs, ALL),
        ...restore.accountProblems(mirrored),
      ]
    })
    for (const region of this.#plan.isTiered ? this.#world.regions : []) {
      await untilSound(site, async () =>
        restore.bucketProblems(logs, await readBucket(region.site)),
      )
    }
    await watch(this.#target, ({ lagRecords }) => lagRecords === 0)
  }

  /** The source returns to a backup, and gives mirrored offsets to other records. */
  async #forget(): Promise<void> {
    const { site, hosts } = this.#source
    const target = this.#target
    const write = (key: string): Promise<unknown> =>
      persist(site, () =>
        call(site.http, 'POST topics/scratch/records', { partition: 0, key, value: key }),
      )
    const has = async ({ site: { http } }: Region, key: string): Promise<boolean> =>
      checks.readable(await readLogs(http, ['scratch'])).some((one) => one.key === key)
    const isMirrored = (key: string): Promise<boolean> => has(target, key)
    const restart = await this.#nemesis.strike(hosts, 'kill')
    const backups = hosts.map((host) => host.backUp())
    restart()
    await write('forgotten')
    await untilSound(site, async () => ((await isMirrored('forgotten')) ? [] : ['The mirror lags']))
    const restartAgain = await this.#nemesis.strike(hosts, 'kill')
    for (const putBack of backups) putBack()
    restartAgain()
    await this.#source.adopt?.()
    for (const key of ['other', 'later']) await write(key)
    await untilSound(site, async () => {
      const { problem: own } = await target.link({ action: 'status' })
      if (own?.kind === 'replaced') await target.link({ action: 'resume', acceptSource: true })
      // The bucket may have brought the record back.
      if (await has(this.#source, 'forgotten')) {
        await target.link({ action: 'resume' })
        return (await isMirrored('later')) ? [] : ['The mirror does not follow an adoption']
      }
      const { topics } = await target.link({ action: 'status' })
      if (await isMirrored('later')) report(['No prefix: the mirror continues another log'], '')
      const problem = topics.find(({ name }) => name === 'scratch')?.problem
      return problem?.kind === 'diverged' ? [] : ['The link does not report the lost record']
    })
  }
}
