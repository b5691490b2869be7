// Restores whole clusters at a cut, at an earlier time, and from buckets that cannot give a whole
// answer. test/simulator has the same with random workloads and faults.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import type { RestoreOptions } from '../../../src/services/restore/broker/plan.ts'
import { deletePrefix, listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { Inbox } from '../../../src/tier/intake/inbox.ts'
import { META_PREFIX } from '../../../src/tier/keys.ts'
import { Api } from '../../broker/requests.ts'
import { simCrypto } from '../../sim/crypto.ts'
import { TOOLS, encodeBatch } from '../../simulator/records.ts'
import { COMPACTED, FAST, NEVER, SLOW, DEADLINE, type Fixture, numbers, world } from './fixture.ts'

/** Bills 100 orders in 50 seconds. The ledger is archived once, after 30 of them. */
async function unevenly(it: Fixture, invoices = FAST): Promise<void> {
  await it.create({ invoices, ledger: SLOW })
  await it.bill(0, 100, ['invoices', 'ledger'])
}

test.each([1, 3])(
  '%i brokers return to whole transactions, and the rest can be exported',
  (brokers) =>
    world(brokers, async (it) => {
      await unevenly(it)
      await it.produce('orders', ['late'])
      await it.cluster.sleep(2500)
      const controller = must(
        it.cluster.running.find(({ broker }) => broker.member.isController),
        'One',
      )
      const ageS = controller.telemetry.metric('stratalog_tier_cut_age_seconds')
      const lostMs = it.cluster.clock.wallMs()
      const keys = it.cluster.bucket.keys()
      const preview = await it.restore({ isDryRun: true })
      expect(it.cluster.bucket.keys()).toEqual(keys)
      const restored = await it.restore()
      expect(restored).toEqual({ ...preview, groupRecords: restored.groupRecords })
      expect(it.warnings).toEqual([])
      expect(Math.abs(ageS * 1000 - (lostMs - (restored.cutMs ?? 0)))).toBeLessThanOrEqual(1000)

      const billed = await it.billed()
      expect(billed).toBeGreaterThan(50)
      expect(billed).toBeLessThan(62)
      expect(await it.read('invoices')).toEqual(numbers(0, billed))
      expect(await it.read('ledger')).toEqual(numbers(0, billed))
      expect(await it.read('orders')).toEqual([...numbers(0, 200), 'late'])
      expect(await it.leftOut('invoices')).toEqual(numbers(billed, 100))
      await it.bill(billed, 70, ['invoices', 'ledger'])
      expect(await it.read('invoices')).toEqual(numbers(0, 70))
    })(),
)

test(
  'A consumer that outlives the cluster must join again, and so returns to the cut',
  world(1, async (it) => {
    const { cluster } = it
    const groupId = 'readers'
    const coordinator = () => cluster.client.retry(() => cluster.client.coordinatorOf(groupId))
    await it.create({ invoices: FAST })
    await it.bill(0, 2, ['invoices'])
    const none = new Uint8Array()
    const { memberId, generationId } = await cluster.client.call(1, Api.joinGroup, 3, {
      groupId,
      sessionTimeoutMs: 60_000,
      rebalanceTimeoutMs: 60_000,
      memberId: '',
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: none }],
    })
    const member = { groupId, memberId, generationId }
    const assignments = [{ memberId, assignment: none }]
    await cluster.client.call(1, Api.syncGroup, 3, { ...member, assignments })
    const commit = async (committedOffset: number): Promise<number | undefined> => {
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset }] }]
      const body = { ...member, generationIdOrMemberEpoch: generationId, topics }
      const response = await cluster.client.call(await coordinator(), Api.offsetCommit, 7, body)
      return response.topics[0]?.partitions[0]?.errorCode
    }
    expect(await commit(10)).toBe(ErrorCode.NONE)
    await cluster.sleep(3000)
    const atMs = cluster.clock.wallMs()
    await cluster.sleep(100)
    expect(await commit(50)).toBe(ErrorCode.NONE)
    await cluster.sleep(3000)
    await it.restore({ atMs })
    expect(await commit(51)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
    expect(await it.call('groups/readers/offsets')).toMatchObject([{ offset: 10 }])
  }),
)

test(
  'A second restore does not take the gap of the first for archived records',
  world(1, async (it) => {
    await unevenly(it)
    const recorded = new Set(it.cluster.bucket.keys('moments/'))
    const { cutMs } = await it.restore()
    const billed = await it.billed()
    for (const machine of it.cluster.running) machine.wipe()
    // As if the restored broker had never started.
    const store = it.cluster.bucket.connect()
    await store.delete(it.cluster.bucket.keys('moments/').filter((key) => !recorded.has(key)))
    expect((await it.restore()).cutMs).toBe(cutMs)
    expect([await it.billed(), await it.read('invoices')]).toEqual([billed, numbers(0, billed)])
  }),
)

