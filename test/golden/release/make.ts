// Generates the golden data directories and buckets by running brokers from a release checkout:
//
//   node test/golden/release/make.ts CHECKOUT [VERSION]
//
// With a version it generates only `killed-VERSION`. The files without one are of release 0.1.0.
// `stopped` ends with SIGTERM. `killed` ends with SIGKILL and has acknowledged records in its
// journal. It also ran once with an offsets.topic.num.partitions that differed from the topic.
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import * as fs from 'node:fs'
import * as path from 'node:path'
import { fileURLToPath } from 'node:url'
import { must } from '../../../src/base/assert.ts'
import { Client } from '../../broker/fixture.ts'
import { Api, newProducer } from '../../broker/requests.ts'
import { newFolder } from '../../support/folders.ts'
import { defaultsOf, type GoldenState, topicStates } from './state.ts'
import { archived, commit, fill, join, type Ledger, makeTopics } from './writes.ts'
import { pack, put, setDefault, SETTINGS } from './writes.ts'

const here = fileURLToPath(new URL('.', import.meta.url))
const checkout = must(process.argv[2], 'Name the checkout of the released version')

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

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

async function make(name: 'stopped' | 'killed', suffix = ''): Promise<void> {
  const root = newFolder('golden')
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
  pack(root, state, path.join(here, `${name}${suffix}.tar.gz`))
}

const version = process.argv[3]
if (version === undefined) await make('stopped')
await make('killed', version && `-${version}`)
