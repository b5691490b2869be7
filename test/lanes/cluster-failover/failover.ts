// Measures the longest time between two acknowledgements of a partition whose leader fails. One
// idempotent librdkafka producer sends 200 records a second to each measured partition, and is
// connected to all three brokers. The cluster recovers fully between samples.
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { must } from '../../../src/base/assert.ts'
import type { Survey } from '../../../src/cluster/health/survey.ts'
import { keyValue } from '../../../src/cli/values.ts'
import { Brokers } from '../cluster/brokers.ts'
import { Load, now, QUICK_RETRIES, QUICK_TIMEOUTS } from '../cluster/load.ts'
import { CLIENTS, separate } from '../cluster/network.ts'

interface Case {
  readonly fault: 'kill' | 'pause' | 'partition'
  /** The victim is the controller in every nth sample, or never if this is 0. */
  readonly controllerEvery: number
  /** Partitions that each broker leads. The first and the last of them are measured. */
  readonly led: number
}

const CASES: Readonly<Record<string, Case>> = {
  kill: { fault: 'kill', controllerEvery: 0, led: 1 },
  'kill-controller': { fault: 'kill', controllerEvery: 1, led: 1 },
  partition: { fault: 'partition', controllerEvery: 3, led: 1 },
  pause: { fault: 'pause', controllerEvery: 3, led: 1 },
  'kill-1000': { fault: 'kill', controllerEvery: 0, led: 1000 },
}
/** Far above the targets, so that a busy machine does not fail the lane. */
const GAP_MS_MAX = 15_000

const { values } = parseArgs({
  options: {
    samples: { type: 'string', default: '3' },
    case: { type: 'string', multiple: true, default: Object.keys(CASES) },
    client: { type: 'string', multiple: true, default: [] },
  },
})
const overrides = Object.fromEntries(values.client.map((text) => keyValue(text, '--client')))
const brokers = new Brokers(3)

function ledBy({ image }: Survey, topic: string, id: number): string[] {
  const partitions = [...(image.topicByName(topic)?.partitions.values() ?? [])]
  const indexes = partitions.filter(({ leader }) => leader === id).map(({ index }) => index)
  return indexes.sort((a, b) => a - b).map((index) => `${topic}-${index}`)
}

/** Waits for full health, with each partition on its preferred leader. */
async function balanced(): Promise<Survey> {
  for (let attempts = 0; attempts < 10; attempts++) {
    const survey = await brokers.healthy()
    let misplaced = 0
    survey.image.forEachPartition(
      ({ leader, replicas }) => (misplaced += Number(leader !== replicas[0])),
    )
    if (misplaced === 0) return survey
    await brokers.cli(['cluster', 'elect']).catch((error: unknown) => brokers.note(String(error)))
  }
  throw new Error('Leadership does not return to the preferred leaders')
}

/** Returns the function that repairs the fault. */
async function inject(fault: Case['fault'], victim: number): Promise<() => void> {
  if (fault === 'partition')
    return separate([victim], [CLIENTS, ...brokers.ids.filter((id) => id !== victim)])
  if (fault === 'pause') {
    brokers.signal([victim], 'SIGSTOP')
    return () => brokers.signal([victim], 'SIGCONT')
  }
  await brokers.stop([victim], 'SIGKILL')
  return () => brokers.start([victim])
}

function longestGap({ operations }: Load, partition: string, sinceMs: number): number {
  const before = operations.findLastIndex(
    (one) => one.partition === partition && one.completedAt < sinceMs,
  )
  const times = operations
    .slice(before)
    .filter((one) => one.partition === partition)
    .map((one) => one.completedAt)
  return Math.max(...times.map((time, index) => time - (times[index - 1] ?? time)))
}

async function measure(name: string, { fault, controllerEvery, led }: Case): Promise<object> {
  await brokers.createTopic(name, { partitions: 3 * led, replicas: 3 })
  const first = await balanced()
  const probesOf = (id: number): string[] =>
    ledBy(first, name, id).filter((_, index, all) => index === 0 || index === all.length - 1)
  const settings = { ...(fault === 'kill' ? QUICK_RETRIES : QUICK_TIMEOUTS), ...overrides }
  const partitions = brokers.ids.flatMap(probesOf)
  const load = new Load(brokers, { partitions, rate: 200, settings, onlyProduces: true })
  await load.start()
  const gaps: number[] = []
  for (let sample = 1; sample <= Number(values.samples); sample++) {
    const controller = (await balanced()).quorum?.leader
    const hitsController = controllerEvery > 0 && sample % controllerEvery === 0
    const candidates = brokers.ids.filter((id) => (id === controller) === hitsController)
    const victim = must(
      candidates[sample % candidates.length],
      'A healthy cluster has a controller',
    )
    if (probesOf(victim).length === 0) throw new Error(`Broker ${victim} leads no partition`)
    await load.progress()
    // The fault must not be in step with the timers of the client or the brokers.
    await pause((sample * 137) % 400)
    const failedAt = now()
    brokers.note(`${name}: broker ${victim} fails, and the controller is ${controller}`)
    const repair = await inject(fault, victim)
    await pause(20)
    await load.progress()
    gaps.push(
      Math.round(Math.max(...probesOf(victim).map((one) => longestGap(load, one, failedAt)))),
    )
    brokers.note(`gap of ${gaps.at(-1)} ms`)
    repair()
  }
  await brokers.healthy()
  const operations = await load.finish()
  await brokers.cli(['topic', 'delete', name])
  const sorted = gaps.toSorted((a, b) => a - b)
  const [p50, p99, max = 0] = [0.5, 0.99, 1].map(
    (share) => sorted[Math.ceil(share * gaps.length) - 1],
  )
  console.log(JSON.stringify({ case: name, gapsMs: gaps, settings, operations }))
  if (max > GAP_MS_MAX) throw new Error(`Writes stopped for ${max} ms`)
  return { p50, p99, max }
}

await brokers.run(async () => {
  brokers.start(brokers.ids)
  await brokers.healthy()
  const gapsMs: Record<string, object> = {}
  for (const name of values.case) {
    const chosen = CASES[name]
    if (chosen === undefined)
      throw new Error(`--case takes one of ${Object.keys(CASES).join(', ')}`)
    gapsMs[name] = await measure(name, chosen)
  }
  return { lane: 'cluster-failover', samples: values.samples, gapsMs }
})
