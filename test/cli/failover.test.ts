// Tests the client commands while brokers of the fake cluster die, hang or lag behind the metadata.
import { afterEach, beforeEach, expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { Client } from '../../src/manage/client/client.ts'
import type { FakeCluster, FakePartition } from './fake-cluster.ts'
import { startCluster } from './fake-handlers.ts'
import { runCli } from '../support/cli.ts'

const [PRODUCE, FETCH, METADATA, OFFSET_COMMIT, LIST_GROUPS, CREATE_TOPICS] = [0, 1, 3, 8, 16, 19]

let cluster: FakeCluster
let second: FakePartition

beforeEach(async () => {
  cluster = await startCluster(2)
  second = must(cluster.topic('orders', 2).partitions[1], 'A second partition')
})

afterEach(() => cluster.stop())

const cli = (line: string, input = '') =>
  runCli([...line.split(' '), '--bootstrap', cluster.bootstrap], { input: [input] })

test('consume prints the records of a response although another partition lost its leader', async () => {
  await cli('produce orders --partition 0', 'a\n')
  await cli('produce orders --partition 1', 'b\n')
  let fetches = 0
  let lookups = 0
  cluster.intercept = (key) => {
    if (key === FETCH && fetches++ === 0) second.leader = -1
    if (key === METADATA && fetches > 0 && ++lookups === 2) second.leader = 1
    return true
  }
  expect(await cli('consume orders --from start --until-end')).toMatchObject({ out: 'a\nb\n' })
})

test('produce leaves a hung leader once the cluster has dropped it', async () => {
  cluster.intercept = (key) => {
    if (key !== PRODUCE) return true
    cluster.hung.add(0)
    second.leader = 1
    return true
  }
  expect((await cli('produce orders --partition 1', 'a\n')).code).toBe(0)
  expect(second.end).toBe(1)
})

test('produce retries at a leader that has not heard of the topic yet', async () => {
  cluster.refusals.push(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
  expect((await cli('produce orders --partition 1', 'a\n')).code).toBe(0)
  expect(second.end).toBe(1)
})

test('a request does not move to another broker after its client has closed', async () => {
  const port = Number(/:(\d+)/.exec(cluster.bootstrap)?.[1])
  const client = await Client.connect({ host: '127.0.0.1', port }, new AbortController().signal)
  cluster.intercept = () => {
    cluster.intercept = () => true
    client.close()
    return false
  }
  await expect(client.metadata([])).rejects.toMatchObject({ kind: 'closed' })
})

test('group list retries after losing a broker', async () => {
  cluster.groups.set('billing', { state: 'Empty', offsets: new Map() })
  let requests = 0
  cluster.intercept = (key) => key !== LIST_GROUPS || requests++ > 0
  expect(JSON.parse((await cli('group list --json')).out)).toHaveLength(1)
})

test('consume commits its progress when it is interrupted during a failover', async () => {
  await cli('produce orders --partition 0', 'a\n')
  const stop = new AbortController()
  let commits = 0
  cluster.intercept = (key) => {
    if (key === FETCH) second.leader = -1
    return key !== OFFSET_COMMIT || commits++ > 0
  }
  const argv = ['consume', 'orders', '--group', 'g', '--bootstrap', cluster.bootstrap]
  const done = await runCli(argv, { stopped: stop.signal, onOut: () => stop.abort() })
  expect([done.code, cluster.groups.get('g')?.offsets.get('orders/0')]).toEqual([0, 1])
})

test.each([
  ['is the requested one', 3, '5', 0],
  ['has other partitions', 2, '5', 1],
  ['has other settings', 3, '6', 1],
])('topic create retries and finds a topic that %s', async (_, partitions, retention, code) => {
  cluster.intercept = (key) => {
    if (key !== CREATE_TOPICS || cluster.topics.has('t')) return true
    cluster.topic('t', partitions).settings.set('retention.ms', retention)
    return false
  }
  const create = () => cli('topic create t --partitions 3 --config retention.ms=5')
  expect((await create()).code).toBe(code)
  expect((await create()).err).toContain('already exists')
})
