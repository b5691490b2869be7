// Admin requests for topics: create, list, describe, alter and delete. The functions return plain
// objects, which the commands format.
import { ErrorCode } from '../../base/error-codes.ts'
import type { MetadataResponseTopic } from '../../wire/messages/03-metadata.ts'
import type { DescribeConfigsResponse } from '../../wire/messages/32-describe-configs.ts'
import {
  createPartitions,
  createTopics,
  deleteTopics,
  deleteTopicsById,
  describeConfigs,
  incrementalAlterConfigs,
} from './apis.ts'
import { checkTopic } from './client.ts'
import type { Client } from './client.ts'
import { check, retrying } from './retry.ts'

const TOPIC_RESOURCE = 2
const TIERED = 'remote.storage.enable'
const SET = 0
const DELETE = 1
const TIMEOUT_MS = 20_000
/** Names of the DescribeConfigs source codes, indexed by code. */
const SOURCES = ['unknown', 'topic', 'broker', 'cluster', 'static', 'default', 'group', 'client']

/** A topic to create. Absent fields use the broker's defaults. */
export interface NewTopic {
  readonly name: string
  readonly partitions?: number
  readonly replicas?: number
  readonly settings: readonly (readonly [string, string])[]
}

/** One setting of a topic. */
export interface TopicSetting {
  readonly name: string
  readonly value: string | null
  readonly source: string
}

/** Creates a topic. Throws KafkaError with the broker's error message. */
export async function createTopic(client: Client, topic: NewTopic): Promise<void> {
  await retrying(client.stopped, async () => {
    const response = await client.callController(createTopics, {
      topics: [
        {
          name: topic.name,
          numPartitions: topic.partitions ?? -1,
          replicationFactor: topic.replicas ?? -1,
          configs: topic.settings.map(([name, value]) => ({ name, value })),
        },
      ],
      timeoutMs: TIMEOUT_MS,
    })
    const [result] = response.topics
    check(result?.errorCode ?? 0, `Cannot create topic ${topic.name}`, result?.errorMessage)
  })
}

/** Lists all topics, including internal ones, sorted by name. */
export async function listTopics(client: Client): Promise<MetadataResponseTopic[]> {
  const { topics } = await client.metadata(null)
  return topics.toSorted((a, b) => ((a.name ?? '') < (b.name ?? '') ? -1 : 1))
}

/** Returns a topic with its partitions sorted. Throws if it does not exist. */
export async function describeTopic(client: Client, name: string): Promise<MetadataResponseTopic> {
  const [topic] = (await client.metadata([name])).topics
  checkTopic(topic, name)
  const partitions = topic.partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex)
  return { ...topic, partitions }
}

/** Returns a topic's settings, sorted by name. */
export async function topicSettings(client: Client, name: string): Promise<TopicSetting[]> {
  const request = {
    resources: [{ resourceType: TOPIC_RESOURCE, resourceName: name, configurationKeys: null }],
  }
  const settings = settingsOf(await client.callAny(describeConfigs, request), name)
  const isTiered = settings.some((one) => one.name === TIERED && one.value === 'true')
  if (!isTiered || hasTierError(settings) || client.brokers.length < 2) return settings
  // A broker reports the archiving errors of the partitions that it leads.
  const { leaders } = await client.layout(name)
  const replies = await Promise.allSettled(
    Array.from(new Set(leaders), async (id) =>
      settingsOf(await (await client.node(id)).call(describeConfigs, request), name),
    ),
  )
  const all = replies.flatMap((reply) => (reply.status === 'fulfilled' ? [reply.value] : []))
  return all.find(hasTierError) ?? settings
}

const hasTierError = (settings: readonly TopicSetting[]): boolean =>
  settings.some(({ name }) => name === 'tier.error')

function settingsOf(response: DescribeConfigsResponse, name: string): TopicSetting[] {
  const [result] = response.results
  if (result === undefined) return []
  check(result.errorCode, `Cannot read the settings of ${name}`, result.errorMessage)
  return result.configs
    .map(({ name: key, value, configSource }) => ({
      name: key,
      value,
      source: SOURCES[configSource] ?? String(configSource),
    }))
    .toSorted((a, b) => (a.name < b.name ? -1 : 1))
}

/** Sets and unsets topic settings atomically. */
export async function alterTopicSettings(
  client: Client,
  name: string,
  change: {
    readonly set: readonly (readonly [string, string])[]
    readonly unset: readonly string[]
  },
): Promise<void> {
  const response = await client.callController(incrementalAlterConfigs, {
    resources: [
      {
        resourceType: TOPIC_RESOURCE,
        resourceName: name,
        configs: [
          ...change.set.map(([key, value]) => ({ name: key, configOperation: SET, value })),
          ...change.unset.map((key) => ({ name: key, configOperation: DELETE, value: null })),
        ],
      },
    ],
  })
  const [result] = response.responses
  check(result?.errorCode ?? 0, `Cannot alter topic ${name}`, result?.errorMessage)
}

/** Raises a topic's number of partitions to `count`. */
export async function addPartitions(client: Client, name: string, count: number): Promise<void> {
  const response = await client.callController(createPartitions, {
    topics: [{ name, count, assignments: null }],
    timeoutMs: TIMEOUT_MS,
  })
  const [result] = response.results
  const action = `Cannot give topic ${name} ${String(count)} partitions`
  check(result?.errorCode ?? 0, action, result?.errorMessage)
  client.invalidate(name)
}

/** Deletes a topic with all its records. */
export async function deleteTopic(client: Client, name: string): Promise<void> {
  const response = await client.callController(deleteTopics, {
    topicNames: [name],
    timeoutMs: TIMEOUT_MS,
  })
  const [result] = response.responses
  const code = result?.errorCode ?? 0
  if (code === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) check(code, `There is no topic ${name}`)
  check(code, `Cannot delete topic ${name}`, result?.errorMessage)
  client.invalidate(name)
}

/** Deletes a topic if it still exists, but never a newer topic with the same name. */
export async function deleteTopicById(
  client: Client,
  { id, name }: { readonly id: string; readonly name: string },
): Promise<void> {
  const response = await client.callController(deleteTopicsById, {
    topics: [{ name: null, topicId: id }],
    timeoutMs: TIMEOUT_MS,
  })
  const [result] = response.responses
  if (result?.errorCode === ErrorCode.UNKNOWN_TOPIC_ID) return
  check(result?.errorCode ?? 0, `Cannot delete topic ${name}`, result?.errorMessage)
}
