// Tests how damaged segments are found, kept from spreading and repaired while the brokers run.
import { afterEach, describe, expect, test, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { offset } from '../../src/base/units.ts'
import { Api } from '../broker/requests.ts'
import { succeeded } from '../simulator/client.ts'
import { encodeBatch } from '../simulator/records.ts'
import { scenario, type Scenario, type ScenarioOptions } from './scenario.ts'
import { BATCH_BYTES, damageOf, elect, fill, flip, healed, logOf } from './segment-damage.ts'
import { offsetsOn, pathOf, range, restart, settings, valueOf } from './segment-damage.ts'

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const LONE: ScenarioOptions = { settings, brokers: 1, replicas: [1] }

afterEach(() => vi.unstubAllEnvs())

describe.each(['plain', 'encrypted'])('On a disk that is %s', (kind) => {
  const run = (options: ScenarioOptions, steps: Parameters<typeof scenario>[1]) => () => {
    if (kind === 'encrypted') vi.stubEnv('STRATALOG_TEST_ENCRYPTED', '1')
    return scenario({ settings, ...options }, steps)()
  }

  test(
    'a flipped bit is repaired while another broker is down, and its bytes are kept',
    run({}, async (it, cluster) => {
      await fill(it)
      await restart(it, [1], () => flip(it, 1, 14))
      cluster.machine(3).kill()
      expect(await healed(it, 1)).toEqual(range(35))
      expect(cluster.logged('a segment was repaired')).toHaveLength(1)
      expect(cluster.machine(1).files.list('damaged/')).toHaveLength(1)
    }),
  )

  test(
    'segments that are missing, cut or without footer on all three replicas end up complete',
    run({}, async (it, cluster) => {
      const values = await fill(it, 45)
      await restart(it, [1, 2, 3], () => {
        cluster.machine(1).files.remove(pathOf(it, 1, 0))
        cluster.machine(2).files.truncate(pathOf(it, 2, 1), 4000)
        cluster.machine(2).files.zero(pathOf(it, 2, 2))
        cluster.machine(3).files.remove(pathOf(it, 3, 3))
      })
      for (const id of [1, 2, 3]) expect(await healed(it, id)).toEqual(range(45))
      expect(await it.values()).toEqual(values)
      expect(cluster.logged('incomplete')).toEqual([])
    }),
  )

  test.each(['remove', 'truncate', 'zero'] as const)(
    'the active segment survives a %s under the running leader',
    (how) =>
      run({}, async (it, cluster) => {
        await fill(it, 15)
        await restart(it, [1], () => undefined)
        await elect(it)
        await fill(it, 17, 15)
        await logOf(it, 1).persist()
        cluster.machine(1).files[how](pathOf(it, 1, 1), how === 'zero' ? 0 : 2000)
        const values = await fill(it, 25, 17)
        await healed(it, 1)
        await restart(it, [1], () => undefined)
        expect(await healed(it, 1)).toEqual(range(25))
        expect(await it.values()).toEqual(values)
      })(),
  )

  test(
    'a lone broker repairs from its bucket',
    run({ ...LONE, configs: TIERED }, async (it, cluster) => {
      const values = await fill(it)
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 35)
      await restart(it, [1], () => {
        flip(it, 1, 3)
        cluster.machine(1).files.remove(pathOf(it, 1, 1))
      })
      expect(await healed(it, 1)).toEqual(range(35))
      expect(await it.values()).toEqual(values)
    }),
  )
})

test.each([
  ['base offset', 7],
  ['high base offset', 5],
  ['length', 11],
  ['leader epoch', 15],
  ['magic', 16],
])('A flipped %s in the first, a middle or the last batch is never served', (_, at) =>
  scenario({ settings }, async (it, cluster) => {
    await fill(it)
    await restart(it, [1], () => [0, 14, 29].forEach((record) => flip(it, 1, record, at)))
    cluster.isolate([1])
    const { reader } = must(it.replica(1), 'It is open')
    const limits = { end: offset(35), maxBytes: 1 << 20, atLeastOne: true }
    for (const lost of [0, 14, 29])
      await expect(reader.read(offset(lost), limits)).rejects.toMatchObject({ kind: 'corrupt' })
    // The neighbours stay readable.
    const ends = [1, 10, 15, 20].map(
      async (from) => (await reader.read(offset(from), limits)).nextOffset,
    )
    expect(await Promise.all(ends)).toEqual([10, 14, 20, 29])
    cluster.heal()
    expect(await healed(it, 1)).toEqual(range(35))
  })(),
)

