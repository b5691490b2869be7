// Generates the golden clusters by running three brokers from a checkout of commit 06f7a25:
//
//   node test/golden/cluster/make.ts CHECKOUT
//
// Each cluster has been through a crash of one broker. `stopped` ends with SIGTERM.
// `killed` ends with SIGKILL and has acknowledged records in its journals.
import * as fs from 'node:fs'
import * as path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { must } from '../../../src/base/assert.ts'
import { type BrokerProcess, startProcess } from '../../support/broker-process.ts'
import { type Caller, Client } from '../../broker/fixture.ts'
import { newProducer } from '../../broker/requests.ts'
import { peerFlags } from '../../interop/peers.ts'
import { newFolder } from '../../support/folders.ts'
import { defaultsOf, topicStates } from '../release/state.ts'
import { archived, commit, fill, join, type Ledger, makeTopics } from '../release/writes.ts'
import { pack, put, setDefault, SETTINGS } from '../release/writes.ts'
import { type ClusterState, IDS, memberSettings } from './golden.ts'
import { routed } from './routing.ts'

const program = path.join(must(process.argv[2], 'Name the checkout'), 'bin/stratalog')

async function make(name: 'stopped' | 'killed'): Promise<void> {
  const root = newFolder('golden')
  const peers = (await peerFlags(IDS.length)).filter((word) => word !== '--peer')
  const brokers = new Map<number, BrokerProcess>()
  process.on('exit', () => brokers.forEach(({ child }) => child.kill('SIGKILL')))
  const start = async (id: number): Promise<void> => {
    const settings = Object.entries({ ...SETTINGS, ...memberSettings(id, peers) })
    const flags = settings.flatMap(([key, value]) => ['--set', `${key}=${value}`])
    flags.push('--store', `file://${root}/bucket`)
    brokers.set(id, await startProcess(path.join(root, `data${id}`), { flags, program }))
  }
  const connect = async (): Promise<Caller> => {
    const ports = Array.from(brokers.values(), ({ bootstrap }) => Number(bootstrap.split(':')[1]))
    return routed(
      await Promise.all(ports.map((port) => Client.connect({ host: '127.0.0.1', port }))),
    )
  }
  const groups: Ledger = {}

  await Promise.all(IDS.map(start))
  let client = await connect()
  const topics = await makeTopics(client, IDS.length)
  await setDefault(client, 'log.retention.ms', '12345678901')
  await fill(client, topics, 'first')
  for (const group of ['billing', 'reports', 'audit']) {
    await commit(client, groups, group, { 'plain/0': 4, 'plain/1': 1, 'tiered/0': 5 })
  }
  const id = await newProducer(client)
  const own = { producerId: id, producerEpoch: 0 }
  await put(client, topics.plain, [['k', 'once']], { ...own, baseSequence: 0 })

  await brokers.get(1)?.end('SIGKILL')
  brokers.delete(1)
  await fill(await connect(), topics, 'degraded')
  await start(1)
  client = await connect()
  await fill(client, topics, 'last')
  await commit(client, groups, 'billing', { 'plain/2': 3, 'plain/0': 7 })
  const members = { workers: [await join(client, 'workers')] }
  // Wait for the third replicas, compaction, the bucket snapshot and the deletion of old files.
  await pause(10_000)
  await archived(client)
  const offset = await put(client, topics.plain, [['k', 'twice']], { ...own, baseSequence: 1 })
  const state: ClusterState = {
    madeMs: Date.now(),
    defaults: await defaultsOf(client),
    topics: await topicStates(client),
    groups,
    members,
    producer: { id, sequence: 1, offset },
    peers,
    bootId: fs.readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim(),
  }
  const signal = name === 'killed' ? 'SIGKILL' : 'SIGTERM'
  await Promise.all(Array.from(brokers.values(), (broker) => broker.end(signal)))
  pack(root, state, path.join(import.meta.dirname, `${name}.tar.gz`))
}

await make('stopped')
await make('killed')
