// Replicas compare their records. A minority is reported as damaged, and replicas that differ only
// in their layout are not.
import { afterEach, expect, test, vi } from 'vitest'
import { concatBytes } from '../../../src/base/bytes.ts'
import { PeerNetwork } from '../../../src/peer/peer-network.ts'
import { leaderEpoch } from '../../../src/record/header.ts'
import { judge } from '../../../src/replication/digest/verdict.ts'
import { Replica } from '../../../src/replication/replica.ts'
import { altered, build } from '../../record/support.ts'
import { SimCluster } from '../../simulator/cluster.ts'
import { encodeBatch } from '../../simulator/records.ts'
import { Api } from '../requests.ts'
import { CLEAN, MANUAL, fill, scrubAll } from './support.ts'

afterEach(() => vi.restoreAllMocks())

const changed = (batch: Uint8Array): Uint8Array[] => [
  altered(batch, (_, bytes) => bytes.fill(0x79, bytes.length - 5, bytes.length - 3)),
]

const emptied = (batch: Uint8Array): Uint8Array[] => [
  build([], { baseOffset: 12, leaderEpoch: leaderEpoch(batch, 0), lastOffsetDelta: 0 }),
]

/** Makes the brokers `ids` store something else at offset 12. Every local checksum is valid. */
function forge(ids: readonly number[], partsOf: (batch: Uint8Array) => Uint8Array[]): void {
  const receive = Reflect.get(Replica.prototype, 'receive')
  const spy = vi.spyOn(Replica.prototype, 'receive')
  spy.mockImplementation(function (this: Replica, from, message) {
    const isHit = message.kind === 'append' && message.end === 12 && message.to === 13
    if (!isHit || !ids.includes(this.host.selfId)) receive.call(this, from, message)
    else receive.call(this, from, { ...message, parts: partsOf(concatBytes(message.parts)) })
  })
}

const outvoted = (cluster: SimCluster): string[] =>
  cluster
    .logged('a segment is damaged')
    .map(({ host, fields }) => `${host} ${String(fields['from'])}`)

test.each([
  ['a follower with another record', [3], 3, changed, {}],
  ['a leader with another record', [2, 3], 1, changed, {}],
  ['a follower with a hole', [2], 2, emptied, {}],
  ['another record of a compacted topic', [3], 3, changed, { 'cleanup.policy': 'compact' }],
])('The majority outvotes %s', (_, ids, broker, partsOf, configs) =>
  SimCluster.run({ settings: MANUAL }, async (cluster) => {
    forge(ids, partsOf)
    const topic = await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]], configs })
    await fill(cluster, topic, 30)
    const { findings } = await scrubAll(cluster)
    expect(findings[0]).toMatchObject({ broker, topic: 'orders', partition: 0 })
    expect(outvoted(cluster)).toEqual([`b${broker} 12`])
    await cluster.sleep(5000)
    expect(cluster.machine(broker).telemetry.metric('stratalog_damage_repaired_total')).toBe(1)
    expect(await scrubAll(cluster)).toEqual(CLEAN)
  }),
)

test('Two replicas that differ are reported, and neither is blamed', () =>
  SimCluster.run({ brokers: 2, settings: MANUAL }, async (cluster) => {
    forge([2], changed)
    await fill(cluster, await cluster.client.createTopic('orders', { replicas: [[1, 2]] }), 20)
    expect((await scrubAll(cluster)).findings).toMatchObject([{ broker: -1 }])
    expect(outvoted(cluster)).toEqual([])
    expect(cluster.machine(1).telemetry.metric('stratalog_scrub_undecided_partitions')).toBe(1)
  }))

