// A follower that has diverged must truncate inside a damaged segment. The truncation may wait for
// the repair only if that can end, and a follower that drops shared records is incomplete.
import { describe, expect, test, vi } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { offset } from '../../src/base/units.ts'
import { withEncryptedFixtures } from '../log/encrypted/support.ts'
import { alter } from '../simulator/directed/support.ts'
import { encodeBatch } from '../simulator/records.ts'
import { scenario, type Scenario } from './scenario.ts'
import { damageOf, fill, healed, logOf, pathOf, range, valueOf } from './segment-damage.ts'
import { flip, settings } from './segment-damage.ts'
import { COMPACTED } from './transactions/model.ts'

const SHARED = 5

/** Cuts broker 1 off. Its sealed segment has the shared offsets, and three that only it has. */
async function diverge(it: Scenario): Promise<void> {
  const { cluster } = it
  const log = logOf(it, 1)
  for (const i of range(SHARED)) {
    await fill(it, i + 1, i)
    // Encryption authenticates each write by itself.
    await log.persist()
  }
  cluster.isolate([1])
  for (const i of range(4)) {
    if (i === 3) log.roll()
    const batch = encodeBatch([{ key: 'k', value: valueOf(0) }], cluster.clock.wallMs())
    must(it.replica(1)?.leader, 'It leads').appendOwn(batch)
    await log.persist()
  }
  await cluster.until(async () => (await cluster.client.leaderOf(it.topic)) !== 1)
  await it.produce('next')
}

/** Restarts broker 1 with damage, and reconnects it. */
async function rejoin({ cluster }: Scenario, damage: () => void): Promise<void> {
  await cluster.machine(1).stop()
  damage()
  cluster.heal()
  await cluster.machine(1).start()
}

/** The other brokers serve no copies until the returned function is called. */
function refuseCopies({ cluster }: Scenario): () => void {
  const { peers } = cluster.machine(1).broker.member
  const call = peers.call.bind(peers)
  const calls = vi.spyOn(peers, 'call')
  calls.mockImplementation((method, ...rest) =>
    call(method.key === 45 ? { ...method, key: 99 } : method, ...rest),
  )
  return () => calls.mockRestore()
}

function testFollower(kind: 'plain' | 'encrypted'): void {
  const run = (steps: Parameters<typeof scenario>[1]) => (): Promise<void> => {
    const work = scenario({}, steps)
    return kind === 'encrypted' ? withEncryptedFixtures(work) : work()
  }

  test(
    'truncates just before a damaged batch',
    run(async (it) => {
      await diverge(it)
      await rejoin(it, () => flip(it, 1, SHARED, 800))
      await it.caughtUp(1)
      expect(await healed(it, 1)).toEqual(range(SHARED + 1))
    }),
  )

  test(
    'truncates although the others have deleted its damaged batch',
    run(async (it) => {
      await diverge(it)
      await Promise.all([2, 3].map((id) => logOf(it, id).advanceLogStart(offset(SHARED))))
      await rejoin(it, () => flip(it, 1, 2, 800))
      await it.caughtUp(1)
      expect(await healed(it, 1)).toEqual([SHARED])
    }),
  )

  test(
    'keeps its shared records while a source may return, and starts over if it is told to',
    run(async (it, cluster) => {
      await diverge(it)
      await rejoin(it, () => flip(it, 1, 2, 800))
      const serveCopies = refuseCopies(it)
      await cluster.sleep(20_000)
      expect(damageOf(it, 1)).toMatchObject([{ state: 'unrepairable', from: 2 }])
      expect(logOf(it, 1).nextOffset).toBe(SHARED + 4)
      // The purge rule leads here. The replica is busy between two attempts to truncate.
      const replica = must(it.replica(1), 'It is open')
      await cluster.until(() => replica.core.state.isBusy)
      replica.startOver()
      await it.caughtUp(1)
      serveCopies()
      expect(await healed(it, 1)).toEqual(range(SHARED + 1))
    }),
  )

  test(
    'does not vouch for a log that a truncation has ended before a missing file',
    run(async (it, cluster) => {
      await diverge(it)
      const path = pathOf(it, 1, 0)
      // The leader sends no records, so the follower stays where its truncation has ended.
      const leader = must(it.replica(it.metadata.leader), 'It is open')
      const receive = leader.receive.bind(leader)
      const deaf = vi.spyOn(leader, 'receive').mockImplementation((from, message) => {
        if (message.kind !== 'at') receive(from, message)
      })
      await rejoin(it, () => cluster.machine(1).files.remove(path))
      await cluster.until(() => it.replica(1)?.log.nextOffset === 0)
      expect(it.replica(1)?.core.log.isIncomplete).toBe(true)
      deaf.mockRestore()
      await it.caughtUp(1)
      expect(await healed(it, 1)).toEqual(range(SHARED + 1))
    }),
  )
}

describe('A plain follower', () => testFollower('plain'))
describe('An encrypted follower', () => testFollower('encrypted'))

test(
  'PartitionLog.truncate() refuses to end before a missing file, which a rewind would not notice',
  scenario({ brokers: 1, replicas: [1], settings }, async (it, cluster) => {
    await fill(it, 25)
    const machine = cluster.machine(1)
    await machine.stop()
    machine.files.remove(pathOf(it, 1, 1))
    await machine.start()
    await it.produce('next')
    const log = logOf(it, 1)
    await expect(log.truncate(offset(15), log.epoch)).rejects.toMatchObject({ kind: 'corrupt' })
    expect(log.nextOffset).toBe(26)
  }),
)

test(
  'A follower that truncates before a missing tombstone does not keep the deleted key',
  scenario({ settings: { 'log.cleaner.backoff.ms': '300' } }, async (it, cluster) => {
    await it.produce('deleted')
    logOf(it, 1).roll()
    const tombstone = { key: 'deleted', value: 'tombstone', isTombstone: true }
    await cluster.client.produce(it.topic, encodeBatch([tombstone], cluster.clock.wallMs()))
    await diverge(it)
    const path = pathOf(it, 1, 1)
    await cluster.machine(1).stop()
    await alter(cluster, it.topic.name, { ...COMPACTED, 'segment.ms': '300' })
    for (let i = 0; i < 20; i++) await it.produce('other').then(() => cluster.sleep(400))
    expect(logOf(it, it.metadata.leader).purgeOffset.value).toBe(2)
    cluster.machine(1).files.remove(path)
    cluster.heal()
    await cluster.machine(1).start()
    await it.caughtUp(1)
    await it.moveTo([1])
    expect(await it.values()).not.toContain('deleted')
  }),
)
