// A restore drill's transactional producer on a simulated cluster, in either transaction version.
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { Api, produceBody, type TopicRef } from '../../broker/requests.ts'
import { Producer } from '../../services/transactions/producer.ts'
import { succeeded } from '../client.ts'
import type { SimCluster } from '../cluster.ts'
import { encodeBatch } from '../records.ts'
import { Unavailable, type KafkaProducer, type NewRecord, type Transaction } from './fixture.ts'

/** A transaction that a fault has orphaned blocks readers and uploads for this long. */
const TIMEOUT_MS = 4000

/** Starts a producer. After a failure it must be replaced. */
export async function startProducer(cluster: SimCluster, id: string): Promise<KafkaProducer> {
  const producer = new Producer(cluster, id, cluster.prng.between(1, 3))
  const errorCode = await producer.init(TIMEOUT_MS).catch(unavailable)
  if (errorCode !== 0) throw new Unavailable(`InitProducerId got error ${errorCode}`)
  return {
    run: (transaction, end) => run(cluster, producer, transaction, end).catch(unavailable),
    close: () => Promise.resolve().then(() => producer.client.disconnect()),
  }
}

/** Throws Unavailable in place of an error of the cluster or the network. */
export function unavailable(error: unknown): never {
  const isExpected = error instanceof KafkaError || error instanceof OperatingError
  throw isExpected ? new Unavailable(error.message) : error
}

async function run(
  cluster: SimCluster,
  producer: Producer,
  { records, group: groupId, position }: Transaction,
  end: 'commit' | 'abort',
): Promise<void> {
  const { client, version } = producer
  for (const [name, all] of Object.entries(records)) {
    const topic = { name, topicId: '' }
    const batches = Map.groupBy(all, ({ partition }) => partition)
    if (version === 1) succeeded({ errorCode: await producer.add(topic, [...batches.keys()]) })
    for (const [partition, batch] of batches) {
      await produce(producer, { topic, partition, wallMs: cluster.clock.wallMs() }, batch)
    }
  }
  const body = { ...producer.session, groupId }
  if (version === 1) {
    succeeded(await producer.ask((to) => client.call(to, Api.addOffsetsToTxn, 3, body)))
  }
  const partitions = [{ partitionIndex: position.partition, committedOffset: position.offset }]
  const commit = { ...body, topics: [{ name: position.topic, partitions }] }
  await client.retry(async () => {
    const to = await client.coordinatorOf(groupId)
    const { topics } = await client.call(to, Api.txnOffsetCommit, version === 1 ? 3 : 5, commit)
    succeeded(topics[0]?.partitions[0])
  })
  // Some transactions stay open for long enough to span a moment.
  if (cluster.prng.chance(0.2)) await cluster.sleep(cluster.prng.below(300))
  succeeded({ errorCode: await producer.end(end === 'commit') })
}

async function produce(
  producer: Producer,
  { topic, partition, wallMs }: { topic: TopicRef; partition: number; wallMs: number },
  records: readonly NewRecord[],
): Promise<void> {
  const { client, session, sequences, transactionalId } = producer
  const name = `${topic.name}/${partition}`
  const baseSequence = sequences.get(name) ?? 0
  sequences.set(name, baseSequence + records.length)
  const batch = encodeBatch(records, wallMs, { ...session, baseSequence, transactional: true })
  const body = { ...produceBody(topic, batch, { partition }), transactionalId }
  await client.retry(async () => {
    const leader = await client.leaderOf(topic, partition)
    const { responses } = await client.call(leader, Api.produce, 10 + producer.version, body)
    succeeded(responses[0]?.partitionResponses[0])
  })
}
