// Tests a partition leader when the disk fills up and when its log closes during a request.
import { expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { offset } from '../../src/base/units.ts'
import { soleLeader } from './support.ts'
import { LogFixture } from '../log/fixture.ts'
import { RULES, build, plainRecords } from '../record/support.ts'

test('Leader.delayed() fails unwritten appends and recognizes their retries', async () => {
  const harness = await LogFixture.fresh()
  const log = harness.at(0)
  const { store } = harness
  const rules = { ...RULES, compression: 'producer' as const, beforeMaxMs: 1e15 }
  const leader = soleLeader(store, log, rules)
  const events: [string, number][] = []
  const send = (name: string, baseSequence: number): number => {
    const id = { producerId: 7, producerEpoch: 0, baseSequence }
    const { code, endOffset } = leader.append(build(plainRecords(1), id), 9)
    if (code !== 0) return code
    leader.acknowledged(endOffset, Infinity, (late) => events.push([`${name} all`, late]))
    leader.appended(endOffset, (late) => events.push([`${name} 1`, late]))
    return 0
  }
  expect(send('a', 0)).toBe(0)
  await harness.settle()

  // The second batch is journaled and still syncing when the third hits the full disk.
  expect(send('b', 1)).toBe(0)
  await harness.scheduler.advance(0)
  const makeRoom = harness.disk.faults.fill('journal/')
  expect(send('c', 2)).toBe(0)
  await harness.settle()
  expect(events).toEqual([
    ['a 1', 0],
    ['a all', 0],
    ['b 1', 0],
    ['c 1', ErrorCode.KAFKA_STORAGE_ERROR],
    ['c all', ErrorCode.KAFKA_STORAGE_ERROR],
    ['b all', 0],
  ])
  expect(send('c', 2)).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
  expect(leader.appendOwn(build(plainRecords(1))).code).toBe(ErrorCode.KAFKA_STORAGE_ERROR)
  expect(leader.offsets.highWatermark).toBe(2)
  const read = await leader.read(offset(0), { maxBytes: 1e6, atLeastOne: true, isolation: 0 })
  expect(read.nextOffset).toBe(2)

  makeRoom()
  await harness.scheduler.advance(1_500)
  events.length = 0
  expect(send('c', 2)).toBe(0)
  expect(send('d', 3)).toBe(0)
  await harness.settle()
  expect(events.every(([, code]) => code === 0)).toBe(true)
  expect(must(events.at(-1), 'answer')).toEqual(['d all', 0])
  expect(leader.offsets.highWatermark).toBe(4)
})

test('Leader.deleteRecords() fails if the log closes before the change is durable', async () => {
  const harness = await LogFixture.fresh()
  const log = harness.at(0)
  const { store } = harness
  const rules = { ...RULES, compression: 'producer' as const, beforeMaxMs: 1e15 }
  const leader = soleLeader(store, log, rules)
  for (let i = 0; i < 3; i++) leader.append(build(plainRecords(1)), 9)
  await harness.settle()

  const begun = leader.deleteRecords(offset(1))
  const waiting = leader.deleteRecords(offset(2))
  await harness.scheduler.advance(0)
  const outcomes = await harness.run(Promise.all([begun, waiting, log.abandon()]))
  expect(outcomes[0]).toMatchObject({ code: 0, logStart: 1 })
  expect(outcomes[1]).toEqual({ code: ErrorCode.NOT_LEADER_OR_FOLLOWER, logStart: -1 })
})