test(
  'Compaction stays below the cut, so a key keeps the value that it had there',
  world(3, async (it) => {
    await unevenly(it, COMPACTED)
    await it.restore()
    expect(it.warnings).toEqual([])
    const values = await it.read('invoices')
    expect(values.at(-1)).toBe(`${(await it.billed()) - 1}`)
    expect(values.length).toBeLessThan(await it.billed())
  }),
)

test(
  'Compaction does not wait for ever for a stalled cut, and the restore then names the topic',
  world(1, async (it) => {
    await it.create({ invoices: { ...COMPACTED, ...DEADLINE }, ledger: NEVER })
    await it.bill(0, 160, ['invoices', 'ledger'])
    await it.restore()
    expect(it.warnings).toContainEqual(expect.stringMatching(/^Compaction has passed.*: invoices$/))
    expect((await it.read('invoices')).length).toBeGreaterThan(0)
  }),
)

test(
  'An earlier time drops later records whatever their timestamps, and their offsets stay taken',
  world(3, async (it) => {
    await it.create({ invoices: FAST, ledger: FAST, notes: {} })
    await it.produce('notes', ['unarchived'])
    await it.bill(0, 10, ['invoices', 'ledger'])
    await it.cluster.sleep(2000)
    await it.produce('orders', ['good'])
    const atMs = it.cluster.clock.wallMs()
    await it.cluster.sleep(5)
    await it.produce('orders', ['nonsense'])
    await it.bill(10, 20, ['invoices', 'ledger'])
    await it.create({ later: FAST })
    await it.produce('later', ['nonsense'])
    await it.cluster.sleep(5000)
    await it.restore({ atMs })
    expect(it.warnings).toEqual([expect.stringMatching(/not tiered.*: notes$/)])
    expect([await it.billed(), await it.read('ledger')]).toEqual([10, numbers(0, 10)])
    expect([(await it.read('orders')).at(-1), await it.read('later')]).toEqual(['good', []])
    expect(await it.leftOut('orders')).toEqual(['nonsense'])

    // The same time again, from the next life.
    const last = await it.produce('orders', ['more'])
    await it.cluster.sleep(5000)
    await it.restore({ atMs })
    expect((await it.read('orders')).at(-1)).toBe('good')
    expect(await it.leftOut('orders')).toEqual(['nonsense', 'more'])
    expect(await it.produce('orders', ['new'])).toBeGreaterThan(last + 1e9)
  }),
)

test(
  'A record with a stray timestamp stays if a later one does, and is named otherwise',
  world(
    1,
    async (it) => {
      const { client, clock } = it.cluster
      const topic = { name: 'orders', topicId: must(it.ids.get('orders'), 'A topic') }
      const write = (value: string, byMs: number) =>
        client.produce(topic, encodeBatch([{ key: 'k', value }], clock.wallMs() + byMs))
      await it.cluster.sleep(3000)
      for (const [value, byMs] of Object.entries({ late: -6e5, early: 6e5, good: 0, last: -6e5 }))
        await write(value, byMs)
      const atMs = clock.wallMs()
      await it.cluster.sleep(100)
      await write('nonsense', 0)
      await it.cluster.sleep(12_000)
      await it.restore({ atMs })
      expect((await it.read('orders')).slice(200)).toEqual(['late', 'early', 'good'])
      expect(it.warnings).toEqual([expect.stringMatching(/do not tell: orders-0 203 to 203$/)])
    },
    { 'tier.snapshot.interval.ms': '10000' },
  ),
)

test(
  'A clock that jumps beyond the window expires no moment, and misleads no restore',
  world(
    1,
    async (it) => {
      const { cluster } = it
      await it.create({ invoices: FAST })
      await it.bill(0, 4, ['invoices'])
      await cluster.sleep(2000)
      const earlyMs = cluster.clock.wallMs()
      cluster.machine(1).clock.jumpWall(86_400_000)
      await it.bill(4, 12, ['invoices'])
      await cluster.sleep(3000)
      const atMs = cluster.clock.wallMs()
      await it.bill(12, 20, ['invoices'])
      await cluster.sleep(3000)
      const { cutMs } = await it.restore({ atMs: earlyMs, isDryRun: true })
      expect(cutMs).toBeGreaterThan(earlyMs - 3000)
      await it.restore({ atMs })
      expect([await it.billed(), await it.read('invoices')]).toEqual([12, numbers(0, 12)])
      expect(it.warnings).toContainEqual(expect.stringContaining('clock was wrong'))
    },
    { 'tier.restore.window.ms': '3600000' },
  ),
)

