// Tests a connection in virtual time, with the dialers of the command line and of links. The test
// plays the broker.
import { describe, expect, test } from 'vitest'
import { must } from '../../src/base/assert.ts'
import { MiB } from '../../src/base/units.ts'
import { Writer } from '../../src/base/writer.ts'
import { BrokerConnection } from '../../src/kafka-connection/connection.ts'
import { operation, type Dialer, type Operation } from '../../src/kafka-connection/dialer.ts'
import { fetch, metadata } from '../../src/manage/client/apis.ts'
import { dialerOf as clientDialer } from '../../src/manage/client/dialer.ts'
import type { ConnectionHandler } from '../../src/ports/network.ts'
import { dialerOf as linkDialer } from '../../src/services/links/broker/source/dialer.ts'
import { writeResponseFrame } from '../../src/wire/frame.ts'
import { apiVersionsRequest, apiVersionsResponse } from '../../src/wire/messages/18-api-versions.ts'
import type { Input } from '../../src/wire/schema.ts'
import { Scheduler, SimClock } from '../sim/clock.ts'

const CLIENT = clientDialer({})
/** The test replaces all that would use the ports. */
const LINK = linkDialer({} as Parameters<typeof linkDialer>[0], 'a', undefined)
const ADDRESS = { host: 'b', port: 1 }

function frameOf<R>(
  { api, response: schema, versionMax: apiVersion }: Operation<unknown, R>,
  correlationId: number,
  body: Input<R>,
): Uint8Array {
  const writer = new Writer(64)
  writeResponseFrame(writer, api, { schema, apiVersion, correlationId, body })
  return writer.bytes()
}

/** Opens a connection to a broker that serves only Fetch. Its next correlation id is 2. */
async function open(dialer: Dialer, logIn?: Dialer['logIn']) {
  const scheduler = new Scheduler()
  const sent: Uint8Array[] = []
  let handler = {} as ConnectionHandler
  const connect: Dialer['connect'] = (_, given) => {
    handler = given
    return Promise.resolve({ write: ([bytes]) => sent.push(bytes), destroy: () => undefined })
  }
  const clock = new SimClock(scheduler)
  const connection = new BrokerConnection({ ...dialer, clock, connect, logIn }, ADDRESS)
  const opening = connection.open()
  await scheduler.advance(1)
  const apiKeys = [{ apiKey: fetch.api.key, minVersion: 4, maxVersion: 17 }]
  handler.onBytes(frameOf(operation(apiVersionsRequest, apiVersionsResponse, 3), 1, { apiKeys }))
  await opening
  sent.length = 0
  const call = () => connection.call(fetch, {})
  const failure = (): Promise<string> => call().then(() => 'none', String)
  return { scheduler, connection, handler, sent, call, failure }
}

const withRecords = (correlationId: number, records: Uint8Array): Uint8Array =>
  frameOf(fetch, correlationId, { responses: [{ topic: 't', partitions: [{ records }] }] })

describe('BrokerConnection', () => {
  test.each([
    [CLIENT, 'no answer to Fetch in 60 s', 60_000],
    [LINK, 'it does not respond', 25_000],
  ])('times a response that trickles by its own rule (%#)', async (dialer, text, endMs) => {
    const { scheduler, connection, handler, failure } = await open(dialer)
    const failing = failure()
    await scheduler.advance(10_000)
    handler.onBytes(frameOf(fetch, 2, {}).subarray(0, 6))
    await scheduler.advance(endMs - 10_001)
    expect(connection.isUsable).toBe(true)
    await scheduler.advance(1)
    expect(connection.isUsable).toBe(false)
    expect(await failing).toContain(text)
  })

  test.each([
    [CLIENT, 1],
    [LINK, 2],
  ])('holds a request during a throttle only if asked to (%#)', async (dialer, count) => {
    const { scheduler, connection, handler, sent, call, failure } = await open(dialer)
    const first = call()
    handler.onBytes(frameOf(fetch, 2, { throttleTimeMs: 100_000 }))
    await first
    void failure()
    await scheduler.advance(99_999)
    expect(sent).toHaveLength(count)
    await scheduler.advance(10_000)
    expect(sent).toHaveLength(2)
    expect(connection.isUsable).toBe(true)
  })

  test('rejects a held request when it closes, and leaves no timer', async () => {
    const { scheduler, connection, handler, call, failure } = await open(CLIENT)
    const first = call()
    handler.onBytes(frameOf(fetch, 2, { throttleTimeMs: 1000 }))
    await first
    const failing = failure()
    connection.close()
    expect(await failing).toContain('the client is closed')
    await scheduler.runUntilIdle()
    expect(scheduler.nowMs).toBe(1)
  })

  test('retires with its session, once it is idle, unless it logs in again', async () => {
    const { scheduler, connection, handler, call } = await open(LINK, () => Promise.resolve(1000))
    const first = call()
    await scheduler.advance(700)
    expect(connection.isUsable).toBe(true)
    handler.onBytes(frameOf(fetch, 2, {}))
    await first
    expect(connection.isUsable).toBe(false)
  })

  test.each([
    ['a response to another request', frameOf(fetch, 3, {}), 'correlation id'],
    ['a response without its fields', Uint8Array.of(0, 0, 0, 4, 0, 0, 0, 2), 'Kafka 2.4'],
    ['an empty frame', new Uint8Array(4), "Kafka's protocol"],
    ['a negative length', new Uint8Array(4).fill(255), "Kafka's protocol"],
    ['a length over the limit', Uint8Array.of(16, 0, 0, 1), "Kafka's protocol"],
  ])('closes at %s', async (_, bytes, text) => {
    const { connection, handler, failure } = await open(LINK)
    const failing = failure()
    handler.onBytes(bytes)
    expect(await failing).toContain(text)
    expect(connection.isUsable).toBe(false)
  })

  test('closes at the first byte that no request has asked for', async () => {
    const { connection, handler } = await open(LINK)
    handler.onBytes(Uint8Array.of(0))
    expect(connection.isUsable).toBe(false)
  })

  test('refuses an API that the broker lacks, and stays open', async () => {
    const { connection } = await open(CLIENT)
    await expect(connection.call(metadata, {})).rejects.toMatchObject({ kind: 'refused' })
    expect(connection.isUsable).toBe(true)
  })

  test('keeps a response when the transport reuses its buffer', async () => {
    const { handler, call } = await open(LINK)
    const [calling, view] = [call(), withRecords(2, Uint8Array.of(7))]
    handler.onBytes(view)
    view.fill(0)
    expect((await calling).responses[0]?.partitions[0]?.records).toEqual(Uint8Array.of(7))
  })

  test("reads a link's fetches in place, into one buffer that a small one frees", async () => {
    const { connection, handler, call } = await open(LINK)
    connection.reusesMemory = true
    const buffers: ArrayBufferLike[] = []
    for (const [at, size] of [9 * MiB, MiB, 9000, MiB].entries()) {
      const [calling, frame] = [call(), withRecords(2 + at, new Uint8Array(size).fill(at))]
      handler.onBytes(frame.subarray(0, 5000))
      const room = must(handler.receiveInto?.(), 'The rest of the frame has room')
      room.set(frame.subarray(5000))
      handler.onBytes(room)
      const records = (await calling).responses[0]?.partitions[0]?.records
      expect([records?.length, records?.at(-1)]).toEqual([size, at])
      expect(records?.buffer === room.buffer).toBe(true)
      buffers.push(room.buffer)
    }
    expect([buffers[1] === buffers[0], buffers[3] === buffers[0]]).toEqual([true, false])
  })
})
