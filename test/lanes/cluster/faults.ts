// Applies one fault to a random subset of the brokers in each round. Some rounds begin before the
// cluster has recovered from the previous one. After the others, every partition must accept writes
// and every replica must catch up. The history of all rounds goes through the checker.
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { Brokers } from './brokers.ts'
import { Load, QUICK_TIMEOUTS } from './load.ts'
import { outagesOf } from './outages.ts'

const { values } = parseArgs({
  options: {
    brokers: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '8' },
    seed: { type: 'string', default: '1' },
    seconds: { type: 'string', default: 'Infinity' },
    rate: { type: 'string', default: '30' },
  },
})
const prng = new Prng(Number(values.seed))
const brokers = new Brokers(Number(values.brokers))
const FAULTS = outagesOf(brokers, prng)
/** Faults that may hit all brokers at once. On one broker, they must not stop any partition. */
const TOTAL = ['kill', 'restart', 'pause', 'isolate']

function shuffled<T>(items: readonly T[]): T[] {
  const ranked = items.map((item) => ({ item, rank: prng.float() }))
  return ranked.sort((a, b) => a.rank - b.rank).map(({ item }) => item)
}

async function createTopics(): Promise<string[]> {
  const count = brokers.ids.length
  const small = { partitions: 2, replicas: 3 }
  const tiering = [
    'remote.storage.enable=true',
    'tier.upload.max.lag.ms=2000',
    'local.retention.ms=1000',
  ]
  return [
    ...(await brokers.createTopic('fsync', { partitions: count, replicas: count })),
    ...(await brokers.createTopic('write', small, ['ack.after=write'])),
    ...(await brokers.createTopic('strong', small, ['replication.mode=strong'])),
    ...(await brokers.createTopic('tiered', small, tiering)),
  ]
}

await brokers.run(async () => {
  brokers.settings.push(
    'journal.file.bytes=4194304',
    'offsets.topic.num.partitions=3',
    'log.retention.check.interval.ms=1000',
    'leader.imbalance.check.interval.seconds=3',
  )
  brokers.start(brokers.ids)
  await brokers.healthy()
  const partitions = await createTopics()
  const load = new Load(brokers, {
    partitions,
    rate: Number(values.rate),
    settings: QUICK_TIMEOUTS,
    hasStaleLeaders: true,
  })
  await load.start()
  const rounds = Number(values.rounds)
  const plan = Array.from({ length: rounds }, () => shuffled(Object.entries(FAULTS))).flat()
  const faults: Record<string, number> = {}
  for (const [round, [name, fault]] of plan.slice(0, rounds).entries()) {
    if (process.uptime() > Number(values.seconds)) break
    const recovers = prng.chance(0.6)
    if (recovers) await Promise.all([brokers.healthy(), load.progress(), load.delivery()])
    else await pause(prng.below(800))
    const others = shuffled(brokers.ids)
    const victimsMax = TOTAL.includes(name) ? others.length : others.length - 1
    const victims = others.splice(0, prng.chance(0.4) ? 1 : 1 + prng.below(victimsMax))
    brokers.note(`round ${round}: ${name} ${victims.join()} (others ${others.join()})`)
    const repair = await fault(victims, others)
    // Silence causes a failover only if it outlasts the session timeout of 1.5 s.
    const isSilent = !/kill|restart/.test(name)
    if (recovers && victims.length === 1 && TOTAL.includes(name)) await load.progress()
    else await pause(isSilent ? 1000 + prng.below(2000) : prng.below(500))
    repair()
    brokers.note('repaired')
    faults[name] = (faults[name] ?? 0) + 1
  }
  await Promise.all([brokers.healthy(), load.progress(), load.delivery()])
  let epochs = 0
  const { image } = await brokers.survey()
  image.forEachPartition(({ leaderEpoch }) => (epochs += leaderEpoch))
  const done = Object.values(faults).reduce((sum, count) => sum + count, 0)
  return {
    lane: 'cluster',
    ...values,
    rounds: done,
    faults,
    epochs,
    operations: await load.finish(),
  }
})
