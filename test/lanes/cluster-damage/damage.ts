// Damages one file of one broker in each round, while another broker is down or lagging, and
// restarts them in random order. Like a process supervisor, the lane only starts brokers. No record
// may be lost, doubled or moved, and every replica must be whole soon after all brokers are up.
import { readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import {
  type Corruption,
  drawCorruption,
  type Snapshot,
} from '../../simulator/faults/corruption.ts'
import { pick, sample } from '../../simulator/plan.ts'
import { Brokers, until } from '../cluster/brokers.ts'
import { Load, QUICK_TIMEOUTS } from '../cluster/load.ts'
import { separate } from '../cluster/network.ts'

/** A broker may stop when it finds damage. If it keeps doing so, it needs an operator. */
const EXITS_MAX = 2
const HOLDS = ['SIGKILL', 'SIGTERM', 'SIGSTOP', 'cut'] as const
/** A client may stay with a broker that is cut off from its peers, for as long as the cut lasts. */
const CUT_PROGRESS_MS = 10_000

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '100' },
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: 'Infinity' },
    'heal-seconds': { type: 'string', default: '30' },
    rate: { type: 'string', default: '20' },
  },
})
const prng = new Prng(Number(values.seed))
const healLimitMs = Number(values['heal-seconds']) * 1000
const brokers = new Brokers(3)
const counts: Record<string, number> = {}
const count = (name: string): void => void (counts[name] = (counts[name] ?? 0) + 1)

type Comeback = () => void

const dataOf = (id: number): string => join(brokers.diskOf(id), 'data')

/** Suspends a broker during `act`, so that its files stand still. */
async function whileStill<T>(id: number, act: () => T): Promise<T> {
  brokers.signal([id], 'SIGSTOP')
  await pause(10)
  const result = act()
  brokers.signal([id], 'SIGCONT')
  return result
}

function snapshotOf(id: number): Snapshot {
  const paths = readdirSync(dataOf(id), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
  return new Map(paths.sort().map((path) => [relative(dataOf(id), path), readFileSync(path)]))
}

/** Changes the file in place, so that a process that has it open sees the damage. */
function apply(id: number, { path, content }: Corruption): void {
  const file = join(dataOf(id), path)
  if (content === null) return rmSync(file)
  writeFileSync(file, content, { flag: 'r+' })
  truncateSync(file, content.length)
}

async function stop(id: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<Comeback> {
  await brokers.stop([id], signal)
  return () => brokers.start([id])
}

/** Makes a broker miss records. */
async function holdBack(id: number, how: (typeof HOLDS)[number]): Promise<Comeback> {
  brokers.note(`broker ${id} is held back by ${how}`)
  if (how === 'SIGKILL' || how === 'SIGTERM') return stop(id, how)
  if (how === 'cut')
    return separate(
      [id],
      brokers.ids.filter((other) => other !== id),
    )
  brokers.signal([id], 'SIGSTOP')
  return () => brokers.signal([id], 'SIGCONT')
}

/** Damages a file of `victim`. Resolves when all brokers are started again. */
async function strike(victim: number, load: Load): Promise<void> {
  const [lagging = 0, witness = 0] = sample(prng, brokers.ids, 3).filter((id) => id !== victim)
  const earlier = await whileStill(victim, () => snapshotOf(victim))
  const how = pick(prng, HOLDS)
  const comebacks = [await holdBack(lagging, how)]
  // These records are acknowledged by the victim and the witness alone.
  const progress = prng.chance(0.7) ? load.progress() : pause(prng.below(500))
  const limit = how === 'cut' ? [pause(CUT_PROGRESS_MS, null, { ref: false })] : []
  await Promise.race([progress, ...limit])
  const moment = pick(prng, ['SIGKILL', 'SIGTERM', 'running'] as const)
  if (moment !== 'running') comebacks.push(await stop(victim, moment))
  brokers.tolerateExits(victim)
  await whileStill(victim, () => {
    const damage = must(drawCorruption(prng, snapshotOf(victim), earlier), 'A broker has files')
    apply(victim, damage)
    const { way, at, path, kind } = damage
    brokers.note(`damage: ${way} at ${at} of ${path} on broker ${victim} (${moment})`)
    for (const name of [kind, way, moment]) count(name)
  })
  if (moment === 'running') {
    await pause(prng.below(500))
    if (prng.chance(0.6)) comebacks.push(await stop(victim, 'SIGKILL'))
  }
  // Without the last good copy, the damaged and the lagging broker must wait.
  const killsWitness = prng.chance(0.4)
  if (killsWitness) comebacks.push(await stop(witness, 'SIGKILL'))
  for (const comeBack of sample(prng, comebacks, Infinity)) {
    comeBack()
    await pause(prng.below(killsWitness ? 2000 : 300))
  }
}

/** Restarts the victim if it exits. Returns the time until all replicas and files were whole. */
async function heal(victim: number): Promise<number> {
  const startMs = performance.now()
  let exits = 0
  await until(
    'the cluster to heal',
    async () => {
      if (brokers.isRunning(victim)) {
        const problems = await brokers.problems()
        if (problems.length > 0) return problems
        return brokers.verify(victim).catch((error: unknown) => [String(error)])
      }
      if (++exits > EXITS_MAX) throw new Error(`Broker ${victim} does not start by itself`)
      count('exit')
      brokers.start([victim])
      return [`broker ${victim} has exited`]
    },
    healLimitMs,
  )
  brokers.tolerateExits(null)
  const healMs = Math.round(performance.now() - startMs)
  if (healMs > healLimitMs) throw new Error(`The cluster took ${healMs} ms to heal`)
  brokers.note(`healed in ${healMs} ms`)
  return healMs
}

async function createTopics(): Promise<string[]> {
  const rolls = 'segment.ms=5000'
  const tiering = ['remote.storage.enable=true', 'local.retention.ms=20000', rolls]
  return [
    ...(await brokers.createTopic('rolling', { partitions: 3, replicas: 3 }, [rolls])),
    ...(await brokers.createTopic('growing', { partitions: 1, replicas: 3 })),
    ...(await brokers.createTopic('tiered', { partitions: 1, replicas: 3 }, tiering)),
  ]
}

await brokers.run(async () => {
  brokers.settings.push(
    'journal.file.bytes=1048576',
    'offsets.topic.num.partitions=1',
    'log.scrub.interval.ms=10000',
    'log.retention.check.interval.ms=1000',
    'metadata.log.max.record.bytes.between.snapshots=16384',
  )
  brokers.start(brokers.ids)
  await brokers.healthy()
  const load = new Load(brokers, {
    partitions: await createTopics(),
    rate: Number(values.rate),
    settings: QUICK_TIMEOUTS,
    hasStaleLeaders: true,
  })
  await load.start()
  let healMsMax = 0
  let round = 0
  for (; round < Number(values.rounds) && process.uptime() < Number(values.seconds); round++) {
    const victim = pick(prng, brokers.ids)
    brokers.note(`round ${round}`)
    await strike(victim, load)
    healMsMax = Math.max(healMsMax, await heal(victim))
    await load.progress()
  }
  await load.delivery()
  await brokers.cli(['cluster', 'verify'])
  brokers.expectNoDeclaredLoss()
  const operations = await load.finish()
  return { lane: 'cluster-damage', ...values, rounds: round, healMsMax, counts, operations }
})
