// Writes to a topic with hundreds of partitions. A producer and a consumer for each would be too
// costly, so one client writes single records to a few at a time, and to all at the start and end.
import { isRetriable, succeeded } from '../client.ts'
import { configsOf, sample } from '../plan.ts'
import type { TopicPlan } from '../plan.ts'
import { encodeBatch } from '../records.ts'
import type { Partition, Run } from '../run.ts'
import { newRecord } from './producer.ts'
import { trackPartition, trackTopic } from './topics.ts'

const NAME = 'sweeper'
const PARTITIONS_PER_SWEEP = 12

/** Creates the wide topic and starts its client. */
export async function addWideTopic(run: Run, plan: TopicPlan, count: number): Promise<void> {
  const { cluster, prng } = run
  const client = cluster.newClient('apps')
  const options = { partitions: count, replicas: plan.replicas, configs: configsOf(plan) }
  const topic = trackTopic(run, await client.createTopic('wide', options), plan)
  const partitions = Array.from({ length: count }, (_, index) => trackPartition(run, topic, index))
  // Each attempt has a record of its own, so a retry makes no duplicate.
  const write = async (partition: Partition): Promise<void> => {
    const { leaderId } = await client.describe(topic, partition.index)
    const record = newRecord(run, `${NAME} ${run.history.operations.length}`, partition)
    const batch = encodeBatch([record], cluster.clock.wallMs())
    const response = await client.produceTo(leaderId, topic, batch, { partition: partition.index })
    record.send.ok({ offset: succeeded(response).baseOffset })
    partition.acknowledgedEnd = response.baseOffset + 1
  }
  const writeAll = (): Promise<unknown> =>
    Promise.all(partitions.map((one) => client.retry(() => write(one))))
  const sweep = async (): Promise<void> => {
    while (run.phase !== 'ending') {
      await Promise.all(sample(prng, partitions, PARTITIONS_PER_SWEEP).map(write)).catch(
        (error: unknown) => {
          if (!isRetriable(error)) throw error
        },
      )
      await run.next('burst', 3 * run.plan.sessionMs)
    }
    await writeAll()
  }
  await writeAll()
  run.count('wide topic')
  run.spawn(NAME, sweep())
}
