// Tests a coordinator's log while a full disk blocks appends, and across leader epochs.
import { expect, test } from 'vitest'
import { coordinatorLog } from '../../src/broker/cluster-log/coordinator-log.ts'
import type { Partitions } from '../../src/broker/partitions/partitions.ts'
import { Settings } from '../../src/config/settings.ts'
import type { CoordinatorLog } from '../../src/coordinator/options.ts'
import { soleLeader } from '../replication/support.ts'
import { LogFixture } from '../log/fixture.ts'
import { RULES, build, plainRecords } from '../record/support.ts'

/** The log of a topic whose only partition is led here in `leaderEpoch`. */
function logOf(harness: LogFixture, leaderEpoch: number): CoordinatorLog {
  const leader = soleLeader(harness.store, harness.at(0), { ...RULES, compression: 'producer' })
  const partitions = {
    image: () => ({ topicByName: () => ({ partitions: new Map([[0, { leaderEpoch }]]) }) }),
    byName: () => ({ leaders: [leader] }),
    lead: () => Promise.resolve(leader),
  } as unknown as Partitions
  const settings = new Settings(new Map())
  return coordinatorLog({ partitions, clock: harness.clock, settings }, 'state')
}

test('append() refuses a writer of another leader epoch', async () => {
  const harness = await LogFixture.fresh()
  const log = logOf(harness, 3)
  const append = (epoch: number): Promise<unknown> =>
    harness.run(log.append(0, build(plainRecords(1)), epoch))
  await expect(append(2)).rejects.toMatchObject({ kind: 'fenced' })
  expect(await append(3)).toEqual({ offset: 0 })
})

test('read() waits until it is settled whether the last append is part of the log', async () => {
  const harness = await LogFixture.fresh()
  const offsets = logOf(harness, 0)
  const readAll = async (): Promise<number> => {
    let bytes = 0
    for await (const chunk of offsets.read(0)) bytes += chunk.length
    return bytes
  }
  const append = (): Promise<unknown> => harness.run(offsets.append(0, build(plainRecords(1)), 0))
  await append()
  const one = await harness.run(readAll())
  expect(one).toBeGreaterThan(0)

  const makeRoom = harness.disk.faults.fill('journal/')
  await expect(append()).rejects.toMatchObject({ kind: 'retry' })
  await expect(harness.run(readAll())).rejects.toMatchObject({ kind: 'retry' })
  makeRoom()
  await harness.scheduler.advance(1_500)
  expect(await harness.run(readAll())).toBe(2 * one)
})
