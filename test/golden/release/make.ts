// Generates the golden data directories and buckets by running brokers from a release checkout:
//
//   node test/golden/release/make.ts CHECKOUT
//
// `stopped` ends with SIGTERM. `killed` ends with SIGKILL and has acknowledged records in its
// journal. It also ran once with an offsets.topic.num.partitions that differed from the topic.
import { spawn, execFileSync } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import * as fs from 'node:fs'
import * as os from 'node:os'
import * as path from 'node:path'
import { fileURLToPath } from 'node:url'
import { must } from '../../../src/base/assert.ts'
import { buildBatch } from '../../../src/record/builder.ts'
import type { BatchOptions } from '../../../src/record/builder.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import { Client, until } from '../../broker/harness.ts'
import type { TopicRef } from '../../broker/requests.ts'
import { Api, createTopic, deleteRecords, newProducer, produce } from '../../broker/requests.ts'
import { tools, utf8 } from '../../record/support.ts'
import { BROKER, defaultsOf, topicStates } from './state.ts'
import type { GoldenState } from './state.ts'

const here = fileURLToPath(new URL('.', import.meta.url))
const checkout = must(process.argv[2], 'Name the checkout of the released version')

/** Small files and short tiering intervals. */
const SETTINGS = {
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

interface RunningBroker {
  readonly child: ChildProcess
  readonly client: Client
}

async function start(root: string, offsetsPartitions: number): Promise<RunningBroker> {
  const settings = { ...SETTINGS, 'offsets.topic.num.partitions': String(offsetsPartitions) }
  const args = ['start', '--data-dir', path.join(root, 'data')]
  args.push('--store', `file://${path.join(root, 'bucket')}`)
  args.push('--kafka', '127.0.0.1:0', '--http', '127.0.0.1:0')
  for (const [name, value] of Object.entries(settings)) args.push('--set', `${name}=${value}`)
  const child = spawn(path.join(checkout, 'bin/stratalog'), args, {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const port = await new Promise<number>((resolve, reject) => {
    let out = ''
    child.stdout.on('data', (chunk: Uint8Array) => {
      out += String(chunk)
      const found = /^ready kafka=127\.0\.0\.1:(\d+) /m.exec(out)
      if (found !== null) resolve(Number(found[1]))
    })
    child.once('exit', () => reject(new Error(`The broker ended: ${out}`)))
  })
  return { child, client: await Client.connect({ host: '127.0.0.1', port }) }
}

async function end({ child, client }: RunningBroker, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  const ended = new Promise((resolve) => child.once('exit', resolve))
  child.kill(signal)
  await ended
  await client.close()
}

/** Record times rise from batch to batch, so that segments roll; they are never in the future. */
let clockMs = Date.now() - 1_000_000

async function put(
  client: Client,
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
type Ledger = Record<string, Record<string, string>>

async function commit(client: Client, ledger: Ledger, group: string, at: Record<string, number>) {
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
async function join(client: Client, groupId: string): Promise<string> {
  const groupInstanceId = `${groupId}-1`
  const joined = await until(
    () =>
      client.call(Api.joinGroup, 7, {
        ...{ groupId, groupInstanceId, memberId: '', protocolType: 'connect' },
        ...{ sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: SESSION_MS },
        protocols: [{ name: 'default', metadata: utf8(`${groupId} offers`) }],
      }),
    ({ errorCode }) => errorCode === 0,
  )
  const { memberId, generationId } = joined
  const assignments = [{ memberId, assignment: utf8(`${groupId} works`) }]
  const synced = await client.call(Api.syncGroup, 5, {
    ...{ groupId, generationId, memberId, groupInstanceId, assignments },
    ...{ protocolType: 'connect', protocolName: 'default' },
  })
  if (synced.errorCode !== 0) throw new Error(`Not synchronised: ${String(synced.errorCode)}`)
  return memberId
}

async function makeTopics(client: Client) {
  const configs = { 'retention.ms': '-1' }
  const plain = await createTopic(client, {
    name: 'plain',
    partitions: 3,
    configs: { ...configs, 'max.message.bytes': '2000000' },
  })
  const stamped = await createTopic(client, {
    name: 'stamped',
    configs: { ...configs, 'message.timestamp.type': 'LogAppendTime' },
  })
  const compacted = await createTopic(client, {
    name: 'compacted',
    configs: { ...ROLLING, 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' },
  })
  const tiered = await createTopic(client, {
    name: 'tiered',
    partitions: 2,
    configs: { ...ROLLING, 'remote.storage.enable': 'true', 'local.retention.bytes': '1' },
  })
  const gone = await createTopic(client, { name: 'gone' })
  await put(client, gone, [['k', 'deleted with its topic']])
  await client.call(Api.deleteTopics, 6, { topics: [{ name: 'gone' }], timeoutMs: 5000 })
  return { plain, stamped, compacted, tiered }
}

/** Sets a dynamic cluster-wide broker default. */
async function setDefault(client: Client, name: string, value: string): Promise<void> {
  const configs = [{ name, configOperation: 0, value }]
  const resources = [{ resourceType: BROKER, resourceName: '', configs }]
  const response = await client.call(Api.incrementalAlterConfigs, 1, { resources })
  if (response.responses[0]?.errorCode !== 0) throw new Error('The setting was refused')
}

type Topics = Awaited<ReturnType<typeof makeTopics>>

async function fill(client: Client, { plain, stamped, compacted, tiered }: Topics, phase: string) {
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
async function archived(client: Client): Promise<void> {
  const partitions = [{ partitionIndex: 0, timestamp: EARLIEST_LOCAL }]
  await until(
    () =>
      client.call(Api.listOffsets, 8, {
        ...{ replicaId: -1, isolationLevel: 0 },
        topics: [{ name: 'tiered', partitions }],
      }),
    (response) => (response.topics[0]?.partitions[0]?.offset ?? 0) > 0,
  )
}

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function make(name: 'stopped' | 'killed'): Promise<void> {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'stratalog-golden-'))
  fs.mkdirSync(path.join(root, 'bucket'))
  const groups: Ledger = {}
  const members: Record<string, string[]> = {}

  let broker = await start(root, 50)
  const topics = await makeTopics(broker.client)
  await setDefault(broker.client, 'log.retention.ms', '12345678901')
  await fill(broker.client, topics, 'first')
  for (const group of ['billing', 'reports', 'audit', 'search', 'mailer', 'fraud']) {
    await commit(broker.client, groups, group, { 'plain/0': 4, 'plain/1': 1, 'tiered/0': 5 })
  }
  await commit(broker.client, groups, 'forgotten', { 'plain/0': 4 })
  const deleted = await broker.client.call(Api.deleteGroups, 2, { groupsNames: ['forgotten'] })
  if (deleted.results[0]?.errorCode !== 0) throw new Error('The group was not deleted')
  groups['forgotten'] = {}
  const id = await newProducer(broker.client)
  const own = { producerId: id, producerEpoch: 0 }
  await put(broker.client, topics.plain, [['k', 'once']], { ...own, baseSequence: 0 })
  await end(broker, 'SIGTERM')

  if (name === 'killed') {
    // The release locates groups by this setting, so these commits go to other partitions.
    broker = await start(root, 7)
    for (const group of ['billing', 'reports', 'audit', 'late']) {
      await commit(broker.client, groups, group, { 'plain/0': 5, 'tiered/1': 2 })
    }
    await end(broker, 'SIGKILL')
  }

  broker = await start(root, 50)
  const { client } = broker
  await fill(client, topics, 'last')
  for (const group of ['billing', 'search']) {
    await commit(client, groups, group, { 'plain/2': 3, 'plain/0': 7 })
  }
  for (const group of ['workers', 'sinks', 'mirrors', 'sources']) {
    members[group] = [await join(client, group)]
  }
  await archived(client)
  // Wait for compaction, the bucket snapshot and the deletion of replaced files.
  await pause(3000)
  const records: [string, string][] = [['k', 'twice']]
  const offset = await put(client, topics.plain, records, { ...own, baseSequence: 1 })
  const state: GoldenState = {
    madeMs: Date.now(),
    defaults: await defaultsOf(client),
    topics: await topicStates(client),
    groups,
    members,
    producer: { id, sequence: 1, offset },
  }
  await end(broker, name === 'killed' ? 'SIGKILL' : 'SIGTERM')
  fs.writeFileSync(path.join(root, 'state.json'), JSON.stringify(state, null, 1))
  const target = path.join(here, `${name}.tar.gz`)
  const tar = ['--sort=name', '--owner=0', '--group=0', '--use-compress-program=gzip -9']
  execFileSync('tar', [...tar, '-cf', target, 'data', 'bucket', 'state.json'], { cwd: root })
  fs.rmSync(root, { recursive: true })
  console.info(`${target}: ${String(fs.statSync(target).size)} bytes`)
}

await make('stopped')
await make('killed')
