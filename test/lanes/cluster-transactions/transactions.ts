// Runs librdkafka, Java and the simulator's transactional clients against brokers, on local,
// compacted and tiered topics. Each round brings an outage or a damaged file. librdkafka also
// follows every partition and does the final read, so the verdict is that of a real consumer.
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createNetwork } from '../../../src/platform/network.ts'
import { History } from '../../history/history.ts'
import { SimClient } from '../../simulator/client.ts'
import { pick, sample } from '../../simulator/plan.ts'
import { unpadded } from '../../simulator/workload/consumer.ts'
import type { Surroundings, Target } from '../../simulator/workload/transactions/surroundings.ts'
import { TransactionWorkload } from '../../simulator/workload/transactions/workload.ts'
import { untilNone } from '../../support/wait.ts'
import { FileDamage } from '../cluster-damage/file-damage.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, QUICK_TIMEOUTS, now } from '../cluster/load.ts'
import { addressOf } from '../cluster/network.ts'
import { outagesOf } from '../cluster/outages.ts'

const APPLICATIONS = 6
const COMMITS_PER_ROUND = 400
/** The producers of each real client in a run with `--real`. */
const TRANSACTORS = 4
const REAL_PER_ROUND = 1000
const ROUND_MS = 10_000
/** Two paused followers make a leader store batches that it cannot acknowledge. */
const VICTIMS: Readonly<Record<string, number[]>> = { kill: [1, 1, 2, 3], pause: [1, 2] }
const COMPACTED = [
  'cleanup.policy=compact',
  'segment.ms=2000',
  'min.cleanable.dirty.ratio=0.01',
  'delete.retention.ms=1000',
]
const TIERED = [
  'remote.storage.enable=true',
  'segment.ms=2000',
  'tier.upload.max.lag.ms=1000',
  'local.retention.ms=1000',
]
const TOPICS = [
  { name: 'local', plan: { storage: 'local' }, settings: ['segment.ms=20000'] },
  { name: 'compacted', plan: { storage: 'compacted', hasTombstones: true }, settings: COMPACTED },
  { name: 'tiered', plan: { storage: 'tiered' }, settings: TIERED },
] as const

const DISKLESS = [
  'default.storage.mode=bucket',
  'diskless.upload.interval.ms=10',
  'diskless.collect.interval.ms=1000',
]

const zoneOf = (id: number): string => `zone-${id}`

const { values } = parseArgs({
  options: {
    transactions: { type: 'string', default: '20000' },
    diskless: { type: 'boolean', default: false },
    real: { type: 'string' },
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: 'Infinity' },
    'heal-seconds': { type: 'string', default: '30' },
  },
})
const isReal = values.real !== undefined
if (isReal) must(process.env['LANE_KAFKA_JARS'], 'The Java clients are installed')
const prng = new Prng(Number(values.seed))
const brokers = new Brokers(3)
const damage = new FileDamage(brokers, prng)
// After a cut, TCP could deliver an old EndTxn of librdkafka, which version 1 does not survive.
const outages = Object.entries(outagesOf(brokers, prng)).filter(([name]) => name !== 'isolate')
const counts: Record<string, number> = {}
const count = (name: string): void => void (counts[name] = (counts[name] ?? 0) + 1)
const tasks = new Set<string>()
let isEnding = false
/** A scrub yields to producers, so they slow down while the lane waits for one. */
let isHealing = false

async function createTargets(): Promise<Target[]> {
  const size = { partitions: 2, replicas: 3 }
  await Promise.all(TOPICS.map(({ name, settings }) => brokers.createTopic(name, size, settings)))
  const { image } = await brokers.healthy()
  return TOPICS.flatMap(({ name, plan }) => {
    const topic = { name, plan, topicId: must(image.topicByName(name), 'The topic exists').id }
    return [0, 1].map((index) => ({
      topic,
      index,
      name: `${name}-${index}`,
      trim: { requested: 0 },
    }))
  })
}

function stageOf(targets: readonly Target[]): Surroundings {
  const [network, clock, own] = [createNetwork(), createClock(), prng.fork()]
  return {
    prng: own,
    clock,
    history: new History(now),
    targets,
    timeoutMsMax: 3000,
    requestMs: 5,
    valueBytes: 200,
    hasClockJumps: false,
    isEnding: () => isEnding,
    newClient() {
      const client = new SimClient(network, clock, () => [pick(own, brokers.ids)], addressOf)
      client.requestTimeoutMs = pick(own, [1000, 3000])
      if (values.diskless && own.chance(0.7))
        client.clientId = `app-${own.uint32()},stratalog_az=${zoneOf(pick(own, brokers.ids))}`
      return client
    },
    think: () => pause(own.below(isHealing ? 4000 : 200)),
    backOff: (failures) => pause(own.below(Math.min(500, 20 << Math.min(failures, 5)))),
    spawn(name, task) {
      tasks.add(name)
      void task.then(() => tasks.delete(name))
    },
    count,
    watchEpoch: () => () => false,
  }
}