test(
  'Only the same restore goes on in its directory, and no broker starts there before its end',
  world(1, async (it) => {
    const { cluster } = it
    await cluster.sleep(4000)
    const machine = cluster.machine(1)
    const atMs = cluster.clock.wallMs()
    machine.wipe()
    const attempt = (options: RestoreOptions) => it.restoreTo(machine, options)
    cluster.bucket.faults.failNth('put', 1, 'lost', '/head')
    await expect(attempt({ atMs, atText: '-0s' })).rejects.toThrow('status 500')
    await expect(machine.start()).rejects.toThrow('was interrupted')
    await expect(attempt({})).rejects.toThrow('a restore with other options')
    expect(await attempt({ atMs: 0, atText: '-0s' })).toMatchObject({ records: 200 })
    await machine.start()
    expect(await it.produce('orders', ['new'])).toBe(2e9)
    await machine.stop()
    await expect(attempt({ atMs, atText: '-0s' })).rejects.toThrow('not empty')
  }),
)

test(
  'An interrupted restore does not take the bucket back from a later one',
  world(1, async (it) => {
    await it.cluster.sleep(4000)
    const machine = it.cluster.machine(1)
    machine.wipe()
    it.cluster.bucket.faults.failNth('put', 1, 'before', '/head')
    await expect(it.restoreTo(machine, {})).rejects.toThrow('status 500')
    await it.restore()
    await expect(it.restoreTo(machine, {})).rejects.toThrow('no longer owns this bucket')
  }),
)

test(
  'A topic that comes back empty repeats no offset, even if its life recorded nothing',
  world(1, async (it) => {
    await it.create({ notes: {} })
    let last = await it.produce('notes', ['first'])
    for (const forgets of [false, true, true]) {
      await it.cluster.sleep(2000)
      for (const machine of it.cluster.running) machine.wipe()
      if (forgets) await deletePrefix(it.cluster.bucket.connect(), 'moments/')
      await it.restore()
      const next = await it.produce('notes', ['new'])
      expect(next).toBeGreaterThan(last)
      expect(await it.read('notes')).toEqual(['new'])
      last = next
    }
  }),
)

test.each([
  ['an older release wrote the bucket', {}, /older release.*torn.*: invoices, ledger$/],
  ['the operator asks for everything', { isLatest: true }, /--latest.*torn.*: invoices, ledger$/],
])('The restore names the topics with transactions if %s', (_, options: RestoreOptions, warning) =>
  world(1, async (it) => {
    await unevenly(it)
    for (const machine of it.cluster.running) machine.wipe()
    if (!options.isLatest) await deletePrefix(it.cluster.bucket.connect(), 'moments/')
    expect((await it.restore(options)).leftOut).toEqual([])
    expect(it.warnings).toEqual([expect.stringMatching(warning)])
    expect((await it.read('invoices')).length).toBeGreaterThan(90)
  })(),
)

test(
  'The restore names an output that was not tiered, and a group that is newer than the cut',
  world(1, async (it) => {
    await it.create({ invoices: SLOW, ledger: {} })
    await it.bill(0, 80, ['invoices', 'ledger'])
    await it.call('transactions', {
      group: 'late',
      offsets: [{ topic: 'orders', partition: 0, offset: 5 }],
    })
    await it.cluster.sleep(2000)
    await it.restore()
    expect(it.warnings).toEqual([
      expect.stringMatching(/not tiered.*: ledger$/),
      expect.stringMatching(/first committed.*: late$/),
    ])
    expect(await it.call('groups/late/offsets')).toMatchObject([{ topic: 'orders', offset: 0 }])
  }),
)

test(
  'A second restore to a time does not take a topic that came back empty for a deleted one',
  world(1, async (it) => {
    await it.create({ invoices: FAST, ledger: {} })
    await it.bill(0, 10, ['invoices', 'ledger'])
    const atMs = it.cluster.clock.wallMs()
    await it.cluster.sleep(5000)
    for (let round = 0; round < 2; round++) {
      await it.restore({ atMs })
      // Nothing tells the time of the marker that the first restore has left out.
      const more = round === 0 ? [] : [expect.stringMatching(/earlier restore.*: invoices$/)]
      expect(it.warnings).toEqual([expect.stringMatching(/not tiered.*: ledger$/), ...more])
      await it.cluster.sleep(5000)
    }
  }),
)