test('Replicas agree whatever their segments, starts and compaction progress', () => {
  const settings = (id: number) => ({
    ...MANUAL,
    'log.segment.bytes': String(id === 1 ? 2000 : 900),
    'log.cleaner.enable': String(id !== 2),
    'log.cleaner.backoff.ms': '100',
    'log.retention.check.interval.ms': '100',
  })
  return SimCluster.run({ settings }, async (cluster) => {
    const { client } = cluster
    const create = (name: string, configs: Record<string, string>) =>
      client.createTopic(name, { replicas: [[1, 2, 3]], configs })
    const table = await create('table', { 'cleanup.policy': 'compact', 'delete.retention.ms': '0' })
    const tiered = await create('tiered', {
      'remote.storage.enable': 'true',
      'local.retention.bytes': '3000',
    })
    const cut = await create('cut', {})
    const write = async (from: number): Promise<void> => {
      for (let i = from; i < from + 20; i++) {
        const records = [0, 1, 2].map((j) => ({
          key: `k${j === 0 ? i : (i + j) % 7}`,
          value: 'v'.repeat(60),
          isTombstone: (i + j) % 5 === 0,
        }))
        const codec = i % 2 === 0 ? 'none' : 'lz4'
        const batch = encodeBatch(records, cluster.clock.wallMs(), { codec })
        for (const topic of [table, tiered, cut]) await client.produce(topic, batch)
      }
      await cluster.sleep(15_000)
    }
    await write(0)
    const topics = [{ name: 'cut', partitions: [{ partitionIndex: 0, offset: 7 }] }]
    await client.call(1, Api.deleteRecords, 2, { topics, timeoutMs: 1000 })
    cluster.machine(3).wipe()
    await cluster.machine(3).start()
    await write(20)
    const sizeOn = (id: number): number =>
      cluster.machine(id).broker.store?.get({ topicId: table.topicId, index: 0 })?.sizeBytes ?? 0
    expect(sizeOn(1)).toBeLessThan(sizeOn(2))
    expect(await scrubAll(cluster)).toEqual(CLEAN)
    const configs = [{ name: 'cleanup.policy', value: 'delete' }]
    const resources = [{ resourceType: 2, resourceName: 'table', configs }]
    await client.call(1, Api.incrementalAlterConfigs, 1, { resources })
    await cluster.sleep(500)
    expect(await scrubAll(cluster)).toEqual(CLEAN)
  })
})

test('A broker of an earlier release is left out, and the others still compare', () => {
  const handle = Reflect.get(PeerNetwork.prototype, 'handle')
  const spy = vi.spyOn(PeerNetwork.prototype, 'handle')
  spy.mockImplementation(function (this: PeerNetwork, method, handler) {
    if (this.selfId !== 3 || method.key !== 71) handle.call(this, method, handler)
  })
  return SimCluster.run({ settings: MANUAL }, async (cluster) => {
    forge([2], changed)
    await fill(cluster, await cluster.client.createTopic('orders', { replicas: [[1, 2, 3]] }), 20)
    expect(await scrubAll(cluster)).toMatchObject({
      findings: [{ broker: -1 }],
      omissions: [{ topic: 'orders', reason: 'Not compared with broker 3' }],
    })
  })
})

/** Judges the offsets 4 to 6 of three replicas that have never compacted. */
const judged = (...logs: number[][]) =>
  judge(
    logs.map((offsets, id) => ({ id, offsets, fingerprints: offsets, mayBeCompacted: false })),
    { from: 4, to: 7, members: 3 },
  )

test('judge() never discards the only copy of a record', () => {
  expect(judged([4, 5, 6], [4, 6], [4, 6])).toEqual({ outvoted: new Map(), undecidedAt: 5 })
})

test('judge() accepts the holes that replicas have copied from compacted logs', () => {
  expect(judged([4, 5, 6], [4, 5, 6], [4, 6]).outvoted).toEqual(new Map([[2, [5]]]))
  expect(judged([5, 6], [5, 6], [6])).toEqual({ outvoted: new Map(), undecidedAt: null })
  expect(judged([5, 6], [6], [6])).toEqual({ outvoted: new Map(), undecidedAt: null })
})
