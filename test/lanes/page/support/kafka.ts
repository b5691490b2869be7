// KafkaJS for an open cluster of the browser tests.
import { Kafka, logLevel } from 'kafkajs'
import type { Cluster } from './servers.ts'

const TOPICS_PER_REQUEST = 1000

/** Returns a client that logs nothing. */
export const kafkaOf = ({ bootstrap }: Cluster): Kafka =>
  new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING, requestTimeout: 120_000 })

/** Creates topics with the broker's defaults, much faster than HTTP does. */
export async function createTopics(cluster: Cluster, names: readonly string[]): Promise<void> {
  const admin = kafkaOf(cluster).admin()
  await admin.connect()
  for (let from = 0; from < names.length; from += TOPICS_PER_REQUEST) {
    const topics = names.slice(from, from + TOPICS_PER_REQUEST).map((topic) => ({ topic }))
    await admin.createTopics({ topics, waitForLeaders: false, timeout: 120_000 })
  }
  await admin.disconnect()
}