test(
  'A cluster that holds back its feature level records no moments',
  world(
    3,
    async (it) => {
      await it.cluster.sleep(5000)
      expect(it.cluster.bucket.keys('moments/')).toEqual([])
    },
    { 'auto.feature.upgrade.enable': 'false' },
  ),
)

test(
  'A commit waits while a moment is recorded',
  world(1, async (it) => {
    await it.create({ invoices: FAST })
    await it.bill(0, 1, ['invoices'])
    const { gate } = (await it.cluster.machine(1).broker.transactions.service()).coordinator
    await it.cluster.until(() => gate.hold(0.5))
    const billing = it.bill(1, 2, ['invoices'])
    await it.cluster.sleep(1000)
    expect([await it.billed(), await it.read('invoices')]).toEqual([1, numbers(0, 1)])
    expect(gate.release(0.5)).toBe(true)
    await billing
    expect([await it.billed(), await it.read('invoices')]).toEqual([2, numbers(0, 2)])
  }),
)

test(
  'Commits go on if the controller dies during a hold, and its successor records moments',
  world(3, async (it) => {
    await it.create({ invoices: FAST })
    await it.bill(0, 4, ['invoices'])
    const gates = await Promise.all(
      it.cluster.running.map(
        async ({ broker }) => (await broker.transactions.service()).coordinator.gate,
      ),
    )
    for (const gate of gates) await it.cluster.until(() => gate.hold(0.5))
    await it.bill(4, 5, ['invoices'])
    expect(gates.map((gate) => gate.release(0.5))).toEqual([false, false, false])
    must(
      it.cluster.running.find(({ broker }) => broker.member.isController),
      'One',
    ).wipe()
    await it.cluster.sleep(5000)
    await it.bill(5, 10, ['invoices'])
    await it.cluster.sleep(5000)
    await it.restore()
    expect([await it.billed(), await it.read('invoices')]).toEqual([10, numbers(0, 10)])
  }),
)

test(
  'Records in the intake reach a topic that comes back empty, also after two restores',
  world(1, async (it) => {
    await it.create({ notes: {} })
    await it.cluster.sleep(2000)
    const { clock, bucket, prng } = it.cluster
    const crypto = simCrypto(prng.fork(), TOOLS.crypto)
    const inbox = new Inbox({ store: bucket.connect(), clock, crypto })
    for (const [producerId, value] of ['first', 'second'].entries()) {
      for (const machine of it.cluster.running) machine.wipe()
      const producer = { producerId, producerEpoch: 0, baseSequence: 0 }
      const bytes = encodeBatch([{ key: 'k', value }], clock.wallMs(), producer)
      await inbox.put(must(it.ids.get('notes'), 'A topic'), [{ partition: 0, bytes }])
      await it.restore()
      expect(await it.read('notes')).toEqual([value])
    }
  }),
)

test(
  'An earlier time names the topics that lack records from before it',
  world(1, async (it) => {
    const { cluster } = it
    await it.create({ invoices: FAST, notes: NEVER })
    const times: number[] = []
    for (const n of [0, 1]) {
      await it.bill(n, n + 1, ['invoices'])
      await cluster.sleep(4000)
      times.push(cluster.clock.wallMs())
    }
    await it.produce('notes', ['after the last moment'])
    const atMs = cluster.clock.wallMs()
    await cluster.sleep(3000)
    await it.restore({ atMs, isDryRun: true })
    expect(it.warnings).toEqual([expect.stringMatching(/before that time.*: notes$/)])

    // The first attempt goes back too far, and the second cannot undo that.
    await it.restore({ atMs: times[0] })
    await it.restore({ atMs: times[1] })
    expect(await it.read('invoices')).toEqual(['0'])
    expect(it.warnings).toContainEqual(expect.stringMatching(/earlier restore.*: invoices$/))
  }),
)

test(
  'A time before all records and moments is refused, and the archive stays',
  world(1, async (it) => {
    await it.cluster.sleep(4000)
    const atMs = it.cluster.clock.wallMs() - 365 * 86_400_000
    await expect(it.restore({ atMs })).rejects.toThrow('would keep no record')
    await it.restore()
    expect(await it.read('orders')).toEqual(numbers(0, 200))
  }),
)

