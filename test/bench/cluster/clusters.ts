// Runs three brokers of Stratalog or Kafka on loopback. Topics have three replicas and a write
// quorum of two. Broker 1 leads the topics under load.
import { must } from '../../../src/base/assert.ts'
import { OUR_SETTINGS, measure, type Bench } from '../bench.ts'
import type { LoadMode, LoadOptions } from '../load/options.ts'
import { freePorts } from '../../support/ports.ts'
import type { Figures } from '../report.ts'
import { startOurs, type OurTarget } from '../targets/ours.ts'
import type { AckAfter, System, Target } from '../targets/target.ts'
import {
  alterCoordinatorLog,
  type Coordinator,
  awaitBrokers,
  createAssigned,
  deleteTopic,
  withClient,
} from './admin.ts'

/** The broker ids. */
export const IDS: readonly number[] = [1, 2, 3]

/** A load on one partition. */
export interface ClusterLoad {
  readonly mode: LoadMode
  readonly ackAfter: AckAfter
  readonly load: Partial<LoadOptions>
}

/** Returns a layout in which the brokers take turns to lead. */
export const spreadLayout = (partitions: number): number[][] =>
  Array.from({ length: partitions }, (_, at) => IDS.map((id) => ((id - 1 + at) % IDS.length) + 1))

/** Returns the topic settings for a durability level. */
export const topicSettings = (system: System, ackAfter: AckAfter): Record<string, string> => ({
  'min.insync.replicas': '2',
  ...(system === 'ours' && { 'ack.after': ackAfter }),
  ...(system === 'kafka' && ackAfter === 'fsync' && { 'flush.messages': '1' }),
})

/** Starts three Stratalog brokers, ordered by id. */
export async function startOurCluster(
  { plan: { parent } }: { readonly plan: Pick<Bench['plan'], 'parent'> },
  more: Readonly<Record<string, string>> = {},
): Promise<OurTarget[]> {
  const addresses = (await freePorts(IDS.length)).map((port) => `127.0.0.1:${port}`)
  const peers = addresses.map((address, at) => `${at + 1}@${address}`).join()
  const brokers = await Promise.all(
    addresses.map((address, at) => {
      const own = { 'node.id': String(at + 1), 'internal.listen': address, 'cluster.peers': peers }
      return startOurs({ parent, settings: { ...OUR_SETTINGS, ...more, ...own } })
    }),
  )
  for (const { port } of brokers) await awaitBrokers(port, IDS.length)
  return brokers
}

/** Starts three Kafka brokers. Returns null if Kafka is not selected or not installed. */
export async function startKafkaCluster({ kafka, systems, plan }: Bench): Promise<Target[] | null> {
  if (kafka === null || !systems.includes('kafka')) return null
  const brokers = await kafka.startCluster(plan.parent, IDS.length)
  for (const { port } of brokers) await awaitBrokers(port, IDS.length)
  return brokers
}

/** Kills the brokers and removes their files. */
export async function removeCluster(brokers: readonly Target[]): Promise<void> {
  await Promise.all(brokers.map((broker) => broker.stop({ kill: true })))
  for (const broker of brokers) await broker.remove()
}

/** Gives the coordinators' log the durability level of the topics under load. */
export function configureCoordinatorLog(
  brokers: readonly Target[],
  coordinator: Coordinator,
  ackAfter: AckAfter,
): Promise<void> {
  const { port, system } = must(brokers[0], 'broker')
  const never = system === 'kafka' && { 'flush.messages': String(Number.MAX_SAFE_INTEGER) }
  const settings = { ...never, ...topicSettings(system, ackAfter) }
  return withClient(port, (client) => alterCoordinatorLog(client, coordinator, settings))
}

let topics = 0

/** Runs `work` on a new topic of one partition and then deletes the topic. */
export function withReplicatedTopic<T>(
  leader: Target,
  ackAfter: AckAfter,
  work: (topic: string) => Promise<T>,
): Promise<T> {
  const topic = `bench-${topics++}`
  return withClient(leader.port, async (client) => {
    await createAssigned(client, topic, [IDS], topicSettings(leader.system, ackAfter))
    const result = await work(topic)
    await deleteTopic(client, topic)
    return result
  })
}

/** Measures a load on a new topic. CPU is the sum over the brokers, and memory their maximum. */
export function measureCluster(
  bench: Bench,
  brokers: readonly Target[],
  { mode, ackAfter, load }: ClusterLoad,
): Promise<Figures> {
  const leader = must(brokers[0], 'broker')
  const target = { ...leader, pids: brokers.map(({ pid }) => pid) }
  return withReplicatedTopic(leader, ackAfter, async (topic) => {
    const { figures } = await measure(bench, target, mode, { ...load, topic })
    const perSecond = mode === 'tail' ? (load.rate ?? 0) : figures.perSecond
    bench.say(`  ${leader.system}: ${perSecond.toFixed(0)}/s, p99 ${figures.p99Us} µs`)
    return { ...figures, perSecond }
  })
}
