// Tests the topic routes: idempotent creation, name validation and auto-creation.
import { expect, test, vi } from 'vitest'
import { jsonOf, openGateway } from './support.ts'

const put = (name: string, body: unknown): [string, RequestInit] => [
  `/v1/topics/${name}`,
  { method: 'PUT', body: typeof body === 'string' ? body : JSON.stringify(body) },
]

test('a topic is made, listed, shown and deleted', async () => {
  const { app, get } = await openGateway()
  const wanted = { partitions: 3, settings: { 'retention.ms': 5000, 'cleanup.policy': 'delete' } }
  const made = await jsonOf(await app.request(...put('orders', wanted)), 201)
  const settings = { 'retention.ms': '5000', 'cleanup.policy': 'delete' }
  expect(made).toEqual({
    id: '00000000-0000-4000-8000-000000000002',
    name: 'orders',
    partitions: 3,
    settings,
  })
  expect(await jsonOf(await get('/v1/topics/orders'))).toEqual(made)
  const topics = await jsonOf<{ name: string }[]>(await get('/v1/topics'))
  const names = topics.map(({ name }) => name)
  expect(names).toEqual(['orders', 't'])
  const gone = await app.request('/v1/topics/orders', { method: 'DELETE' })
  expect(gone.status).toBe(204)
  expect(await jsonOf(await get('/v1/topics/orders'), 404)).toMatchObject({
    type: 'urn:stratalog:problem:unknown-topic',
    kafkaError: 'UNKNOWN_TOPIC_OR_PARTITION',
  })
})

test('a matching PUT is 200, and a conflicting one is 409 with the differences', async () => {
  const { app } = await openGateway()
  const wanted = { partitions: 2, settings: { 'retention.ms': '1' } }
  await jsonOf(await app.request(...put('o', wanted)), 201)
  await jsonOf(await app.request(...put('o', wanted)), 200)
  await jsonOf(await app.request(...put('o', '')), 200)
  const other = { partitions: 4, settings: { 'retention.ms': '2' } }
  const problem = await jsonOf(await app.request(...put('o', other)), 409)
  expect(problem.differing).toBe('partitions, retention.ms')
})

test.each([
  ['{"partitions": 0}', 15],
  ['{"partitions": 1.5}', 15],
  ['{"partition": 1}', 1],
  ['{"settings": {"a": null}}', 19],
  ['{"settings": {"a": "b"}', 23],
  ['{"settings": []}', 13],
])('%s is refused at its position', async (body, position) => {
  const { app, upstream } = await openGateway()
  expect((await jsonOf(await app.request(...put('x', body)), 400)).position).toBe(position)
  expect(await upstream.topic('x')).toBeNull()
})

test.each(['a%2Fb', 'a%00', '%zz', 'a%0d%0ab', `${'x'.repeat(250)}`, 'ü'])(
  '%s is no name of a topic',
  async (name) => {
    const { app, failures } = await openGateway()
    const refused = await app.request(...put(name, {}))
    expect(refused.status).toBe(400)
    expect(refused.headers.get('content-type')).toBe('application/problem+json')
    expect(failures).toEqual([])
  },
)

test('internal topics are neither made, nor written, nor read', async () => {
  const { app, get, post } = await openGateway()
  await jsonOf(await app.request(...put('__consumer_offsets', {})), 403)
  await jsonOf(await get('/v1/topics/__consumer_offsets/partitions/0/records'), 403)
  await jsonOf(await post('/v1/topics/__transaction_state/records', 'x'), 403)
})

test('Object.prototype names are treated as ordinary settings', async () => {
  const { app } = await openGateway()
  const body = '{"settings": {"__proto__": "1", "constructor": "2"}}'
  const made = await jsonOf(await app.request(...put('p', body)), 201)
  expect(Object.entries(made.settings)).toEqual([
    ['__proto__', '1'],
    ['constructor', '2'],
  ])
})

test('only produced records auto-create a topic, and only if brokers allow it', async () => {
  const { get, post, upstream } = await openGateway()
  await jsonOf(await post('/v1/topics/new/records', 'a'), 404)
  upstream.autoCreates = true
  await jsonOf(await get('/v1/topics/new'), 404)
  await jsonOf(await get('/v1/topics/new/partitions/0/records'), 404)
  await jsonOf(await get('/v1/topics/new/tail'), 404)
  const batch = { 'content-type': 'application/vnd.stratalog.batch' }
  await jsonOf(await post('/v1/topics/new/records?partition=0', 'a', batch), 404)
  await jsonOf(await post('/v1/topics/no%2Fname/records', 'a'), 400)
  expect(await upstream.topic('new')).toBeNull()
  expect(await jsonOf(await post('/v1/topics/new/records', 'a'))).toMatchObject({ baseOffset: 0 })
})

test('a new partition is found with at most one lookup per half second', async () => {
  const { get, post, upstream, deps } = await openGateway()
  const look = vi.spyOn(upstream, 'topic')
  const ms = vi.spyOn(deps.clock, 'monotonicMs').mockReturnValue(10_000)
  const second = '/v1/topics/t/partitions/1'
  for (let i = 0; i < 3; i++) await jsonOf(await get(second), 404)
  expect(look).toHaveBeenCalledTimes(1)
  ms.mockReturnValue(10_500)
  for (let i = 0; i < 3; i++) await jsonOf(await get(second), 404)
  expect(look).toHaveBeenCalledTimes(2)
  for (const ask of [
    () => post('/v1/topics/t/records?partition=1', 'a'),
    () => get('/v1/topics/t/partitions/2'),
    () => get('/v1/topics/t/tail?partitions=3'),
  ]) {
    upstream.grow('t')
    ms.mockReturnValue(ms() + 500)
    expect((await ask()).status).toBe(200)
  }
  expect(look).toHaveBeenCalledTimes(5)
})