test(
  'A damaged replica is neither preferred nor elected until a source returns',
  scenario({ settings, brokers: 5, replicas: [1, 2, 3] }, async (it, cluster) => {
    await fill(it)
    await restart(it, [1], () => flip(it, 1, 14))
    await it.caughtUp(1)
    const { peers } = cluster.machine(1).broker.member
    const call = peers.call.bind(peers)
    const calls = vi.spyOn(peers, 'call')
    // Brokers of the previous release do not serve the method either.
    calls.mockImplementation((method, ...rest) =>
      call(method.key === 45 ? { ...method, key: 99 } : method, ...rest),
    )
    await offsetsOn(it, 1)
    await elect(it)
    await cluster.sleep(15_000)
    expect(damageOf(it, 1)).toMatchObject([{ state: 'unrepairable', from: 14, to: 15 }])
    expect(it.metadata.leader).not.toBe(1)
    const epochs = logOf(it, 1).state.lineage.length
    cluster.machine(it.metadata.leader).kill()
    await it.produce('after')
    await it.caughtUp(1)
    expect(it.metadata.leader).not.toBe(1)
    expect(logOf(it, 1).state.lineage.length).toBe(epochs + 1)
    calls.mockRestore()
    expect(await healed(it, 1)).toEqual(range(36))
  }),
)

test(
  'If all replicas have lost a batch, the leader stays and serves the rest',
  scenario({ settings }, async (it, cluster) => {
    await fill(it)
    await restart(it, [1, 2, 3], () => [1, 2, 3].forEach((id) => flip(it, id, 14)))
    await offsetsOn(it, 1)
    await cluster.sleep(5000)
    const { leader, leaderEpoch } = it.metadata
    await it.produce('more')
    await cluster.sleep(30_000)
    expect(it.metadata.leaderEpoch).toBe(leaderEpoch)
    expect(damageOf(it, leader)).toMatchObject([{ state: 'unrepairable' }])
    const codeAt = async (from: number): Promise<number> =>
      (await cluster.client.fetchFrom(leader, it.topic, from)).errorCode
    expect([await codeAt(13), await codeAt(14), await codeAt(15)]).toEqual([
      0,
      ErrorCode.KAFKA_STORAGE_ERROR,
      0,
    ])
  }),
)

/** Leaves broker 1 stopped, with offsets 5 to 25 that no other broker has received. */
async function strand(it: Scenario): Promise<void> {
  const { cluster } = it
  await fill(it, 5)
  const deaf = [2, 3].map((id) =>
    vi.spyOn(must(it.replica(id), 'It is open'), 'receive').mockReturnValue(),
  )
  await Promise.race([
    Promise.allSettled(
      range(25, 5).map((i) => cluster.newClient(`c${i}`).produceTo(1, it.topic, [valueOf(i)])),
    ),
    cluster.sleep(300),
  ])
  await logOf(it, 1).persist()
  expect(logOf(it, 1).nextOffset).toBe(25)
  for (const machine of cluster.machines) machine.kill()
  for (const spy of deaf) spy.mockRestore()
}

test.each([
  ['before', [1, 2]],
  ['after', [2, 3]],
])(
  'Lost records that were never committed block nothing if they return %s a failover',
  (_, first) =>
    scenario({ settings }, async (it, cluster) => {
      await strand(it)
      // The first start replays the journal, which could restore the batches.
      await Promise.all(first.map((id) => cluster.machine(id).start()))
      if (first.includes(1)) cluster.isolate([1])
      else await it.produce('next')
      const restarting = cluster.machine(1).stop()
      await restarting
      for (const record of [2, 7]) flip(it, 1, record)
      cluster.heal()
      await cluster.startAll()
      const end = (await it.produce('last')) + 1
      for (const id of [1, 2, 3]) await it.caughtUp(id)
      for (const id of [1, 2, 3]) expect(await healed(it, id)).toEqual(range(end))
    })(),
)

test(
  'A missing first segment is restored although the log starts inside a batch',
  scenario({ settings }, async (it, cluster) => {
    await it.produce('a', 'b', 'c')
    await fill(it, 15)
    const topics = [{ name: it.topic.name, partitions: [{ partitionIndex: 0, offset: 1 }] }]
    const response = await cluster.client.call(1, Api.deleteRecords, 2, { timeoutMs: 5000, topics })
    succeeded(response.topics[0]?.partitions[0])
    await cluster.sleep(500)
    await restart(it, [2], () => cluster.machine(2).files.remove(pathOf(it, 2, 0)))
    expect(await healed(it, 2)).toEqual([0, ...range(18, 3)])
  }),
)

test(
  'A lone broker without a bucket rebuilds a damaged trailer from its batches',
  scenario(LONE, async (it, cluster) => {
    await fill(it)
    // The index follows the batches.
    await restart(it, [1], () =>
      cluster.machine(1).files.flip(pathOf(it, 1, 1), 10 * BATCH_BYTES + 9),
    )
    expect(await offsetsOn(it, 1)).toEqual(range(35))
    await healed(it, 1)
    expect(cluster.logged('a segment was repaired')).toHaveLength(1)
  }),
)

