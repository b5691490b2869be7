// Tests the producer's batches, partitioners and pipeline, also over a network that delays, loses
// and reorders requests.
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { Producer, connect, type ProducerOptions } from '../../src/client/client.ts'
import type { NewRecord } from '../../src/client/records.ts'
import { numbers, openOutage } from './outage.ts'
import { openFixture, type Fixture } from './fixture.ts'

describe('Producer with a broker', () => {
  let stage: Fixture
  beforeAll(async () => {
    stage = await openFixture()
  })
  afterAll(() => stage[Symbol.asyncDispose]())
  const open = (options: Partial<ProducerOptions> = {}) =>
    new Producer({ url: stage.proxy.url, ...options })

  it.each([['text'], [12], [[{ value: 1 }]], [new Uint8Array(1)], [{ total: 12 }]])(
    'refuses %j instead of storing a record without a value',
    async (given) => {
      const record = given as NewRecord
      const message = 'A record must have a key or a value'
      expect(() => open().send('refused', record)).toThrow(message)
      const log = connect({ url: stage.proxy.url })
      await expect(log.produce('refused', [record])).rejects.toThrow(message)
    },
  )

  it('leaves Log.produce() its records of headers only', async () => {
    const { ranges } = await stage.direct.produce('bare', [{ headers: { trace: 'a' } }, {}])
    expect(ranges).toMatchObject([{ baseOffset: 0, endOffset: 2 }])
  })

  it('stores records as Log.produce() does, in the same partitions', async () => {
    const bytes = Uint8Array.of(0, 255, 128)
    const keys = ['', 'a', 'ab', 'abc', 'abcd', 'grün ✓', bytes, 12, ...numbers(40)]
    const records = keys.map((key, i) => ({
      key,
      timestamp: i % 2 === 0 ? 1_700_000_000_000 - i : '2026-01-01T00:00:00+01:00',
      value: [null, bytes, { total: i }, 'x'.repeat(20_000)][i % 4] ?? null,
      headers:
        i % 3 === 0
          ? { trace: 'a', none: null }
          : [['twice', 1] as const, ['twice', bytes] as const],
    }))
    for (const name of ['one', 'two']) await stage.direct.createTopic(name, { partitions: 5 })
    await stage.direct.produce('one', records)
    const producer = open()
    for (const record of records) void producer.send('two', record)
    await producer.flush()
    for (const partition of [0, 1, 2, 3, 4]) {
      expect(await stage.direct.read('two', partition)).toEqual(
        await stage.direct.read('one', partition),
      )
    }
  })

  it('creates a missing topic, shares requests and reports each offset', async () => {
    const producer = open()
    const before = stage.proxy.seen.length
    const sent = await Promise.all(
      numbers(1000).map((value) => producer.send('new', { value, partition: 0 })),
    )
    expect(sent.map(({ offset }) => `${offset}`)).toEqual(numbers(1000))
    expect(await sent[7]?.committed()).toBe(7)
    expect(stage.proxy.seen.length - before).toBe(3)
  })

  it("splits a batch above the topic's limit, and fails only a record that cannot fit", async () => {
    const settings = { 'max.message.bytes': '2000' }
    await stage.direct.createTopic('small', { partitions: 1, settings })
    const producer = open()
    const values = numbers(20).map((text) => text.padEnd(text === '7' ? 3000 : 500))
    const sent = await Promise.allSettled(values.map((value) => producer.send('small', { value })))
    expect(sent.flatMap(({ status }, i) => (status === 'rejected' ? [i] : []))).toEqual([7])
    await expect(producer.flush()).rejects.toMatchObject({ status: 413 })
    const { records } = await stage.direct.read('small', 0)
    expect(records.map((record) => record.text())).toEqual(values.toSpliced(7, 1))
    await producer.flush()
  })

  it('goes on in order after a batch that the broker rejects', async () => {
    const settings = { 'cleanup.policy': 'compact' }
    await stage.direct.createTopic('keyed', { partitions: 1, settings })
    const producer = open({ batchBytesMax: 0 })
    for (const value of numbers(12))
      void producer.send('keyed', { value, key: value === '3' ? null : value })
    await expect(producer.flush()).rejects.toMatchObject({ status: 400 })
    const { records } = await stage.direct.read('keyed', 0)
    expect(records.map((record) => record.text())).toEqual(numbers(12).toSpliced(3, 1))
  })
})

describe('a partitioner', () => {
  const partitionsOf = async (options: Partial<ProducerOptions>, key: string | null = 'k') => {
    const producer = new Producer({
      ...(await openOutage(3)).options,
      batchBytesMax: 1000,
      ...options,
    })
    const sent = numbers(90).map(() => producer.send('t', { key, value: 'x'.repeat(70) }))
    return (await Promise.all(sent)).map(({ partition }) => partition).join('')
  }
  /** Runs of ten records, which fill a batch. */
  const STICKY = /^(?:(\d)\1{9}(?!\1))+$/

  it.each([
    ['hash', 'k', /^(\d)\1+$/],
    ['hash', null, STICKY],
    ['sticky', 'k', STICKY],
    ['round-robin', 'k', /^(012)+$/],
  ] as const)('%s with the key %s', async (partitioner, key, pattern) => {
    expect(await partitionsOf({ partitioner }, key)).toMatch(pattern)
  })

  it('random uses all partitions in no fixed order', async () => {
    const chosen = await partitionsOf({ partitioner: 'random' })
    expect(new Set(chosen).size).toBe(3)
    expect(chosen).not.toBe(await partitionsOf({ partitioner: 'random' }))
  })

  it('may be a function, whose result is checked', async () => {
    expect(await partitionsOf({ partitioner: (_, { partitions }) => partitions - 1 })).toMatch(
      /^2+$/,
    )
    await expect(partitionsOf({ partitioner: () => 3 })).rejects.toThrow('partitions 0 to 2, not 3')
  })
})

