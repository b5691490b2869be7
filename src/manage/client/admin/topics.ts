// Admin requests for topics: create, list, describe, alter and delete. Groups share the requests
// for settings. The functions return plain objects, which the commands format.
import { ErrorCode } from '../../../base/error-codes.ts'
import { canonical } from '../../../config/setting.ts'
import { topicSetting } from '../../../config/topic-settings.ts'
import type { MetadataResponseTopic } from '../../../wire/messages/03-metadata.ts'
import type {
  DescribeConfigsRequest,
  DescribeConfigsResponse,
} from '../../../wire/messages/32-describe-configs.ts'
import type { Input } from '../../../wire/schema.ts'
import {
  createPartitions,
  createTopics,
  deleteTopics,
  deleteTopicsById,
  describeConfigs,
  incrementalAlterConfigs,
} from '../apis.ts'
import { checkTopic } from '../client.ts'
import type { Client } from '../client.ts'
import { check, isRetriableCode, leaderCode, retrying } from '../retry.ts'

const RESOURCES = { topic: 2, broker: 4, group: 32 }
const TIERED = 'remote.storage.enable'
const SET = 0
const DELETE = 1
const TIMEOUT_MS = 20_000
/** Names of the DescribeConfigs source codes, indexed by code. */
const SOURCES = [
  'unknown',
  'topic',
  'broker',
  'cluster',
  'static',
  'default',
  'logger',
  'client',
  'group',
]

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

/**
 * Creates a topic. Throws KafkaError with the broker's error message. A failed attempt may have
 * created the topic, so a retry that finds it as requested succeeds.
 */
export async function createTopic(client: Client, topic: NewTopic): Promise<void> {
  let attempts = 0
  await retrying(client.stopped, async () => {
    attempts += 1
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
    const mayBeOwn = attempts > 1 && result?.errorCode === ErrorCode.TOPIC_ALREADY_EXISTS
    if (mayBeOwn && (await existsAsRequested(client, topic))) return
    check(result?.errorCode ?? 0, `Cannot create topic ${topic.name}`, result?.errorMessage)
  })
}

async function existsAsRequested(client: Client, topic: NewTopic): Promise<boolean> {
  const [found] = (await client.metadata([topic.name])).topics
  const code = leaderCode(found?.errorCode ?? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
  if (isRetriableCode(code)) check(code, `Cannot create topic ${topic.name}`)
  if (found === undefined || code !== ErrorCode.NONE) return false
  const [count, size] = [found.partitions.length, found.partitions[0]?.replicaNodes.length]
  if ((topic.partitions ?? count) !== count || (topic.replicas ?? size) !== size) return false
  if (topic.settings.length === 0) return true
  const actual = await topicSettings(client, topic.name)
  return [...new Map(topic.settings)].every(([name, text]) => {
    const setting = topicSetting(name)
    const value = actual.find((one) => one.name === name)?.value
    return value === text || (setting !== undefined && value === canonical(setting, text))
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
  const request = settingsRequest('topic', name)
  const settings = settingsOf(await client.callAny(describeConfigs, request), name)
  const isOn = (key: string): boolean =>
    settings.some((one) => one.name === key && one.value?.trim().toLowerCase() === 'true')
  if (!(isOn(TIERED) || isOn('iceberg.enable')) || client.brokers.length < 2) return settings
  // A broker reports the archiving errors of the partitions that it leads. The leader of the first
  // one also reports on the Iceberg table, and the others if their compaction waits for it.
  const { leaders } = await client.layout(name)
  const replies = await Promise.allSettled(
    Array.from(new Set(leaders), async (id) =>
      settingsOf(await (await client.node(id)).call(describeConfigs, request), name),
    ),
  )
  const all = replies.flatMap((reply) => (reply.status === 'fulfilled' ? [reply.value] : []))
  const [first = settings] = all
  const states = LEADER_STATES.flatMap(
    (state) => [...all.flat(), ...settings].find((one) => one.name === state) ?? [],
  )
  return [...first.filter((one) => !LEADER_STATES.includes(one.name)), ...states]
}

/** Returns a topic's settings as the leader of its first partition sees them. */
export const writerSettings = (client: Client, name: string): Promise<TopicSetting[]> =>
  retrying(client.stopped, async () => {
    const [leader = -1] = (await client.layout(name)).leaders
    const node = await client.node(leader)
    return settingsOf(await node.call(describeConfigs, settingsRequest('topic', name)), name)
  })

/** Returns a group's settings, sorted by name. The group need not exist. */
export const groupSettings = async (client: Client, name: string): Promise<TopicSetting[]> =>
  settingsOf(await client.callAny(describeConfigs, settingsRequest('group', name)), name)

/** Returns the settings of one broker. */
export async function brokerSettings(client: Client): Promise<TopicSetting[]> {
  const id = client.brokers[0]?.nodeId ?? -1
  const request = settingsRequest('broker', String(id))
  return settingsOf(await (await client.node(id)).call(describeConfigs, request), `broker ${id}`)
}

const settingsRequest = (
  kind: keyof typeof RESOURCES,
  resourceName: string,
): Input<DescribeConfigsRequest> => ({
  resources: [{ resourceType: RESOURCES[kind], resourceName, configurationKeys: null }],
})

/** The row that says which offline records a reader waits for. */
export const TIER_OFFLINE = 'tier.offline'
/** The pseudo-setting that says why a topic's stores or its cold class do not fit. */
export const TIER_WARNING = 'tier.warning'
const LEADER_STATES = ['tier.error', 'iceberg.status', TIER_OFFLINE, TIER_WARNING]

/** Returns that row's text, or null. Also null if the client may not see it. */
export const offlineStatus = (client: Client, name: string): Promise<string | null> =>
  topicSettings(client, name).then(
    (settings) => settings.find((one) => one.name === TIER_OFFLINE)?.value ?? null,
    () => null,
  )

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

/** The settings to override, and the names of those to reset. */
export interface SettingsChange {
  readonly set: readonly (readonly [string, string])[]
  readonly unset: readonly string[]
}

/** Sets and unsets the settings of a topic or a group atomically. */
export async function alterSettings(
  client: Client,
  kind: keyof typeof RESOURCES,
  name: string,
  change: SettingsChange,
): Promise<void> {
  const response = await client.callController(incrementalAlterConfigs, {
    resources: [
      {
        resourceType: RESOURCES[kind],
        resourceName: name,
        configs: [
          ...change.set.map(([key, value]) => ({ name: key, configOperation: SET, value })),
          ...change.unset.map((key) => ({ name: key, configOperation: DELETE, value: null })),
        ],
      },
    ],
  })
  const [result] = response.responses
  check(result?.errorCode ?? 0, `Cannot alter ${kind} ${name}`, result?.errorMessage)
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
