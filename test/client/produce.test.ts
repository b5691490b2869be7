// Checks that each record is stored exactly once when requests or responses are lost.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openMemoryStore } from '../../adapters/object-store/memory.ts'
import { createGateway } from '../../edge/gateway.ts'
import { StratalogError, connect } from '../../src/client/client.ts'
import { Drain } from '../../src/tier/intake/drain.ts'
import { Inbox } from '../../src/tier/intake/inbox.ts'
import { openGateway } from '../edge/support.ts'
import type { Fault } from './proxy.ts'
import { openFixture } from './fixture.ts'
import type { Fixture } from './fixture.ts'

let stage: Fixture
beforeAll(async () => {
  stage = await openFixture()
})
afterAll(() => stage[Symbol.asyncDispose]())

const FAULTS: readonly Fault[] = ['lose', 'pass', 'refuse', 'pass', 'busy', 'half', 'pass', 'pass']

describe('Log.produce()', () => {
  it('appends every record once over a way that loses requests and answers', async () => {
    const { log, direct, proxy, stored } = stage
    await direct.createTopic('orders', { partitions: 3 })
    const sent = Array.from({ length: 300 }, (_, index) => `order ${index}`)
    const faults = Array.from({ length: 25 }, () => FAULTS).flat()
    proxy.faults.set('records', faults)
    const places: string[] = []
    const lane = async (first: number): Promise<void> => {
      for (let i = first; i < sent.length; i += 10) {
        const value = `order ${i}`
        const record = i % 2 === 0 ? { value } : { value, key: value }
        const { ranges } = await log.produce('orders', [record])
        for (const { partition, baseOffset } of ranges) {
          places.push(`${partition}:${baseOffset}:${value}`)
        }
      }
    }
    await Promise.all(Array.from({ length: 10 }, (_, first) => lane(first)))
    expect(faults).toEqual([])
    expect(places).toHaveLength(sent.length)
    expect(places.sort()).toEqual((await stored('orders', 3)).sort())
  })

  it('keeps bytes, text, JSON, headers and times as they are', async () => {
    const { log, direct } = stage
    await direct.createTopic('kinds', { partitions: 1 })
    const bytes = Uint8Array.of(0, 255, 128, 10)
    const line = '\ufeffline\u2028 "é"\n'
    const headers = { trace: 'a', raw: bytes }
    await log.produce('kinds', bytes, { key: 'k&=é', partition: 0 })
    await log.produce('kinds', [
      { value: line, key: bytes, headers, timestamp: 17 },
      {
        value: { base64: 'AAAA' },
        headers: [
          ['twice', 1],
          ['twice', null],
        ],
      },
      { key: 'gone', value: null },
      { value: bytes.buffer },
    ])
    const { records, end } = await log.read('kinds', 0, { offset: 0, limit: 9 })
    const [raw, text, json, none, buffer] = records
    expect(end).toBe(5)
    expect(raw).toMatchObject({ value: bytes, key: new TextEncoder().encode('k&=é'), headers: [] })
    expect(text?.text()).toBe(line)
    expect(text).toMatchObject({ key: bytes, timestamp: 17 })
    expect(text?.headers).toEqual([
      ['trace', Uint8Array.of(97)],
      ['raw', bytes],
    ])
    expect(json?.json()).toEqual({ base64: 'AAAA' })
    expect(json?.headers).toEqual([
      ['twice', Uint8Array.of(49)],
      ['twice', null],
    ])
    expect([none?.value, none?.text(), none?.json()]).toEqual([null, '', null])
    expect(buffer?.value).toEqual(bytes)
  })

  it('does not retry a rejected request and reports the reason', async () => {
    const { log, proxy } = stage
    const before = proxy.seen.length
    const failure: unknown = await log.produce('no name', [{ value: 'a' }]).catch((e: unknown) => e)
    expect(failure).toBeInstanceOf(StratalogError)
    expect(failure).toMatchObject({
      type: 'urn:stratalog:problem:invalid-topic',
      status: 400,
      kafkaError: 'INVALID_TOPIC_EXCEPTION',
      detail:
        "A topic name must have 1 to 249 letters, digits, '.', '_' or '-', and not be '.' or '..'.",
    })
    expect(proxy.seen.length).toBe(before + 1)
  })
})

it('Produced.committed() waits for records accepted into the bucket', async () => {
  const { deps, upstream } = await openGateway()
  const store = openMemoryStore()
  const failed = (error: unknown): void => expect(error).toBeUndefined()
  const app = createGateway({ ...deps, inbox: new Inbox({ ...deps, store }), failed })
  const fetch = async (url: string, init: RequestInit): Promise<Response> =>
    app.request(url.includes('/records') ? `${url}&mode=intake` : url, init)
  const log = connect({ url: 'http://gateway', fetch })
  const taken = await log.produce('t', [{ value: 'a' }, { value: 'b' }])
  expect(taken.ranges).toEqual([])
  expect(await log.receipt(taken.receipt ?? '')).toEqual({ state: 'pending' })
  const committed = taken.committed()
  const drain = new Drain({
    ...deps,
    store,
    isOurs: () => Promise.resolve(true),
    append: (_, { partition, bytes }) => upstream.append({ topic: 't', partition }, bytes),
  })
  await drain.round()
  expect(await committed).toEqual([{ partition: 0, baseOffset: 0, endOffset: 2 }])
})
