// Captures a broker's client-visible state as a serialisable value: topics, settings and batch
// hashes. Group offsets are separate, because make.ts records them from commit responses.
import { createHash } from 'node:crypto'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import type { Caller } from '../../broker/fixture.ts'
import { batchesIn } from '../../broker/fixture.ts'
import { Api, fetch, type TopicRef } from '../../broker/requests.ts'
import { until } from '../../support/wait.ts'

/** One partition: its bounds and its batches as `first-last@epoch hash`. */
export interface PartitionState {
  readonly start: number
  readonly end: number
  readonly batches: readonly string[]
}

/** A topic and its overridden settings. */
export interface TopicState {
  readonly id: string
  readonly configs: Readonly<Record<string, string | null>>
  readonly partitions: readonly PartitionState[]
}

/** A committed offset as `offset metadata`, by group and `topic/partition`. */
export type GroupOffsets = Readonly<Record<string, Readonly<Record<string, string>>>>

/** The acknowledged state when the files were generated. */
export interface GoldenState {
  /** Wall time at which the last broker ended. */
  readonly madeMs: number
  /** Dynamic cluster-wide broker defaults. */
  readonly defaults: Readonly<Record<string, string | null>>
  readonly topics: Readonly<Record<string, TopicState>>
  readonly groups: GroupOffsets
  /** Member ids of the groups that were stable, by group. */
  readonly members: Readonly<Record<string, readonly string[]>>
  /** The last batch of an idempotent producer, for testing deduplication. */
  readonly producer: { readonly id: number; readonly sequence: number; readonly offset: number }
}

const OFFSETS = '__consumer_offsets'
const TOPIC = 2
/** Kafka's config resource type for brokers. */
export const BROKER = 4
const SOURCE_TOPIC = 1
const SOURCE_ALL_BROKERS = 3
const EARLIEST = -2
const LATEST = -1

const hash = (bytes: Uint8Array): string =>
  createHash('sha256').update(bytes).digest('hex').slice(0, 16)

async function boundOf(client: Caller, name: string, index: number, timestamp: number) {
  const topics = [{ name, partitions: [{ partitionIndex: index, timestamp }] }]
  const response = await client.call(Api.listOffsets, 7, {
    replicaId: -1,
    isolationLevel: 0,
    topics,
  })
  const { errorCode, offset } = must(response.topics[0]?.partitions[0], 'bound')
  if (errorCode !== 0) throw new Error(`No bound of ${name}-${String(index)}: ${String(errorCode)}`)
  return offset
}

/** Reads one partition from its start to its end. */
export async function partitionState(
  client: Caller,
  topic: { readonly name: string; readonly topicId: string },
  index: number,
): Promise<PartitionState> {
  const start = await boundOf(client, topic.name, index, EARLIEST)
  const end = await boundOf(client, topic.name, index, LATEST)
  const batches: string[] = []
  for (let at = start; at < end;) {
    const { records, errorCode } = await fetch(client, topic, at, { partition: index })
    if (errorCode !== 0) throw new Error(`Cannot read ${topic.name}: ${String(errorCode)}`)
    for (const { baseOffset, lastOffset, leaderEpoch, bytes } of batchesIn(records)) {
      if (lastOffset < at) continue
      const range = `${String(baseOffset)}-${String(lastOffset)}`
      batches.push(`${range}@${String(leaderEpoch)} ${hash(bytes)}`)
      at = lastOffset + 1
    }
  }
  return { start, end, batches }
}

async function configsOf(
  client: Caller,
  resource: { readonly resourceType: number; readonly resourceName: string },
  source: number,
): Promise<Record<string, string | null>> {
  const resources = [{ ...resource, configurationKeys: null }]
  const { results } = await client.call(Api.describeConfigs, 4, { resources })
  const overrides = (results[0]?.configs ?? []).filter((config) => config.configSource === source)
  return Object.fromEntries(overrides.map((config) => [config.name, config.value]))
}

/** Returns the dynamic cluster-wide broker defaults. */
export const defaultsOf = (client: Caller): Promise<Record<string, string | null>> =>
  configsOf(client, { resourceType: BROKER, resourceName: '' }, SOURCE_ALL_BROKERS)

/** Captures every topic. Omits the records of the offsets topic, which may migrate. */
export async function topicStates(client: Caller): Promise<Record<string, TopicState>> {
  const { topics } = await client.call(Api.metadata, 12, { topics: null })
  const states: Record<string, TopicState> = {}
  for (const { name, topicId, partitions } of topics) {
    const topic = { name: must(name, 'name'), topicId }
    const read: PartitionState[] = []
    for (let index = 0; index < partitions.length && topic.name !== OFFSETS; index++) {
      read.push(await partitionState(client, topic, index))
    }
    states[topic.name] = {
      id: topicId,
      configs: await configsOf(
        client,
        { resourceType: TOPIC, resourceName: topic.name },
        SOURCE_TOPIC,
      ),
      partitions: read,
    }
  }
  return states
}

/** Returns a group's committed offsets once its coordinator has loaded them. */
export async function offsetsOf(client: Caller, group: string): Promise<Record<string, string>> {
  const { groups } = await until(
    () =>
      client.call(Api.offsetFetch, 8, {
        groups: [{ groupId: group, topics: null }],
        requireStable: true,
      }),
    (response) => response.groups[0]?.errorCode === ErrorCode.NONE,
  )
  const found: Record<string, string> = {}
  for (const { name, partitions } of groups[0]?.topics ?? []) {
    for (const { partitionIndex, committedOffset, metadata } of partitions) {
      found[`${name}/${String(partitionIndex)}`] = `${String(committedOffset)} ${metadata ?? ''}`
    }
  }
  return found
}

/** Returns the committed offsets of several groups. */
export async function groupsOf(client: Caller, names: readonly string[]): Promise<GroupOffsets> {
  const found: Record<string, Record<string, string>> = {}
  for (const name of names) found[name] = await offsetsOf(client, name)
  return found
}

/** Returns the member ids of several groups. */
export async function membersOf(
  client: Caller,
  names: readonly string[],
): Promise<GoldenState['members']> {
  const found: Record<string, string[]> = {}
  for (const name of names) {
    const { groups } = await client.call(Api.describeGroups, 5, { groups: [name] })
    found[name] = must(groups[0], 'group').members.map(({ memberId }) => memberId)
  }
  return found
}

/** Returns the name and id of a golden topic. */
export const refOf = ({ topics }: GoldenState, name: string): TopicRef => {
  return { name, topicId: must(topics[name], 'golden topic').id }
}
