// Tests the offsets log while a full disk blocks appends.
import { expect, test } from 'vitest'
import { offsetsLog } from '../../src/broker/groups/offsets-log.ts'
import type { Partitions } from '../../src/broker/partitions/partitions.ts'
import { soleLeader } from '../replication/support.ts'
import { Harness } from '../log/store-harness.ts'
import { RULES, build, plainRecords } from '../record/support.ts'

test('read() waits until it is settled whether the last append is part of the log', async () => {
  const harness = await Harness.fresh()
  const { store } = harness
  const log = harness.at(0)
  const leader = soleLeader(store, log, { ...RULES, compression: 'producer' })
  const found = { byName: () => ({ leaders: [leader] }), lead: () => Promise.resolve(leader) }
  const offsets = offsetsLog(found as unknown as Partitions, harness.clock, {
    timeoutMs: () => 5000,
    batchBytesMax: () => 1_048_588,
  })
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
