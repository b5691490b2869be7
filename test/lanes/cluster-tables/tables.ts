// Applies one fault in each round while clients use a compacted table, and checks their histories.
// Each run also proves that the checker finds a stale read, and times the failover after SIGKILL.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import { Prng } from '../../../src/base/prng.ts'
import { pick } from '../../simulator/plan.ts'
import { FileDamage } from '../cluster-damage/file-damage.ts'
import { Brokers } from '../cluster/brokers.ts'
import { outagesOf } from '../cluster/outages.ts'
import { Clients, PARTITIONS } from './clients.ts'
import { type History, verdictsOf, withStaleRead } from './history.ts'
import { TABLE } from './requests.ts'

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: 'Infinity' },
    seconds: { type: 'string', default: 'Infinity' },
    seed: { type: 'string', default: '1' },
    consistency: { type: 'string', default: 'linearizable' },
  },
})
const HEAL_MS_MAX = 90_000
/** The faults of the first rounds, from a place that the seed picks. The later ones are random. */
const OPENING = ['failover', 'partition', 'pause', 'index-damage', 'damage']

const prng = new Prng(Number(values.seed))
const brokers = new Brokers(3)
const damage = new FileDamage(brokers, prng)
const outages = outagesOf(brokers, prng)
const clients = new Clients(brokers, prng.fork(), values.consistency)
const failovers: { readMs: number; writeMs: number }[] = []

function healthy(): ReturnType<Brokers['healthy']> {
  clients.isCalm = true
  return brokers.healthy().finally(() => (clients.isCalm = false))
}

/** Applies a fault to the leader of a partition, and undoes it. */
async function strike(fault: string): Promise<void> {
  const { image } = await healthy()
  const partition = prng.below(PARTITIONS)
  const { leader } = must(image.topicByName(TABLE)?.partitions.get(partition), 'The table exists')
  const others = brokers.ids.filter((id) => id !== leader)
  brokers.note(`${fault} of broker ${leader}`)
  if (fault === 'failover') {
    const kill = (): Promise<void> => brokers.stop([leader], 'SIGKILL')
    failovers.push(await clients.pausesAfter(kill, partition, pick(prng, others)))
    brokers.start([leader])
  } else if (fault.endsWith('damage')) {
    await damage.strike(leader, clients, fault === 'damage' ? '' : 'tables/')
    await damage.heal(leader, HEAL_MS_MAX)
  } else {
    const repair = await must(outages[fault], 'The fault exists')([leader], others)
    // A deposed leader must get reads after its successor has accepted writes.
    await Promise.race([clients.progress(), pause(10_000, null, { ref: false })])
    await pause(prng.below(1000))
    repair()
  }
  await clients.progress()
}

/** Throws unless all histories are linearizable. Returns the number of planted stale reads. */
function check(histories: readonly History[]): number {
  const verdicts = verdictsOf(histories, brokers.directory)
  const failed = histories.flatMap((history, at) =>
    verdicts[at] === 'Ok' ? [] : [{ verdict: verdicts[at], ...history }],
  )
  if (failed.length > 0) {
    writeFileSync(join(brokers.directory, 'histories.json'), JSON.stringify(failed))
    const list = failed.map(({ name, verdict }) => `${name} is ${verdict}`).join(', ')
    throw new Error(`Not linearizable: ${list}. See histories.json and the HTML files.`)
  }
  const planted = histories.flatMap((history) => withStaleRead(history) ?? []).slice(0, 4)
  if (planted.length === 0 || verdictsOf(planted).some((verdict) => verdict !== 'Illegal')) {
    throw new Error('The checker has missed a planted stale read')
  }
  return planted.length
}

const logged = (pattern: RegExp): number =>
  brokers.ids
    .flatMap((id) => readFileSync(join(brokers.directory, `broker${id}.log`), 'utf8').split('\n'))
    .filter((line) => pattern.test(line)).length

await brokers.run(async () => {
  brokers.settings.push(
    'journal.file.bytes=1048576',
    'transaction.state.log.num.partitions=3',
    'log.cleaner.backoff.ms=1000',
    'log.retention.check.interval.ms=1000',
    'log.scrub.interval.ms=10000',
    'leader.imbalance.check.interval.seconds=3',
  )
  brokers.start(brokers.ids)
  await brokers.healthy()
  await brokers.createTopic(TABLE, { partitions: PARTITIONS, replicas: 3 }, [
    ...['cleanup.policy=compact', 'table.enable=true', 'table.history.ms=0', 'segment.ms=3000'],
    ...['min.cleanable.dirty.ratio=0.01', 'delete.retention.ms=5000'],
  ])
  await clients.start()
  const faults: Record<string, number> = {}
  const later = [...OPENING, ...OPENING, ...Object.keys(outages)]
  for (let round = 0; round < Number(values.rounds); round++) {
    if (process.uptime() > Number(values.seconds)) break
    const opening = OPENING[(round + Number(values.seed) - 1) % OPENING.length]
    const fault = (round < OPENING.length && opening) || pick(prng, later)
    await strike(fault)
    faults[fault] = (faults[fault] ?? 0) + 1
  }
  await healthy()
  const histories = await clients.finish()
  const staleReadsFound = check(histories)
  brokers.expectNoDeclaredLoss()
  return {
    ...{ lane: 'cluster-tables', seed: values.seed, faults, damage: damage.counts, failovers },
    ...{ compactions: logged(/compacted/), histories: histories.length, staleReadsFound },
    operations: clients.counts,
  }
})
