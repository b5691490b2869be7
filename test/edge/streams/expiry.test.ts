// Tests expiry and deletion of streams and their forks by advancing the clock.
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest'
import { streamRoutes, sweepStreams } from '../../../edge/streams/routes.ts'
import type { Broker } from '../../../src/broker/broker.ts'
import { openBroker } from '../../broker/fixture.ts'
import { build, utf8 } from '../../record/support.ts'
import { Client, depsOver, gatewayOver, AdjustableClock } from './support.ts'

let broker: Broker
let clock: AdjustableClock
let made = 0
let client: (path: string) => Client

beforeAll(async () => {
  broker = await openBroker({})
})
afterAll(() => broker.close())

beforeEach(() => {
  clock = new AdjustableClock()
  const app = gatewayOver(broker.upstream, { clock })
  const number = String(++made)
  client = (path) => new Client(app, `${path}-${number}`)
})

const from = (path: string): Record<string, string> => ({
  'stream-forked-from': `/v1/stream/${path}-${String(made)}`,
})
const names = async (): Promise<string[]> =>
  (await broker.upstream.topics())
    .map(({ name }) => name)
    .filter((name) => name.endsWith(`-${String(made)}`))

test('reads keep a stream alive, and its topic remains until a sweep', async () => {
  const stream = client('ttl')
  await stream.create('text/plain', { 'stream-ttl': '3600' })
  for (let hour = 0; hour < 5; hour++) {
    clock.lateMs += 3_500_000
    expect((await stream.get()).status).toBe(200)
  }
  await sweepStreams(depsOver(broker.upstream, { clock }))
  expect((await stream.send('HEAD')).status).toBe(200)
  clock.lateMs += 4_100_000
  expect((await stream.send('HEAD')).status).toBe(404)
  expect(await names()).toHaveLength(1)
  await sweepStreams(depsOver(broker.upstream, { clock }))
  expect(await names()).toEqual([])
  expect((await stream.create('text/html')).status).toBe(201)
})

test('a topic that was there becomes a stream with all that it has', async () => {
  const name = `stream.old-${String(made)}`
  await broker.upstream.createTopic({ name, partitions: 1, settings: {} })
  const record = { timestampMs: 1, key: null, value: utf8('old ') }
  await broker.upstream.append({ topic: name, partition: 0 }, build([record]))
  const stream = client('old')
  expect((await stream.get()).status).toBe(404)
  expect((await stream.create()).status).toBe(201)
  await stream.append('new')
  expect((await stream.all()).text).toBe('old new')
})

test('a fork whose maker died does not keep its deleted source for ever', async () => {
  const source = client('source')
  await source.create()
  await source.append('shared')
  const fork = client('fork')
  expect((await fork.create('text/plain', from('source'))).status).toBe(201)
  expect((await source.send('DELETE')).status).toBe(204)
  expect((await fork.all()).text).toBe('shared')
  // Delete the fork's topic without notifying the source stream.
  await broker.upstream.deleteTopic(`stream.fork-${String(made)}`)
  expect((await source.send('DELETE')).status).toBe(410)
  clock.lateMs += 120_000
  expect((await source.send('DELETE')).status).toBe(404)
  expect(await names()).toEqual([])
})

test.each(['deleted', 'expired'])(
  'a sweep removes a source that is %s and has lost its fork',
  async (how) => {
    const source = client('source')
    await source.create('text/plain', { 'stream-ttl': '60' })
    await source.append('shared')
    const lasting = { ...from('source'), 'stream-ttl': '86400' }
    const [lost, kept] = [client('lost'), client('kept')]
    for (const fork of [lost, kept]) await fork.create('text/plain', lasting)
    if (how === 'deleted') await source.send('DELETE')
    const sweepLater = (): Promise<void> => {
      clock.lateMs += 120_000
      return sweepStreams(depsOver(broker.upstream, { clock }))
    }
    await broker.upstream.deleteTopic(`stream.lost-${String(made)}`)
    await sweepLater()
    expect((await kept.all()).text).toBe('shared')
    await broker.upstream.deleteTopic(`stream.kept-${String(made)}`)
    await sweepLater()
    expect(await names()).toEqual([])
    expect((await source.create()).status).toBe(201)
  },
)

test('a sweep keeps a fork that the metadata of a lagging broker lacks', async () => {
  const [source, fork] = [client('source'), client('fork')]
  await source.create()
  await source.append('shared')
  await fork.create('text/plain', from('source'))
  await source.send('DELETE')
  clock.lateMs += 120_000
  const { upstream } = broker
  let isBehind = true
  const lagging: Partial<typeof upstream> = {
    topics: async () =>
      (await upstream.topics()).filter(({ name }) => !isBehind || !name.includes('fork')),
    async topic(name) {
      const found = await upstream.topic(name)
      isBehind &&= found !== null
      return found
    },
  }
  const get = (_: unknown, key: keyof typeof upstream): unknown => {
    const member: unknown = lagging[key] ?? upstream[key]
    return typeof member === 'function' ? member.bind(upstream) : member
  }
  await sweepStreams(depsOver(new Proxy<typeof upstream>(upstream, { get }), { clock }))
  expect((await fork.all()).text).toBe('shared')
})

test('forks of forks read through deleted streams, to the byte', async () => {
  const root = client('root')
  await root.create()
  const { offset: start } = await root.all()
  await root.append('0123456789')
  const half = { ...from('root'), 'stream-fork-offset': start, 'stream-fork-sub-offset': '5' }
  const one = client('one')
  expect((await one.create('text/plain', half)).status).toBe(201)
  await one.append('abcdef')
  const less = { ...from('one'), 'stream-fork-offset': start, 'stream-fork-sub-offset': '3' }
  const two = client('two')
  expect((await two.create('text/plain', less)).status).toBe(201)
  await two.append('xyz')
  for (const gone of [root, one]) expect((await gone.send('DELETE')).status).toBe(204)
  expect((await two.all()).text).toBe('012xyz')
  const tooMuch = { ...from('two'), 'stream-fork-offset': start, 'stream-fork-sub-offset': '4' }
  expect((await client('three').create('text/plain', tooMuch)).status).toBe(400)
  expect((await two.send('DELETE')).status).toBe(204)
  expect(await names()).toEqual([])
})

test('a gateway whose requests may not share anything serves the same', async () => {
  const deps = depsOver(broker.upstream, { isolated: true })
  const alone = new Client(streamRoutes(deps), `alone-${String(made)}`)
  await alone.create()
  const appended = await Promise.all(['a', 'b', 'c', 'd'].map((text) => alone.append(text)))
  expect(appended.map(({ status }) => status)).toEqual([204, 204, 204, 204])
  expect((await alone.all()).text).toHaveLength(4)
})
