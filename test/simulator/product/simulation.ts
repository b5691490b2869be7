// Simulates the whole product on one seed. plan.ts chooses the features and the faults, and the
// features share their topics: a queue or an Iceberg table may read what transactions write.
//
//   faults     The clients of all features run and misbehave while faults strike.
//   check      The faults end. Each feature checks that no promise was broken.
//   disaster   The clients run again until all disks are lost, and go on without brokers.
//   restore    The features check the restored cluster, use it, and check it again.
import { createHash } from 'node:crypto'
import { asError } from '../../../src/base/errors.ts'
import { Prng } from '../../../src/base/prng.ts'
import { withVirtualGlobals } from '../../sim/globals.ts'
import { Violation } from '../../support/violation.ts'
import { SimCluster, formatLine } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { call, persist } from '../restore/fixture.ts'
import { mend, strike } from './faults.ts'
import { iceberg } from './features/iceberg.ts'
import { intake } from './features/intake.ts'
import { keys } from './features/keys.ts'
import { queues } from './features/queues.ts'
import { pipeline, tables } from './features/reused.ts'
import { schemas } from './features/schemas.ts'
import { settings, tiering } from './features/topics.ts'
import { transactions } from './features/transactions.ts'
import { drawPlan, type FeatureName } from './plan.ts'
import { Fixture, type Feature } from './fixture.ts'

const FEATURES: Record<FeatureName, (world: Fixture) => Feature | Promise<Feature>> = {
  ...{ transactions, schemas, intake, keys, tables, pipeline },
  ...{ queues, iceberg, settings, tiering },
}

/** Kafka's clients give up within a run. */
const RETRIES = { forMs: 12_000, backoffMs: 100 }

/** Without faults, a record is archived within the longest upload lag, and a check. */
const ARCHIVING_MS = 5000

/** The result of one seed. */
export interface Outcome {
  /** Null if all checks passed. */
  readonly violation: string | null
  /** A hash of the counts, the times of all log lines and the number of events. */
  readonly trace: string
  readonly counts: Readonly<Record<string, number>>
}

/** Runs one seed. Only one simulation may run in a process at a time. */
export async function simulateProduct(seed: number, draw = drawPlan): Promise<Outcome> {
  const plan = draw(new Prng(seed))
  const network = { latencyMs: [0.1, plan.latencyMs] as const }
  const settings = (id: number) => ({
    ...plan.brokerSettings,
    ...(plan.isDiskless === true && { 'broker.rack': `rack-${id % 3}` }),
  })
  let world: Fixture | undefined
  const onStarted = (machine: Machine): void => world?.packs?.onStarted(machine)
  const options = { seed, brokers: plan.brokers, settings, network, onStarted }
  const onRejection = (error: unknown): void => world?.fail(error)
  process.on('unhandledRejection', onRejection)
  const violation = await withVirtualGlobals((adopt) =>
    SimCluster.run({ ...options, hasHttp: true, retries: RETRIES }, (cluster) => {
      adopt(cluster.clock, cluster.prng.fork())
      return run((world = new Fixture(cluster, plan)))
    }),
  ).then(
    () => null,
    (error: unknown) => (error instanceof Violation ? error.message : String(asError(error).stack)),
  )
  process.off('unhandledRejection', onRejection)
  const { counts = {}, cluster } = world ?? {}
  const lines = cluster?.logs.map(({ atMs, host, event }) => [atMs, host, event])
  const all = JSON.stringify([counts, lines, cluster?.scheduler.scheduled])
  return { violation, counts, trace: createHash('sha256').update(all).digest('hex').slice(0, 16) }
}

async function run(world: Fixture): Promise<void> {
  const { cluster, plan, site, prng } = world
  world.note('plan', { ...plan, topicSettings: undefined, recordBytes: undefined })
  world.packs?.start()
  const features: Feature[] = []
  for (const name of plan.features) features.push(await FEATURES[name](world))
  // A restore and a gateway without brokers know only the topics of the last snapshot.
  await world.create('topics/last', {})
  await persist(site, () => site.withBucket((http) => call(http, 'GET topics/last')))
  let archivedMs = -Infinity
  if (plan.strikes > 0) {
    await withClients(world, features, async () => {
      for (let left = plan.strikes; left > 0; left--) {
        await cluster.sleep(500 + prng.below(3000))
        await strike(world, plan.faults)
        await mend(world)
      }
      await cluster.sleep(1000)
    })
    archivedMs = site.wallMs()
    await check(world, features)
  }
  if (!plan.hasRestore) return
  await cluster.sleep(Math.max(0, archivedMs + ARCHIVING_MS - site.wallMs()))
  await loseAndRestore(world, features, archivedMs)
  await withClients(world, features, () => cluster.sleep(4000))
  await check(world, features)
}

async function loseAndRestore(world: Fixture, features: Feature[], archivedMs: number) {
  const { cluster, plan, site, prng } = world
  const startedMs = site.wallMs()
  // The checks of a cut compare times.
  const faults = plan.faults.filter((fault) => fault !== 'clockJump' && fault !== 'wipe')
  let lostMs = 0
  await withClients(world, features, async () => {
    await cluster.sleep(1000 + prng.below(2 * plan.cutAgeMsMax))
    if (faults.length > 0 && prng.chance(0.5)) await strike(world, faults)
    for (const machine of cluster.machines) machine.wipe()
    cluster.heal()
    cluster.bucket.faults.rates = {}
    lostMs = site.wallMs()
    world.note('disaster')
    await cluster.sleep(prng.below(5000))
  })
  for (const feature of features) await feature.lost?.()
  const atMs = prng.chance(0.2) ? lostMs - prng.below((lostMs - startedMs) / 2) : undefined
  const restore = await site.restore(atMs)
  world.note(atMs === undefined ? 'restore' : 'restore to a time', { lostMs, atMs, ...restore })
  // The first moment of a new cluster is due as late as any other. Until then the restore warns.
  const isWarned = restore.warnings.some((text) => text.startsWith('The bucket has no moments'))
  if (restore.cutMs === null && !(isWarned && lostMs - world.foundedMs < plan.cutAgeMsMax))
    throw new Violation(`No cut: ${restore.warnings.join('\n')}`)
  const disaster = { startedMs, lostMs, atMs, archivedMs, ...restore }
  for (const feature of features) await feature.restored?.(disaster)
}

/** Repeats the steps of all features during `work`. */
async function withClients(world: Fixture, features: Feature[], work: () => Promise<void>) {
  const { cluster, prng, plan } = world
  const repeat = async (step: () => Promise<unknown>): Promise<void> => {
    while (world.isRough) {
      await step().catch(world.failUnlessOutage)
      await cluster.sleep(20 + prng.below(plan.pauseMs))
    }
  }
  world.isRough = true
  for (const feature of features) feature.start?.()
  const clients = features.flatMap(({ steps = [] }) => steps.map(repeat))
  await work()
  world.isRough = false
  await Promise.all(clients)
}

async function check(world: Fixture, features: Feature[]): Promise<void> {
  const { cluster, stage } = world
  world.note('check')
  // The stalled requests arrive.
  if (world.plan.manners.includes('stalls request')) await cluster.sleep(6000)
  for (const feature of features) await feature.check()
  const [bug] = [...cluster.logged('background work failed'), ...cluster.logged('by a bug')]
  if (bug !== undefined) throw new Violation(`Logged bug: ${formatLine(bug)}`)
  if (stage.failures.length > 0) throw asError(stage.failures[0])
}
