// Rows that watch a cluster under load: how far followers lag, and whether load alone causes
// elections or failovers.
import { must } from '../../../src/base/assert.ts'
import { Client } from '../../broker/fixture.ts'
import { Api } from '../../broker/requests.ts'
import { measure, type Row } from '../bench.ts'
import { atMost, medianFigures, type Figures } from '../report.ts'
import { createAssigned, withClient } from './admin.ts'
import { IDS, measureCluster, removeCluster, spreadLayout, startOurCluster } from './clusters.ts'
import { topicSettings, withReplicatedTopic } from './clusters.ts'
import { FULL_LOAD } from './speed.ts'

const TOPIC = 'bench-steady'
const MiB = 1024 * 1024
/** Retention bounds each broker's log, however long the run is. */
const RETENTION = { 'retention.bytes': String(512 * MiB), 'segment.bytes': String(128 * MiB) }

/** A histogram's cumulative counts by upper bound, ascending. */
export type Buckets = ReadonlyMap<number, number>

async function lagBuckets(httpPort: number): Promise<Buckets> {
  const text = await (await fetch(`http://127.0.0.1:${httpPort}/metrics`)).text()
  const lines = text.matchAll(/^stratalog_replication_lag_seconds_bucket\{le="(.+)"\} (\d+)/gm)
  return new Map(
    [...lines].map(([, le, count]) => [le === '+Inf' ? Infinity : Number(le), Number(count)]),
  )
}

/** Returns the upper bound of the bucket that holds the p99 of the samples between two scrapes. */
export function p99Between(before: Buckets, after: Buckets): number {
  const added = (bound: number): number => (after.get(bound) ?? 0) - (before.get(bound) ?? 0)
  if (added(Infinity) === 0) throw new Error('The histogram has no new samples')
  return [...after.keys()].find((bound) => added(bound) >= 0.99 * added(Infinity)) ?? Infinity
}

const lagRow: Row = {
  name: 'cluster-lag',
  title: 'three brokers, 16 KiB, 16 × 4 at half the maximum rate',
  run: async (bench) => {
    const brokers = await startOurCluster(bench)
    const leader = must(brokers[0], 'broker')
    const rate = Math.round((await measureCluster(bench, brokers, FULL_LOAD)).perSecond / 2)
    const report = await withReplicatedTopic(leader, 'write', async (topic) => {
      const before = await lagBuckets(leader.httpPort)
      const { figures } = await measure(bench, leader, 'produce', {
        ...FULL_LOAD.load,
        rate,
        topic,
      })
      const lagMs = p99Between(before, await lagBuckets(leader.httpPort)) * 1000
      return { figures: { ours: figures }, checks: [atMost('lag p99 at most', lagMs, 100, 'ms')] }
    })
    await removeCluster(brokers)
    return report
  },
}

/** Returns the Raft term, the sum of the topic's leader epochs, and the leader of partition 0. */
async function epochsAt(port: number): Promise<{ term: number; epochs: number; leader: number }> {
  const client = await Client.connect({ host: '127.0.0.1', port })
  const log = { topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }
  const quorum = await client.call(Api.describeQuorum, 1, { topics: [log] })
  const { topics } = await client.call(Api.metadata, 9, { topics: [{ name: TOPIC }] })
  await client.close()
  const { partitions } = must(topics[0], 'topic')
  const term = quorum.topics[0]?.partitions[0]?.leaderEpoch ?? 0
  if (term <= 0) throw new Error('The cluster has no controller')
  return {
    term,
    epochs: partitions.reduce((sum, { leaderEpoch }) => sum + leaderEpoch, 0),
    leader: partitions.find(({ partitionIndex }) => partitionIndex === 0)?.leaderId ?? -1,
  }
}

const steadyRow: Row = {
  name: 'cluster-steady',
  title: 'three brokers, 16 KiB, 16 × 4, with 512 MiB of retention and no pause between rounds',
  run: async (bench) => {
    const brokers = await startOurCluster(bench, { 'log.retention.check.interval.ms': '1000' })
    const { port } = must(brokers[0], 'broker')
    const pids = brokers.map(({ pid }) => pid)
    const settings = { ...topicSettings('ours', 'write'), ...RETENTION }
    // Each broker leads a partition, so fencing any of them raises a leader epoch.
    await withClient(port, (client) =>
      createAssigned(client, TOPIC, spreadLayout(IDS.length), settings),
    )
    const first = await epochsAt(port)
    let last = first
    const all: Figures[] = []
    for (let round = 0; round < bench.plan.rounds; round++) {
      const target = { ...must(brokers[last.leader - 1], 'leader'), pids }
      await measure(bench, target, 'produce', { ...FULL_LOAD.load, topic: TOPIC, warmup: 0 }).then(
        ({ figures }) => all.push(figures),
        (error: unknown) => bench.say(String(error)),
      )
      last = await epochsAt(port)
      bench.say(
        `  ${all.at(-1)?.perSecond.toFixed(0) ?? 0}/s, term ${last.term}, epochs ${last.epochs}`,
      )
    }
    await removeCluster(brokers)
    return {
      figures: { ours: medianFigures(all) },
      checks: [
        atMost('elections', last.term - first.term, 0, ''),
        atMost('new leader epochs', last.epochs - first.epochs, 0, ''),
        atMost('failed rounds', bench.plan.rounds - all.length, 0, ''),
      ],
    }
  },
}

/** The rows, in the order in which they run. */
export const clusterStabilityRows: readonly Row[] = [lagRow, steadyRow]
