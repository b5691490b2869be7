// Damages a file in each round, under load. No record may be lost, doubled or moved, and every
// replica must be whole soon after all brokers are up.
import { parseArgs } from 'node:util'
import { Prng } from '../../../src/base/prng.ts'
import { pick } from '../../simulator/plan.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, QUICK_TIMEOUTS } from '../cluster/load.ts'
import { FileDamage } from './file-damage.ts'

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
const damage = new FileDamage(brokers, prng)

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
    await damage.strike(victim, load)
    healMsMax = Math.max(healMsMax, await damage.heal(victim, healLimitMs))
    await load.progress()
  }
  await load.delivery()
  await brokers.cli(['cluster', 'verify'])
  brokers.expectNoDeclaredLoss()
  const operations = await load.finish()
  const { counts } = damage
  return { lane: 'cluster-damage', ...values, rounds: round, healMsMax, counts, operations }
})
