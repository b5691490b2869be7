// A gateway that runs through a restore serves no record that the restore has removed.
import { expect, onTestFinished, test } from 'vitest'
import { Feed } from '../../edge/tail/feed.ts'
import { Client } from './streams/support.ts'
import { PARTITION, RECORDS, openGateway } from './support.ts'

const T = { topic: 't', partition: 0 }

test('the ETag of a range changes when the range loses records', async () => {
  const { get, post, upstream } = await openGateway()
  for (const value of ['kept', 'removed']) await post(RECORDS, value)
  const path = `${PARTITION}/records?offset=0&to=2`
  const known = { 'if-none-match': (await get(path)).headers.get('etag') ?? '' }
  expect((await get(path, known)).status).toBe(304)
  upstream.restore(T, 1)
  const response = await get(path, known)
  expect(response.status).toBe(200)
  expect(await response.text()).not.toContain('removed')
})

test('a feed drops its buffer at an offset gap', async () => {
  const { deps, post, upstream } = await openGateway()
  const feed = new Feed({ ...deps, decompressedMax: 1000 }, T, {}, () => 1000)
  onTestFinished(() => feed.close())
  void feed.follow(0)
  await post(RECORDS, 'removed')
  await expect.poll(() => feed.frameAt(0)).not.toBeNull()
  upstream.restore(T, 0)
  await expect.poll(() => feed.end).toBe(1e9)
  expect(feed.frameAt(0)).toBeNull()
})

test('a stream forgets removed writes, so their repetition is no duplicate', async () => {
  const { app, upstream } = await openGateway()
  const client = new Client(app, 'chat')
  const place = { topic: 'stream.chat', partition: 0 }
  const as = (seq: number) => ({
    'producer-id': 'p',
    'producer-epoch': '0',
    'producer-seq': String(seq),
  })
  await client.create()
  await client.append('a', as(0))
  const { end } = await upstream.bounds(place)
  await client.append('b', as(1))
  upstream.restore(place, end)
  expect((await client.append('c', as(1))).status).toBe(200)
  expect((await client.all()).text).toBe('ac')
})
