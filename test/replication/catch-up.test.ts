// Tests how replicas are added, moved and brought up to date.
import { expect, test, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { offset } from '../../src/base/units.ts'
import { SPARE_FILE_NAME } from '../../src/log/recycling/spare-segment.ts'
import { beginStream } from '../../src/replication/core/sender.ts'
import { scenario, type Scenario } from './scenario.ts'

/** A segment holds three of the records that `fill` writes by default. */
const SMALL_SEGMENTS = { 'log.segment.bytes': '1048576' }

async function fill(it: Scenario, count: number, bytes = 270_000): Promise<string[]> {
  const values = Array.from({ length: count }, (_, i) => String(i).padEnd(bytes, '.'))
  for (const value of values) await it.produce(value)
  return values
}

/** Produces to broker 1 without retries until `work` ends or a request fails. */
async function produceDuring(
  it: Scenario,
  work: Promise<void>,
): Promise<{ acked: number; code: number }> {
  const progress = { isDone: false, acked: 0, code: 0 }
  const done = work.then(() => (progress.isDone = true))
  while (!progress.isDone && progress.code === 0) {
    progress.code = await it.codeOfProduce(1, ['v'])
    if (progress.code === 0) progress.acked++
  }
  await done
  return progress
}

test(
  'Growing from one replica to three fails no request',
  scenario({ replicas: [1] }, async (it, cluster) => {
    const { acked, code } = await produceDuring(it, it.moveTo([1, 2, 3]))
    expect(code).toBe(0)
    expect(acked).toBeGreaterThan(0)
    await cluster.sleep(100)
    cluster.machine(1).wipe()
    expect(await it.values()).toHaveLength(acked)
  }),
)

test(
  'A handover rejects only requests that it has not appended',
  scenario({}, async (it, cluster) => {
    await it.produce('v')
    const { acked, code } = await produceDuring(
      it,
      cluster.sleep(50).then(() => cluster.machine(1).stop()),
    )
    expect(code).toBe(ErrorCode.NOT_LEADER_OR_FOLLOWER)
    expect(await it.values()).toHaveLength(acked + 1)
  }),
)

test(
  'A partition that moves away is deleted, and can move back',
  scenario({ replicas: [1], settings: SMALL_SEGMENTS }, async (it, cluster) => {
    const values = await fill(it, 10)
    const files = (): string[] =>
      cluster
        .machine(1)
        .disk.paths()
        .filter((path) => path.includes(`${it.topic.topicId}/0/`))
    expect(files()).not.toEqual([])
    await it.moveTo([2, 3])
    await cluster.until(() => files().length === 0)
    await it.moveTo([1])
    cluster.machine(1).powerCut()
    await cluster.machine(1).start()
    expect(await it.values()).toEqual(values)
  }),
)

test(
  'Followers roll and trim their logs like the leader',
  scenario({ settings: SMALL_SEGMENTS }, async (it, cluster) => {
    await fill(it, 10)
    it.replica(1)?.log.roll()
    await fill(it, 4)
    await it.replica(1)?.leader?.deleteRecords(offset(7))
    await cluster.sleep(500)
    for (const id of [1, 2, 3])
      expect(it.replica(id)?.log.segments.map(({ base }) => base)).toEqual([6, 9, 10, 13])
  }),
)

test(
  'A replica that retention has overtaken starts again, also inside a batch',
  scenario({}, async (it, cluster) => {
    await it.produce('a')
    await cluster.machine(3).stop()
    await it.produce('b', 'c', 'd')
    await it.replica(1)?.leader?.deleteRecords(offset(3))
    await cluster.machine(3).start()
    await it.caughtUp(3)
    await it.moveTo([3])
    expect(await it.values()).toEqual(['d'])
  }),
)

test(
  'A new replica copies a compacted log',
  scenario(
    {
      replicas: [1],
      configs: { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0.01' },
      settings: { ...SMALL_SEGMENTS, 'log.cleaner.backoff.ms': '100' },
    },
    async (it, cluster) => {
      for (const count of [9, 5, 4, 2]) await fill(it, count)
      await cluster.sleep(5000)
      const records = await cluster.client.readAll(it.topic)
      expect(records.length).toBeLessThan(15)
      await it.moveTo([2])
      await it.moveTo([3])
      expect(await cluster.client.readAll(it.topic)).toEqual(records)
    },
  ),
)

test(
  'A new replica copies only what the bucket lacks',
  scenario(
    { replicas: [1], configs: { 'remote.storage.enable': 'true' }, settings: SMALL_SEGMENTS },
    async (it, cluster) => {
      const values = await fill(it, 20)
      await cluster.until(() => it.replica(1)?.view.tier?.archivedEnd === 18)
      await it.moveTo([2, 3])
      expect(it.replica(2)?.log).toMatchObject({ logStart: 0, localStart: 18, nextOffset: 20 })
      expect(await it.values()).toEqual(values)
    },
  ),
)

test(
  'Backfill follows leader.replication.throttled.rate',
  scenario(
    { replicas: [1], settings: { 'leader.replication.throttled.rate': '500000' } },
    async (it, cluster) => {
      await fill(it, 30, 100_000)
      const startedMs = cluster.nowMs
      await it.moveTo([1, 2])
      expect(cluster.nowMs - startedMs).toBeGreaterThan(4500)
      expect(cluster.nowMs - startedMs).toBeLessThan(7000)
    },
  ),
)

test(
  'A paused follower is sent one window and catches up from disk',
  scenario({ configs: { 'ack.after': 'write' } }, async (it, cluster) => {
    await it.produce('a')
    cluster.machine(3).pause()
    await fill(it, 24, 1_000_000)
    expect(
      cluster.machine(1).telemetry.metric('stratalog_replication_sent_bytes_total'),
    ).toBeLessThan(34_000_000)
    cluster.machine(3).resume()
    await it.caughtUp(3)
    expect(it.replica(3)?.log.sizeBytes).toBe(it.replica(1)?.log.sizeBytes)
  }),
)

test.each([
  ['intact', Infinity],
  ['quarantined', Infinity],
  ['outside the journal', 1],
])('A deleted partition directory is copied again (%s)', (state, largeCommitBytes) =>
  scenario({ settings: SMALL_SEGMENTS, largeCommitBytes }, async (it, cluster) => {
    const machine = cluster.machine(3)
    const values = await fill(it, 20)
    const directory = `topics/${it.topic.topicId}/0`
    if (state !== 'intact') {
      machine.kill()
      await machine.disk.remove(directory)
      await machine.start()
      expect(cluster.logged('partition quarantined')).toHaveLength(Number(state === 'quarantined'))
    }
    await machine.stop()
    await machine.disk.remove(directory)
    cluster.machine(1).kill()
    await machine.start()
    await cluster.sleep(5000)
    expect(await it.codeOfProduce(it.metadata.leader, ['x'])).toBe(ErrorCode.NOT_ENOUGH_REPLICAS)
    await cluster.machine(1).start()
    await it.caughtUp(3)
    await it.moveTo([3])
    expect(await it.values()).toEqual(values)
  })(),
)

test.each([
  ['', 1],
  ['StandardAuthorizer', 0],
])('With the authorizer "%s", a busy log keeps %i files of deleted segments', (name, count) => {
  const access = { 'authorizer.class.name': name, 'super.users': 'User:ANONYMOUS' }
  const settings = { ...SMALL_SEGMENTS, ...access }
  return scenario({ brokers: 1, replicas: [1], settings, largeCommitBytes: 1 }, async (it) => {
    await fill(it, 12)
    const { log } = must(it.replica(1), 'It is open')
    expect(log.skipsJournal).toBe(true)
    await log.dropSegmentsBelow(must(log.segments[2], 'It has rolled').base)
    expect(it.cluster.machine(1).files.list(SPARE_FILE_NAME)).toHaveLength(count)
  })()
})

/** Restarts a broker, which empties its caches, with a flipped bit in its first segment. */
async function damage(it: Scenario, broker: number): Promise<void> {
  const machine = it.cluster.machine(broker)
  const path = it.replica(broker)?.log.segments[0]?.path ?? ''
  await machine.stop()
  machine.disk.rot(path, 400_000)
  await machine.start()
  await it.caughtUp(broker)
}

async function electFirst(it: Scenario): Promise<void> {
  const { controller } = it.cluster.machine(1).broker.member
  await controller.electLeaders('preferred', [{ topic: it.topic.name, index: 0 }])
  await it.cluster.until(() => it.metadata.leader === 1)
}

test(
  'Leadership moves on from damaged segments until a consumer finds an intact one',
  scenario({ settings: SMALL_SEGMENTS }, async (it) => {
    const values = await fill(it, 8)
    await damage(it, 1)
    await damage(it, 2)
    await electFirst(it)
    expect(await it.values()).toEqual(values)
    expect(it.metadata.leader).toBe(3)
  }),
)

test(
  'A lost disk is restored although the leader has a damaged segment',
  scenario({ settings: SMALL_SEGMENTS }, async (it, cluster) => {
    await fill(it, 8)
    await damage(it, 1)
    await electFirst(it)
    cluster.machine(2).wipe()
    await cluster.machine(2).start()
    await it.caughtUp(2)
    expect(it.metadata.leader).toBe(3)
  }),
)

test(
  'A stream that begins again before the follower has found the bucket still continues',
  scenario({ configs: { 'remote.storage.enable': 'true' } }, async (it, cluster) => {
    await cluster.sleep(1000)
    const follower = must(it.replica(3), 'The replica is open')
    const hasArchive = vi.spyOn(follower.host, 'hasArchive').mockReturnValue(false)
    const receive = vi.spyOn(follower, 'receive').mockReturnValue()
    await it.produce('missed')
    await cluster.sleep(100)
    receive.mockRestore()
    // A leader does this when its retention overtakes a follower.
    beginStream(must(it.replica(1), 'The replica is open').core, 3)
    await cluster.sleep(50)
    hasArchive.mockRestore()
    await it.caughtUp(3)
    expect(follower.log.nextOffset).toBe(1)
  }),
)