test(
  'An upload that finds damage has it repaired, and then archives the segment',
  scenario({ settings, configs: TIERED }, async (it, cluster) => {
    const store = must(it.replica(1)?.view.tier, 'The archive is open')
    const stalled = vi.spyOn(store.work, 'hasWork').mockReturnValue(false)
    await fill(it)
    flip(it, 1, 14, 15)
    stalled.mockRestore()
    await cluster.until(() => it.replica(it.metadata.leader)?.view.tier?.archivedEnd === 35)
    await healed(it, 1)
    expect(cluster.logged('a segment is damaged')).toMatchObject([{ fields: { finder: 'upload' } }])
  }),
)

describe('In a compacted topic', () => {
  const configs = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' }
  const options = { settings: { ...settings, 'log.cleaner.backoff.ms': '1000' }, configs }
  const KEPT = [1, 3, 5, 7, 9, 11, 13, 15, 17, 19, 20]

  /** Writes each value twice, so that compaction leaves a hole before every batch. */
  async function fillTwice(it: Scenario): Promise<void> {
    for (const i of range(21)) await it.produce(valueOf(i >> 1))
    await it.cluster.sleep(10_000)
  }

  test(
    'compaction reports damage, and goes on after a repair from a compacted replica',
    scenario(
      {
        ...options,
        settings: (id) => ({ ...options.settings, 'log.cleaner.enable': String(id !== 1) }),
      },
      async (it, cluster) => {
        await fillTwice(it)
        cluster.machine(1).settings['log.cleaner.enable'] = 'true'
        await restart(it, [1], () => [4, 5].forEach((record) => flip(it, 1, record, 15)))
        await cluster.sleep(10_000)
        expect(cluster.logged('a segment was repaired')).toHaveLength(1)
        expect(await healed(it, 1)).toEqual(KEPT)
      },
    ),
  )

  test(
    'a deleted key stays deleted although the sources have purged the damaged tombstone',
    scenario(
      {
        configs: { ...configs, 'delete.retention.ms': '1000' },
        settings: (id) => ({ ...options.settings, 'log.cleaner.enable': String(id !== 2) }),
      },
      async (it, cluster) => {
        await fill(it, 10)
        const tombstone = { key: valueOf(0).slice(0, 64), value: valueOf(0), isTombstone: true }
        await cluster.client.produce(it.topic, encodeBatch([tombstone], cluster.clock.wallMs()))
        let count = 11
        await cluster.until(async () => {
          await fill(it, (count += 10), count - 10)
          await cluster.sleep(3000)
          return [1, 3].every((id) => logOf(it, id).purgeOffset.value > 10)
        })
        await restart(it, [2], () => flip(it, 2, 10))
        const offsets = await healed(it, 2)
        await it.caughtUp(2)
        expect(offsets).not.toContain(0)
        expect(await offsetsOn(it, 2)).toEqual(await offsetsOn(it, 1))
      },
    ),
  )

  test(
    'a segment without its footer is restored',
    scenario(options, async (it, cluster) => {
      await fillTwice(it)
      const { files } = cluster.machine(2)
      const path = pathOf(it, 2, 0)
      await restart(it, [2], () => files.flip(path, files.read(path).length - 20))
      expect(await healed(it, 2)).toEqual(KEPT)
    }),
  )

  test(
    'a new replica copies the holes although the topic is no longer compacted',
    scenario({ ...options, replicas: [1] }, async (it, cluster) => {
      await fillTwice(it)
      const configs = [{ name: 'cleanup.policy', configOperation: 0, value: 'delete' }]
      const resources = [{ resourceType: 2, resourceName: it.topic.name, configs }]
      const response = await cluster.client.call(1, Api.incrementalAlterConfigs, 1, { resources })
      succeeded(response.responses[0])
      await it.moveTo([1, 2])
      expect(await offsetsOn(it, 2)).toEqual(KEPT)
    }),
  )
})

test(
  'A retried batch is recognized although the segment with its producer was lost',
  scenario({ settings }, async (it, cluster) => {
    const own = { producerId: 7, producerEpoch: 0, baseSequence: 0 }
    const batch = encodeBatch([{ key: 'k', value: 'once' }], cluster.clock.wallMs(), own)
    await cluster.client.produce(it.topic, batch)
    await fill(it, 15)
    await restart(it, [1], () => {
      const { files } = cluster.machine(1)
      files.remove(pathOf(it, 1, 0))
      files.remove(files.last(it.topic.topicId, '.tail'))
    })
    await healed(it, 1)
    await elect(it)
    await cluster.until(() => it.metadata.leader === 1)
    expect(await cluster.client.produce(it.topic, batch)).toBe(0)
  }),
)

test(
  'A repair waits for the seal of the segment before, which a full disk has delayed',
  scenario({ settings }, async (it, cluster) => {
    await fill(it, 5)
    const log = logOf(it, 2)
    const free = cluster.machine(2).disk.faults.fill(log.active.path)
    await fill(it, 25, 5)
    expect(log.segments.map(({ sealed }) => sealed !== null)).toEqual([false, true, false])
    log.reportDamage(must(log.segments[1], 'It exists'), 'read', 'A bit has flipped')
    await cluster.sleep(3000)
    free()
    expect(await healed(it, 2)).toEqual(range(25))
  }),
)
