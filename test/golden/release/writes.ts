// The topics, records and groups that the generators of golden files write.
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { CODECS } from '../../../src/ports/compression.ts'
import { type BatchOptions, buildBatch } from '../../../src/record/builder.ts'
import { type Caller } from '../../broker/fixture.ts'
import { Api, createTopic, deleteRecords, produce, type TopicRef } from '../../broker/requests.ts'
import { tools, utf8 } from '../../record/support.ts'
import { until } from '../../support/wait.ts'
import { BROKER, type GoldenState } from './state.ts'

/** Small files and short tiering intervals. */
export const SETTINGS = {
  'journal.file.bytes': '1048576',
  'journal.files.max': '3',
  'cache.bytes': '16777216',
  'disk.reserve.bytes': '0',
  'tier.cache.bytes': '0',
  'tier.check.interval.ms': '20',
  'tier.snapshot.interval.ms': '20',
  'tier.delete.grace.ms': '100',
  'log.retention.check.interval.ms': '50',
  'log.cleaner.backoff.ms': '20',
  'group.initial.rebalance.delay.ms': '0',
}
/** Rolls a segment whenever the record timestamp advances. */
const ROLLING = { 'segment.ms': '1', 'retention.ms': '-1' }
const EARLIEST_LOCAL = -4
const NO_MEMBER = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null }
/** The longest session that a member may ask for by default. */
const SESSION_MS = 1_800_000

/** Record times rise from batch to batch, so that segments roll; they are never in the future. */
let clockMs = Date.now() - 1_000_000

/** Produces one batch of keys and values, and returns its base offset. */
export async function put(
  client: Caller,
  topic: TopicRef,
  entries: readonly (readonly [string | null, string | null])[],
  options: BatchOptions & { readonly partition?: number } = {},
): Promise<number> {
  const { partition = 0, ...batch } = options
  clockMs += 10
  const records = entries.map(([key, value], i) => ({
    timestampMs: clockMs,
    key: key === null ? null : utf8(key),
    value: value === null ? null : utf8(value),
    headers: i % 2 === 0 ? [] : [{ key: utf8('trace'), value: utf8(String(i)) }],
  }))
  const response = await produce(client, topic, buildBatch(records, batch, tools), { partition })
  if (response.errorCode !== 0) throw new Error(`Not produced: ${String(response.errorCode)}`)
  return response.baseOffset
}

/** The latest acknowledged commits of each group. */
export type Ledger = Record<string, Record<string, string>>

/** Commits offsets by `topic/partition`, and adds them to the ledger. */
export async function commit(
  client: Caller,
  ledger: Ledger,
  group: string,
  at: Record<string, number>,
) {
  const topics = Object.entries(at).map(([place, committedOffset]) => {
    const [name = '', index = ''] = place.split('/')
    const committedMetadata = `${group} at ${String(committedOffset)}`
    const partitions = [{ partitionIndex: Number(index), committedOffset, committedMetadata }]
    return { name, partitions }
  })
  await client.call(Api.findCoordinator, 4, { keyType: 0, coordinatorKeys: [group] })
  await until(
    () => client.call(Api.offsetCommit, 8, { groupId: group, ...NO_MEMBER, topics }),
    (response) => response.topics.every(({ partitions }) => partitions[0]?.errorCode === 0),
  )
  const known = (ledger[group] ??= {})
  for (const [place, offset] of Object.entries(at)) {
    known[place] = `${String(offset)} ${group} at ${String(offset)}`
  }
}

/** A static member joins a group alone and gets an assignment; returns its id. */
export async function join(client: Caller, groupId: string): Promise<string> {
  const groupInstanceId = `${groupId}-1`
  const joined = await until(
    () =>
      client.call(Api.joinGroup, 7, {
        groupId,
        groupInstanceId,
        memberId: '',
        protocolType: 'connect',
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: SESSION_MS,
        protocols: [{ name: 'default', metadata: utf8(`${groupId} offers`) }],
      }),
    ({ errorCode }) => errorCode === 0,
  )
  const { memberId, generationId } = joined
  const assignments = [{ memberId, assignment: utf8(`${groupId} works`) }]
  const synced = await client.call(Api.syncGroup, 5, {
    groupId,
    generationId,
    memberId,
    groupInstanceId,
    assignments,
    protocolType: 'connect',
    protocolName: 'default',
  })
  if (synced.errorCode !== 0) throw new Error(`Not synchronised: ${String(synced.errorCode)}`)
  return memberId
}