test(
  'An earlier time names the topics that get later records from the intake',
  world(1, async (it) => {
    const { clock, bucket, prng } = it.cluster
    await it.create({ invoices: FAST })
    await it.produce('invoices', ['archived'])
    await it.cluster.sleep(4000)
    for (const machine of it.cluster.running) machine.wipe()
    const crypto = simCrypto(prng.fork(), TOOLS.crypto)
    const inbox = new Inbox({ store: bucket.connect(), clock, crypto })
    const put = (topic: string, value: string): Promise<string> => {
      const producer = { producerId: 0, producerEpoch: 0, baseSequence: 0 }
      const bytes = encodeBatch([{ key: 'k', value }], clock.wallMs(), producer)
      return inbox.put(must(it.ids.get(topic), 'A topic'), [{ partition: 0, bytes }])
    }
    await put('invoices', 'good')
    const atMs = clock.wallMs()
    await it.cluster.sleep(1000)
    await put('orders', 'nonsense')
    await it.restore({ atMs })
    expect((await it.read('orders')).at(-1)).toBe('nonsense')
    expect(it.warnings).toEqual([expect.stringMatching(/intake.*: orders$/)])
  }),
)

test(
  'A later time cannot undo a restore, and the restore names the topics that lack it',
  world(1, async (it) => {
    await it.create({ invoices: FAST })
    await it.bill(0, 4, ['invoices'])
    await it.cluster.sleep(2000)
    const earlyMs = it.cluster.clock.wallMs()
    await it.cluster.sleep(2000)
    await it.produce('orders', ['good'])
    await it.bill(4, 8, ['invoices'])
    await it.cluster.sleep(3000)
    const rightMs = it.cluster.clock.wallMs()
    await it.restore({ atMs: earlyMs })
    expect(it.warnings).toEqual([])
    await it.restore({ atMs: rightMs })
    expect(await it.read('invoices')).toEqual(numbers(0, 4))
    expect(it.warnings).toEqual([expect.stringMatching(/earlier restore.*: invoices, orders$/)])
  }),
)

test.each([
  [{}, 'good', []],
  [DEADLINE, 'nonsense', [expect.stringMatching(/min\.compaction\.lag\.ms.*: stock$/)]],
  [{ ...DEADLINE, 'min.compaction.lag.ms': '3600000' }, 'good', []],
  [{ ...DEADLINE, 'table.enable': 'true', 'table.history.ms': '3600000' }, 'good', []],
])('With %j, a compacted topic at an earlier time has the %s value', (configs, value, warnings) =>
  world(1, async (it) => {
    await it.create({ stock: { ...COMPACTED, ...configs } })
    const put = (value: string) => it.call('topics/stock/records', { key: 'tea', value })
    await put('good')
    await it.cluster.sleep(3000)
    const atMs = it.cluster.clock.wallMs()
    for (let n = 0; n < 20; n++) await it.cluster.sleep(1000).then(() => put('nonsense'))
    await it.restore({ atMs, allowsLaterWrites: true })
    expect([(await it.read('stock')).at(-1), it.warnings]).toEqual([value, warnings])
  })(),
)

test(
  'A partition that the snapshot lacks moves the cut before its transactions',
  world(1, async (it) => {
    await it.create({ invoices: FAST })
    await it.bill(0, 1, ['invoices'])
    await it.cluster.sleep(3000)
    const store = it.cluster.bucket.connect()
    const old = new Map<string, Uint8Array>()
    for await (const { key } of listAll(store, META_PREFIX))
      old.set(key, must(await store.get(key), 'A snapshot').bytes)
    const topics = [{ name: 'invoices', count: 2, assignments: null }]
    await it.cluster.client.call(1, Api.createPartitions, 3, { topics, timeoutMs: 5000 })
    await it.cluster.sleep(1000)
    const invoices = [0, 1].map((partition) => ({ partition, value: 'both' }))
    await it.call('transactions', { records: { invoices } })
    await it.cluster.sleep(4000)
    for (const machine of it.cluster.running) machine.wipe()
    await deletePrefix(store, META_PREFIX)
    for (const [key, bytes] of old) await store.put(key, bytes)
    await it.restore()
    expect(await it.read('invoices')).toEqual(['0'])
  }),
)

test(
  'A restore names the topics whose records have outlived their retention',
  world(1, async (it) => {
    const kept = (ms: number) => ({ ...FAST, 'retention.ms': String(ms) })
    await it.create({ old: kept(60_000), young: kept(600_000), endless: kept(-1) })
    for (const topic of ['old', 'young', 'endless']) await it.produce(topic, ['a'])
    await it.cluster.sleep(5000)
    it.cluster.machine(1).kill()
    await it.cluster.sleep(120_000)
    await it.restore({ isDryRun: true })
    expect(it.warnings).toEqual([expect.stringMatching(/past their retention.*: old$/)])
  }),
)