async function outage([name, fault]: (typeof outages)[number]): Promise<void> {
  const others = sample(prng, brokers.ids, Infinity)
  const victims = others.splice(0, pick(prng, VICTIMS[name] ?? [1]))
  brokers.note(`${name} ${victims.join()}`)
  const repair = await fault(victims, others)
  // Silence causes a failover only if it outlasts the session timeout of 1.5 s.
  await pause(/kill|restart/.test(name) ? prng.below(1000) : 1000 + prng.below(2000))
  repair()
  count(name)
  await brokers.healthy()
}

/** Waits for the commits of one round. A slow machine gets by with a tenth of them. */
async function commits(): Promise<void> {
  const committed = (): number =>
    (counts['commit in version 1'] ?? 0) + (counts['commit in version 2'] ?? 0)
  const [before, lateMs] = [committed(), now() + ROUND_MS]
  const wanted = (): number => COMMITS_PER_ROUND / (now() > lateMs ? 10 : 1)
  await untilNone('commits', () => (committed() - before < wanted() ? [...tasks] : []))
}

/** Alternates kills and pauses until the real clients have ended `wanted` transactions. */
async function realRounds({ operations }: Load, wanted: number): Promise<void> {
  const ended = (): number =>
    operations.filter(({ kind, outcome }) => kind === 'end' && outcome === 'ok').length
  const faults = outages.filter(([name]) => name in VICTIMS)
  for (let round = 0; ended() < wanted && process.uptime() < Number(values.seconds); round++) {
    const [before, lateMs] = [ended(), now() + 3 * ROUND_MS]
    const isDue = (): boolean => ended() - before >= (now() > lateMs ? 1 : REAL_PER_ROUND)
    await untilNone('transactions', () => (isDue() ? [] : ['librdkafka and Java']))
    await outage(must(faults[round % faults.length], 'A fault exists'))
  }
}

await brokers.run(async () => {
  brokers.settings.push(
    'journal.file.bytes=1048576',
    'offsets.topic.num.partitions=2',
    'transaction.state.log.num.partitions=3',
    'log.cleaner.backoff.ms=1000',
    'log.scrub.interval.ms=10000',
    'log.retention.check.interval.ms=1000',
    'leader.imbalance.check.interval.seconds=3',
  )
  if (values.diskless) {
    brokers.settings.push(...DISKLESS)
    brokers.rackOf = zoneOf
  }
  brokers.start(brokers.ids)
  await brokers.healthy()
  const stage = stageOf(await createTargets())
  const partitions = stage.targets.map(({ name }) => name)
  const load = new Load(brokers, {
    partitions,
    rate: isReal ? 500 : 50,
    transactors: isReal ? TRANSACTORS : 1,
    settings: {
      ...QUICK_TIMEOUTS,
      ...(values.diskless && {
        'client.id': `load,stratalog_az=${zoneOf(1)}`,
        // A broker drops a transactional batch whose upload outlasts this.
        'request.timeout.ms': 1000,
      }),
    },
    hasTransactions: true,
  })
  const workload = new TransactionWorkload(stage)
  workload.start(isReal ? 0 : APPLICATIONS)
  await load.start()
  const isDone = (): boolean =>
    (counts['transaction'] ?? 0) >= Number(values.transactions) ||
    process.uptime() > Number(values.seconds)
  if (isReal) await realRounds(load, Number(values.real))
  // Even a short run has a kill and a damaged file.
  for (let round = 0; !isReal && (round < 2 || !isDone()); round++) {
    await commits()
    if (round % 3 === 1) {
      const victim = pick(prng, brokers.ids)
      await damage.strike(victim, load)
      isHealing = true
      await damage.heal(victim, Number(values['heal-seconds']) * 1000)
      isHealing = false
      count('damage')
    } else
      await outage(
        pick(prng, round % 3 === 0 ? outages.filter(([name]) => name === 'kill') : outages),
      )
  }
  workload.declareCalm()
  isEnding = true
  await Promise.all([load.stop(), untilNone('the clients to stop', () => [...tasks])])
  await workload.settle()
  for (const target of stage.targets) {
    const read = stage.history.invoke('checker', target.name, { kind: 'final-read' })
    read.ok({ records: unpadded(await workload.readAll(target)) })
  }
  brokers.expectNoDeclaredLoss()
  const operations = await load.finish(stage.history.operations)
  return { lane: 'cluster-transactions', ...values, counts, damage: damage.counts, operations }
})