/** Creates one topic of each kind, and deletes another. */
export async function makeTopics(client: Caller, replicas = 1) {
  const configs = { 'retention.ms': '-1' }
  const plain = await createTopic(client, {
    name: 'plain',
    replicas,
    partitions: 3,
    configs: { ...configs, 'max.message.bytes': '2000000' },
  })
  const stamped = await createTopic(client, {
    name: 'stamped',
    replicas,
    configs: { ...configs, 'message.timestamp.type': 'LogAppendTime' },
  })
  const compacted = await createTopic(client, {
    name: 'compacted',
    replicas,
    configs: { ...ROLLING, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' },
  })
  const tiered = await createTopic(client, {
    name: 'tiered',
    replicas,
    partitions: 2,
    configs: { ...ROLLING, 'remote.storage.enable': 'true', 'local.retention.bytes': '1' },
  })
  const gone = await createTopic(client, { name: 'gone', replicas })
  await put(client, gone, [['k', 'deleted with its topic']])
  await client.call(Api.deleteTopics, 6, { topics: [{ name: 'gone' }], timeoutMs: 5000 })
  return { plain, stamped, compacted, tiered }
}

/** Sets a dynamic cluster-wide broker default. */
export async function setDefault(client: Caller, name: string, value: string): Promise<void> {
  const configs = [{ name, configOperation: 0, value }]
  const resources = [{ resourceType: BROKER, resourceName: '', configs }]
  const response = await client.call(Api.incrementalAlterConfigs, 1, { resources })
  if (response.responses[0]?.errorCode !== 0) throw new Error('The setting was refused')
}

type Topics = Awaited<ReturnType<typeof makeTopics>>

/** Writes batches with every codec, overwrites keys, and deletes a prefix. */
export async function fill(
  client: Caller,
  { plain, stamped, compacted, tiered }: Topics,
  phase: string,
) {
  for (const [i, codec] of CODECS.entries()) {
    const entries = Array.from({ length: 5 }, (_, n): [string | null, string | null] => [
      n === 0 ? null : `key ${String(n)}`,
      n === 4 ? null : `${phase} ${codec} ${String(n)} `.repeat(20),
    ])
    await put(client, plain, entries, { codec, partition: i % 3 })
    await put(client, stamped, entries, { codec })
    await put(client, tiered, entries, { codec, partition: i % 2 })
  }
  for (let i = 0; i < 12; i++) {
    const value = i === 7 ? null : `${phase} ${String(i)}`
    await put(client, compacted, [[`key ${String(i % 4)}`, value]])
  }
  await deleteRecords(client, plain, phase === 'first' ? 3 : 6)
}

/** Waits until old segments of the tiered topic are only in the bucket. */
export async function archived(client: Caller): Promise<void> {
  const partitions = [{ partitionIndex: 0, timestamp: EARLIEST_LOCAL }]
  await until(
    () =>
      client.call(Api.listOffsets, 8, {
        replicaId: -1,
        isolationLevel: 0,
        topics: [{ name: 'tiered', partitions }],
      }),
    (response) => (response.topics[0]?.partitions[0]?.offset ?? 0) > 0,
  )
}

/** Packs `state` and the folders in `root` into the archive `target`, and removes `root`. */
export function pack(root: string, state: GoldenState, target: string): void {
  fs.writeFileSync(path.join(root, 'state.json'), JSON.stringify(state, null, 1))
  const tar = ['--sort=name', '--owner=0', '--group=0', '--use-compress-program=gzip -9']
  execFileSync('tar', [...tar, '-cf', target, ...fs.readdirSync(root)], { cwd: root })
  fs.rmSync(root, { recursive: true })
  console.info(`${target}: ${String(fs.statSync(target).size)} bytes`)
}
