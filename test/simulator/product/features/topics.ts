// The features that work on the topics of the others: changes of settings, and the tier.
import { Api } from '../../../broker/requests.ts'
import { alter } from '../../directed/support.ts'
import { pick, sample } from '../../plan.ts'
import { bucketProblems } from '../../restore/checks.ts'
import { readLogs } from '../../restore/contents.ts'
import { untilSound } from '../../restore/drill.ts'
import { PARTITIONS } from '../../restore/layout.ts'
import type { Feature, Fixture } from '../fixture.ts'

const CHANGES = {
  'compression.type': ['producer', 'gzip', 'zstd', 'uncompressed'],
  'segment.ms': ['1000', '5000', '600000'],
  'tier.upload.max.lag.ms': ['1000', '2000'],
  'message.timestamp.type': ['CreateTime', 'LogAppendTime'],
  'replication.mode': ['majority', 'strong'],
}
const MODES = { 'storage.mode': ['disk', 'bucket'] }

/** An operator changes settings and moves partitions. All brokers end with the last values. */
export function settings(world: Fixture): Feature {
  const { cluster, prng, site } = world
  const { client } = cluster
  const wanted = new Map(world.topics.map(({ name }) => [name, new Map<string, string>()]))
  const change = async (): Promise<void> => {
    const [topic, values] = pick(prng, [...wanted])
    const configs = cluster.running[0]?.broker.member.image().topicByName(topic)?.configs
    const switches = configs?.has('storage.mode') === true && prng.chance(0.5)
    const [name, choices] = pick(prng, Object.entries(switches ? MODES : CHANGES))
    const value = pick(prng, choices)
    values.delete(name)
    world.note('setting', { topic, name, value })
    await alter(cluster, topic, { [name]: value })
    values.set(name, value)
  }
  const move = async (): Promise<void> => {
    const replicas = sample(prng, cluster.running, 3).map(({ id }) => id)
    if (replicas.length < 3) return
    const partitions = [{ partitionIndex: pick(prng, PARTITIONS), replicas }]
    const topics = [{ name: pick(prng, world.topics).name, partitions }]
    world.note('move', { topics })
    const body = { timeoutMs: 5000, topics }
    await client.call(client.anyBroker(), Api.alterPartitionReassignments, 0, body)
  }
  function* problems(): Generator<string, void> {
    for (const { id, broker } of cluster.running) {
      for (const [topic, values] of wanted) {
        const found = broker.member.image().topicByName(topic)?.configs
        for (const [name, value] of values) {
          if (found?.get(name) === value) world.count('checked settings')
          else yield `Broker ${id} lacks ${name}=${value} in ${topic}`
        }
      }
    }
  }
  return {
    steps: [() => cluster.sleep(prng.below(2000)).then(prng.chance(0.7) ? change : move)],
    check: () => untilSound(site, () => Promise.resolve(problems())),
    restored() {
      for (const values of wanted.values()) values.clear()
    },
  }
}

/** A gateway without brokers comes to read the same records as the brokers. */
export function tiering(world: Fixture): Feature {
  const { cluster, site, packs } = world
  const check = async (): Promise<void> => {
    const names = world.topics.filter(({ isTiered }) => isTiered).map(({ name }) => name)
    for (const name of names) {
      const logs = new Map([[name, await world.read(name)]])
      const readBucket = () => site.withBucket((http) => readLogs(http, [name]))
      await untilSound(site, async () => bucketProblems(logs, await readBucket()))
      world.count('checked archived records', logs.get(name)?.length)
      const { topicId } = world.ref(name)
      const starts = cluster.running.map(({ broker }) => broker.partitions?.get(topicId, 0))
      if (starts.some((one) => (one?.log.localStart ?? 0) > 0)) world.count('evicted segment')
    }
    if (packs !== null) await untilSound(site, () => Promise.resolve(packs.leftovers().values()))
  }
  return { check }
}
