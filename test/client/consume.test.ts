// Checks that consumers receive each record once and in order across broken connections.
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { ConsumeOptions, Gap } from '../../src/client/client.ts'
import { connect } from '../../src/client/client.ts'
import { openGateway } from '../edge/support.ts'
import { openFixture, formatRecord } from './fixture.ts'
import type { Fixture } from './fixture.ts'

let stage: Fixture
beforeAll(async () => {
  stage = await openFixture()
})
afterAll(() => stage[Symbol.asyncDispose]())

/** Consumes `count` records through the proxy. */
async function take(topic: string, count: number, options: ConsumeOptions = {}): Promise<string[]> {
  const seen: string[] = []
  for await (const record of stage.log.consume(topic, options)) {
    seen.push(formatRecord(record))
    if (seen.length === count) break
  }
  return seen
}

const inOrder = (seen: readonly string[], partitions: number): string[] =>
  Array.from({ length: partitions }, (_, partition) =>
    seen.filter((one) => one.startsWith(`${partition}:`)),
  ).flat()

describe('Log.consume()', () => {
  it('resumes at the exact offset after a stream breaks', async () => {
    const { log, direct, proxy, stored } = stage
    await direct.createTopic('ticks', { partitions: 2 })
    const count = 600
    // Cut the stream before the first event, inside it, and after several events.
    const faults = [20, 'busy' as const, 1500, 0, 2500, 'refuse' as const, 5000, 300, 700, 900]
    proxy.faults.set('tail', faults)
    const end = new AbortController()
    const seen: string[] = []
    // Produce in step with the consumer, so that the stream has many separate events.
    let wanted = 0
    let more = (): void => undefined
    const reading = (async () => {
      for await (const record of log.consume('ticks', { from: 'start', signal: end.signal })) {
        seen.push(formatRecord(record))
        if (seen.length === wanted) more()
      }
    })()
    for (let i = 0; i < count; i += 10) {
      const records = Array.from({ length: 10 }, (_, n) => ({
        value: `é\u2028${i + n}`,
        partition: n % 2,
      }))
      const isRead = new Promise<void>((resolve) => (more = resolve))
      wanted = i + 10
      await direct.produce('ticks', records)
      await isRead
      if (i % 100 === 0) proxy.cut()
    }
    end.abort()
    await reading
    expect(faults).toEqual([])
    expect(seen).toHaveLength(count)
    expect(inOrder(seen, 2)).toEqual(await stored('ticks', 2))
  })

  it('misses nothing that comes while its first stream at the end breaks', async () => {
    const { direct, proxy } = stage
    await direct.createTopic('late', { partitions: 1 })
    await direct.produce('late', [{ value: 'old' }])
    proxy.faults.set('tail', ['refuse', 'busy', 0])
    const seen = take('late', 2)
    await expect.poll(() => proxy.faults.get('tail')?.length).toBeLessThan(3)
    await direct.produce('late', [{ value: 'a' }])
    await expect.poll(() => proxy.faults.get('tail')?.length).toBe(0)
    await direct.produce('late', [{ value: 'b' }])
    expect(await seen).toEqual(['0:1:a', '0:2:b'])
  })

  it('begins at offsets, at a time, and in some partitions', async () => {
    const { direct } = stage
    await direct.createTopic('places', { partitions: 2 })
    const record = (partition: number, day: number): object => {
      return { value: `${day}`, partition, timestamp: `2026-01-0${day}T00:00:00Z` }
    }
    await direct.produce('places', [record(0, 1), record(0, 2), record(1, 1), record(1, 3)])
    const from = async (count: number, options: ConsumeOptions): Promise<string[]> =>
      inOrder(await take('places', count, options), 2)
    expect(await from(3, { from: { 0: 1 } })).toEqual(['0:1:2', '1:0:1', '1:1:3'])
    expect(await from(2, { from: '2026-01-02T00:00:00+00:00' })).toEqual(['0:1:2', '1:1:3'])
    expect(await from(2, { from: 'start', partitions: [1] })).toEqual(['1:0:1', '1:1:3'])
  })

  it('takes up partitions that are added, from their start', async () => {
    const { direct, proxy, kafka } = stage
    await direct.createTopic('grows', { partitions: 1 })
    await direct.produce('grows', [{ value: 'a' }])
    const reading = stage.log.consume('grows', { from: 'start' })
    expect((await reading.next()).value?.text()).toBe('a')
    const admin = new Kafka({ brokers: [kafka], logLevel: logLevel.NOTHING }).admin()
    await admin.connect()
    await admin.createPartitions({ topicPartitions: [{ topic: 'grows', count: 2 }] })
    await admin.disconnect()
    const next = reading.next()
    proxy.cut()
    // The gateway checks for new partitions at most every 500 ms.
    const added = (): Promise<boolean> =>
      direct.produce('grows', [{ value: 'b', partition: 1 }]).then(
        () => true,
        () => false,
      )
    await expect.poll(added, { timeout: 5_000 }).toBe(true)
    const { value } = await next
    expect(value === undefined ? null : formatRecord(value)).toBe('1:0:b')
    await reading.return()
  })

  it('resumes at the group offset and does not commit unprocessed records', async () => {
    const { log, direct, proxy } = stage
    await direct.createTopic('work', { partitions: 1 })
    await direct.produce('work', [{ value: 'a' }, { value: 'b' }, { value: 'c' }])
    const group = 'shop/ü'
    const options = { group, from: 'start' }
    // The loop exits while handling b, so b does not count as processed.
    expect(await take('work', 2, options)).toEqual(['0:0:a', '0:1:b'])
    expect(await take('work', 1, options)).toEqual(['0:1:b'])
    const end = new AbortController()
    const seen: string[] = []
    for await (const record of log.consume('work', { ...options, signal: end.signal })) {
      seen.push(formatRecord(record))
      // Aborting ends the loop after the current record.
      if (record.offset === 2) end.abort()
    }
    expect(seen).toEqual(['0:1:b', '0:2:c'])
    const at = `${proxy.url}/v1/groups/${encodeURIComponent(group)}/offsets`
    const committed = { topic: 'work', partition: 0, offset: 3, metadata: '', end: 3 }
    expect(await (await fetch(at)).json()).toEqual([committed])
    await direct.produce('work', [{ value: 'd' }])
    expect(await take('work', 1, options)).toEqual(['0:3:d'])
  })

  it('commits periodically while consuming', async () => {
    const { app, upstream, post } = await openGateway()
    const log = connect({
      url: 'http://gateway',
      fetch: async (url, init) => app.request(url, init),
    })
    const reading = log.consume('t', { from: 'start', group: 'g' })
    await post('/v1/topics/t/records', 'a')
    await reading.next()
    expect(await upstream.groupOffsets('g', 't')).toEqual([])
    const now = performance.now.bind(performance)
    const later = vi.spyOn(performance, 'now').mockImplementation(() => now() + 6_000)
    await post('/v1/topics/t/records', 'b')
    await reading.next()
    later.mockRestore()
    expect(await upstream.groupOffsets('g', 't')).toMatchObject([{ offset: 1 }])
    await reading.return()
  })

  it('ends with its signal, and closes its stream when the loop ends', async () => {
    const { app, upstream, post } = await openGateway()
    const signals: AbortSignal[] = []
    const fetch = async (url: string, init: RequestInit): Promise<Response> => {
      if (url.includes('/tail') && init.signal) signals.push(init.signal)
      return app.request(url, init)
    }
    const log = connect({ url: 'http://gateway', fetch })
    await post('/v1/topics/t/records', 'a')
    await post('/v1/topics/t/records', 'b')
    for await (const record of log.consume('t', { from: 'start' })) {
      expect(record.text()).toBe('a')
      break
    }
    expect(signals.map(({ aborted }) => aborted)).toEqual([true])
    upstream.trim({ topic: 't', partition: 0 }, 1)
    const gaps: Gap[] = []
    const end = new AbortController()
    const options = { from: { 0: 0 }, signal: end.signal, onGap: (gap: Gap) => gaps.push(gap) }
    for await (const record of log.consume('t', options)) {
      expect(record.text()).toBe('b')
      end.abort()
    }
    expect(gaps).toEqual([{ partition: 0, from: 0, nextOffset: 1 }])
    for await (const _ of log.consume('t', options)) expect.unreachable()
  })

  it('throws when its topic is not there, is gone, or is another one', async () => {
    const { log, direct, proxy } = stage
    await expect(log.consume('nowhere').next()).rejects.toMatchObject({ status: 404 })
    await direct.createTopic('anew', { partitions: 1 })
    await direct.produce('anew', [{ value: 'a' }])
    const reading = log.consume('anew', { from: 'start' })
    await reading.next()
    await fetch(`${proxy.url}/v1/topics/anew`, { method: 'DELETE' })
    await direct.createTopic('anew', { partitions: 1 })
    proxy.cut()
    const type = 'urn:stratalog:problem:topic-replaced'
    await expect(reading.next()).rejects.toMatchObject({ type })
  })
})
