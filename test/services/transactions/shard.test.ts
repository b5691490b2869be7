// A shard on the coordinator runtime and an in-memory log: its records, bounds and failed writes.
import { expect, test } from 'vitest'
import { must } from '../../../src/base/assert.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { FormatError } from '../../../src/base/errors.ts'
import { COORDINATOR_LIMITS } from '../../../src/coordinator/options.ts'
import { CoordinatorRuntime } from '../../../src/coordinator/runtime.ts'
import { decodeRecord, encodeRecord } from '../../../src/services/transactions/core/records.ts'
import {
  Shard,
  type ShardLimits,
  type ShardPorts,
} from '../../../src/services/transactions/core/shard.ts'
import type { Producer, Transaction } from '../../../src/services/transactions/core/state.ts'
import { SimTelemetry } from '../../sim/telemetry.ts'
import { TOOLS } from '../../simulator/records.ts'
import { ManualClock, MemoryLog } from '../groups/fakes.ts'

const HOUR_MS = 3_600_000
const topics = [{ topic: 't', partitions: [0] }]

async function start(limits: Partial<ShardLimits> = {}) {
  const clock = new ManualClock()
  const log = new MemoryLog()
  const marked: Transaction[] = []
  let ids = 0
  const ports: ShardPorts = {
    clock,
    nextProducerId: () => Promise.resolve(ids++),
    checkParts: () => Promise.resolve('whole'),
    writeMarkers: (state) => Promise.resolve(void marked.push(state)),
    background: (work) => void work,
    report: () => undefined,
    reportLoss: () => undefined,
  }
  const expiry = { expirationMs: 2 * HOUR_MS, expirationCheckMs: HOUR_MS }
  const all = { epochMax: 32_766, bytesMax: 1 << 20, ...expiry, ...limits }
  const runtime = new CoordinatorRuntime(
    { ...TOOLS, clock, log, telemetry: new SimTelemetry() },
    COORDINATOR_LIMITS,
    { name: 'transaction', create: (writer) => new Shard(writer, ports, all) },
  )
  const shard = (): Shard => must(runtime.states()[0], 'The shard is open')
  const run = async <T>(work: Promise<T>): Promise<T> => (await clock.settle(), work)
  const reload = (): Promise<void> => {
    runtime.resign(0)
    runtime.lead(0)
    return clock.settle()
  }
  const init = (id: string, current: Producer | null = null) =>
    shard().init(id, { timeoutMs: 10 * HOUR_MS, current })
  const begin = async (id: string): Promise<Transaction> => {
    const producer = (await run(init(id))) as Transaction
    return (await run(shard().add(id, { ...producer, topics, version: 2 }))) as Transaction
  }
  runtime.resize(1)
  await reload()
  return { clock, log, marked, shard, run, reload, init, begin }
}

test('Records have the layout of Kafka’s TransactionLogKey and TransactionLogValue', () => {
  const state: Transaction = {
    status: 'PrepareCommit',
    producerId: 7,
    producerEpoch: 32_767,
    previousProducerId: 7,
    nextProducerId: 8,
    timeoutMs: 1000,
    partitions: new Map([['t', new Set([3])]]),
    startedMs: 1,
    updatedMs: 2,
    version: 2,
  }
  const record = encodeRecord('a', state)
  const hex = (bytes: Uint8Array | null): string => Buffer.from(bytes ?? []).toString('hex')
  const int64 = (value: number): string => value.toString(16).padStart(16, '0')
  expect(hex(record.key)).toBe('0000000161')
  const fields = `0001 ${int64(7)} 7fff 000003e8 02 02 0274 02 00000003 00 ${int64(2)} ${int64(1)}`
  const tags = `03 0008${int64(7)} 0108${int64(8)} 02020002`
  expect(hex(record.value)).toBe((fields + tags).replaceAll(' ', ''))
  expect(decodeRecord(record)).toEqual({ transactionalId: 'a', state })
  expect(decodeRecord({ key: Uint8Array.of(0, 9), value: null })).toBeNull()
  for (const value of [Uint8Array.of(0, 2), Uint8Array.of(0, 1, 0)]) {
    expect(() => decodeRecord({ key: record.key, value })).toThrow(FormatError)
  }
})

test('100,000 ids that never return stay within the limit, and then expire', async () => {
  const { clock, log, shard, run, reload, init, begin } = await start()
  await begin('open')
  for (let at = 0; at < 100_000; at += 1000) {
    const inits = Array.from({ length: 1000 }, (_, i) => init(`id-${at + i}`))
    expect((await run(Promise.all(inits))).filter((one) => typeof one === 'number')).toEqual([])
  }
  await reload()
  expect(shard().liveRecords).toBeLessThan(4000)
  expect(log.batches.get(0)?.length).toBeLessThan(log.history.length)
  expect([shard().get('id-0'), shard().get('id-99999')?.status]).toEqual([undefined, 'Empty'])
  await clock.pass(2 * HOUR_MS)
  await reload()
  expect([...shard().all()].map(([id]) => id)).toEqual(['open'])
})

test('A shard that is full of open transactions refuses new ids, and still ends them', async () => {
  const { shard, run, init, begin } = await start({ bytesMax: 800 })
  const first = await begin('a')
  await begin('b')
  expect(await run(init('c'))).toBe(ErrorCode.COORDINATOR_NOT_AVAILABLE)
  await run(shard().end('a', { ...first, commit: true }))
  expect(await run(init('c'))).toMatchObject({ status: 'Empty' })
})

test.each([false, true])(
  'Retries of InitProducerId use one epoch while the log fails, having written: %s (KAFKA-9666)',
  async (failsAfterWriting) => {
    const { clock, log, run, init, begin } = await start()
    const producer = await begin('a')
    Object.assign(log, { failure: 'retry', failsAfterWriting })
    for (let i = 0; i < 20; i++) {
      expect(await run(init('a', producer))).toBe(ErrorCode.COORDINATOR_NOT_AVAILABLE)
      await clock.pass(COORDINATOR_LIMITS.reloadDelayMs)
    }
    log.failure = null
    expect(await run(init('a', producer))).toMatchObject({ status: 'Empty', producerEpoch: 1 })
  },
)

test('No marker and no response precedes the durable decision', async () => {
  const { clock, log, marked, shard, begin } = await start()
  const producer = await begin('a')
  log.holds = true
  const responses: unknown[] = []
  for (const commit of [true, true, false]) {
    void shard()
      .end('a', { ...producer, commit })
      .then((outcome) => responses.push(outcome))
  }
  await clock.settle()
  expect([marked, responses]).toEqual([[], []])
  log.release()
  await clock.settle()
  expect([marked.length, responses.length]).toEqual([1, 3])
})

test('Markers are written again after a failover, until the completion is logged', async () => {
  const { clock, marked, shard, run, reload, begin } = await start()
  await run(shard().end('a', { ...(await begin('a')), commit: true }))
  await reload()
  expect(marked).toEqual([marked[0], marked[0]])
  await clock.pass(100)
  await reload()
  expect([marked.length, shard().get('a')?.status]).toEqual([2, 'CompleteCommit'])
})