describe('Producer', () => {
  it.each([1, 3, 5])('keeps %i requests of a partition in flight', async (inFlightMax) => {
    const outage = await openOutage()
    let [inFlight, most] = [0, 0]
    outage.around = async (_, send) => {
      most = Math.max(most, ++inFlight)
      await pause(5)
      return send().finally(() => inFlight--)
    }
    const producer = new Producer({ ...outage.options, batchBytesMax: 0, inFlightMax })
    for (const value of numbers(20)) void producer.send('t', { value })
    await producer.flush()
    expect([most, await outage.stored()]).toEqual([inFlightMax, numbers(20)])
  })

  it.each([
    ['reordered requests', { lost: 0, outages: 0, isOld: false }],
    ['lost requests and responses', { lost: 0.1, outages: 0, isOld: false }],
    ['outages', { lost: 0.05, outages: 0.08, isOld: false }],
    ['outages at a gateway that ignores intake=false', { lost: 0, outages: 0.08, isOld: true }],
  ])('stores each record once and in order despite %s', async (_, { lost, outages, isOld }) => {
    const outage = await openOutage()
    outage.isDown = outages > 0
    const prng = new Prng(7)
    const receipts: unknown[] = []
    outage.around = async (url, send) => {
      const [delay, fault, change] = [prng.float(), prng.float(), prng.float()]
      await pause(delay * 8)
      if (change < outages) outage.isDown = !outage.isDown
      if (fault < lost / 2) throw new Error('The request is lost')
      const response = await send(isOld ? url.replace('&intake=false', '') : url)
      if (fault < lost) throw new Error('The response is lost')
      return response
    }
    const producer = new Producer({ ...outage.options, batchBytesMax: 100 })
    for (const value of numbers(200))
      void producer.send('t', { value }).then(({ receipt }) => receipts.push(receipt))
    let isDone = false
    const flushed = producer.flush().finally(() => (isDone = true))
    while (!isDone) {
      if (!outage.isDown) await outage.drain()
      // An outage also ends while the producer waits.
      else if (receipts.length > 0 && prng.float() < 0.1) outage.isDown = false
      await pause(30)
    }
    await flushed
    for (let round = 0; round < 5; round++) await outage.drain()
    expect(await outage.stored()).toEqual(numbers(200))
    expect(receipts.some((receipt) => receipt !== null)).toBe(outages > 0)
  })

  it('keeps the order if an older gateway puts a batch into the intake too early', async () => {
    const outage = await openOutage()
    const producer = new Producer({ ...outage.options, batchBytesMax: 0, inFlightMax: 2 })
    await producer.send('t', { value: '0' })
    outage.isDown = true
    const overtaken = Promise.withResolvers<void>()
    let requests = 0
    outage.around = async (url, send) => {
      const isHead = requests++ === 0
      // The head arrives in a later second, so the drain meets it after its follower.
      if (isHead) await overtaken.promise.then(() => pause(1100))
      return send(url.replace('&intake=false', '')).finally(overtaken.resolve)
    }
    const sent = ['1', '2', '3'].map((value) => producer.send('t', { value }))
    await sent[1]
    await pause(100)
    outage.isDown = false
    for (let round = 0; round < 2; round++) await outage.drain()
    await producer.flush()
    expect(await outage.stored()).toEqual(numbers(4))
  })

  it('bounds its buffer', async () => {
    const outage = await openOutage()
    const producer = new Producer({ ...outage.options, bufferBytesMax: 100 })
    void producer.send('t', { value: '0'.padEnd(100) })
    expect(() => producer.send('t', { value: 'dropped' })).toThrow('buffer is full')
    await producer.ready()
    expect(await producer.send('t', { value: '1' })).toMatchObject({ offset: 1 })
  })

  it('learns the partition count without the right to read', async () => {
    const { options } = await openOutage(3)
    const fetch = async (url: string, init: RequestInit) =>
      init.method === 'POST'
        ? ((await options.fetch?.(url, init)) ?? Response.error())
        : new Response(null, { status: 403 })
    const producer = new Producer({
      ...options,
      fetch,
      partitioner: (_, { partitions }) => partitions - 1,
    })
    expect(await producer.send('t', { value: null })).toMatchObject({ partition: 2, offset: 0 })
  })

  it.each([
    { partitioner: 'murmur' },
    { inFlightMax: 6 },
    { lingerMs: NaN },
    { bufferBytesMax: 0 },
  ])('rejects the option %j', (option) => {
    expect(() => new Producer({ url: 'http://gateway', ...option } as ProducerOptions)).toThrow(
      TypeError,
    )
  })
})
