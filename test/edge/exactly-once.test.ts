// Tests that the log deduplicates retried requests, whichever gateway receives them.
import { expect, test } from 'vitest'
import { createGateway } from '../../edge/gateway.ts'
import { JSON_BODY, LINES_BODY, PARTITION, RECORDS, jsonOf, openGateway } from './support.ts'
import type { TestGateway } from './support.ts'

const keyed = (key: string, more: object = {}): Record<string, string> => {
  return { 'idempotency-key': key, ...more }
}

const counted = (seq: number, epoch = 0, id = 'p'): Record<string, string> => {
  return { 'producer-id': id, 'producer-epoch': `${epoch}`, 'producer-seq': `${seq}` }
}

const valuesOf = async ({ get }: TestGateway): Promise<unknown[]> =>
  (await jsonOf(await get(`${PARTITION}/records`))).records.map(({ value }) => value)

test('a repeat with the same Idempotency-Key gets the first offsets, by any gateway', async () => {
  const gateway = await openGateway()
  await gateway.post(RECORDS, 'before')
  const first = await jsonOf(await gateway.post(RECORDS, 'a\nb', keyed('k', LINES_BODY)))
  expect(first).toEqual({ partition: 0, baseOffset: 1, endOffset: 3, duplicate: false })
  await gateway.post(RECORDS, 'between')
  const other = createGateway(gateway.deps)
  const request = { method: 'POST', body: 'a\nb', headers: keyed('k', LINES_BODY) }
  const again = await jsonOf(await other.request(RECORDS, request))
  expect(again).toEqual({ ...first, duplicate: true })
  expect(await valuesOf(gateway)).toEqual(['before', 'a', 'b', 'between'])
})

test.each([
  ['other bytes', 'a\nc'],
  ['fewer records', 'a'],
  ['more records', 'a\nb\nc'],
])('the same Idempotency-Key with %s is 422 and appends nothing', async (_, body) => {
  const gateway = await openGateway()
  await jsonOf(await gateway.post(RECORDS, 'a\nb', keyed('k', LINES_BODY)))
  const problem = await jsonOf(await gateway.post(RECORDS, body, keyed('k', LINES_BODY)), 422)
  expect(problem.type).toBe('urn:stratalog:problem:key-reused')
  expect(await valuesOf(gateway)).toEqual(['a', 'b'])
  await jsonOf(await gateway.post(RECORDS, body, keyed('l', LINES_BODY)))
})

test('a retry reaches the same partition and is detected after its records expire', async () => {
  const gateway = await openGateway(8)
  const first = await jsonOf(await gateway.post(RECORDS, 'a', keyed('k')))
  const { partition } = first as unknown as { partition: number }
  await gateway.post(`${RECORDS}?partition=${partition}`, 'b')
  gateway.upstream.trim({ topic: 't', partition }, 1)
  expect(await jsonOf(await gateway.post(RECORDS, 'a', keyed('k')))).toMatchObject({
    partition,
    baseOffset: 0,
    duplicate: true,
  })
})

test('Producer-Seq detects gaps, duplicates and newer epochs', async () => {
  const gateway = await openGateway()
  const { post } = gateway
  expect(await jsonOf(await post(RECORDS, 'a', counted(0)))).toMatchObject({ duplicate: false })
  expect(await jsonOf(await post(RECORDS, 'b', counted(1)))).toMatchObject({ baseOffset: 1 })
  const again = await jsonOf(await post(RECORDS, 'a', counted(0)))
  expect(again).toMatchObject({ baseOffset: 0, duplicate: true })
  expect((await jsonOf(await post(RECORDS, 'd', counted(3)), 409)).type).toContain('sequence-gap')
  await jsonOf(await post(RECORDS, 'other', counted(0, 0, 'q')))
  await jsonOf(await post(RECORDS, 'c', counted(0, 1)))
  expect((await jsonOf(await post(RECORDS, 'z', counted(2)), 403)).type).toContain('fenced')
  expect(await valuesOf(gateway)).toEqual(['a', 'b', 'other', 'c'])
})

test('the same Producer-Seq with another first record is 422 and appends nothing', async () => {
  const gateway = await openGateway()
  await jsonOf(await gateway.post(RECORDS, 'a', counted(0)))
  for (const body of ['b', 'b\nc'])
    await jsonOf(await gateway.post(RECORDS, body, { ...LINES_BODY, ...counted(0) }), 422)
  expect(await valuesOf(gateway)).toEqual(['a'])
})

test('a multi-record request uses one sequence, and a retry completes it', async () => {
  const gateway = await openGateway()
  const { post, upstream } = gateway
  const body = { ...LINES_BODY, ...counted(0) }
  let appends = 0
  upstream.gate = async () => {
    await Promise.resolve()
    if (++appends === 2) throw new Error('The way breaks')
  }
  expect((await post(RECORDS, 'a\nb\nc', body)).status).toBe(500)
  expect(await valuesOf(gateway)).toEqual(['a'])
  upstream.gate = null
  const placed = await jsonOf(await post(RECORDS, 'a\nb\nc', body))
  expect(placed).toMatchObject({ baseOffset: 0, endOffset: 3, duplicate: false })
  expect(await jsonOf(await post(RECORDS, 'a\nb\nc', body))).toMatchObject({ duplicate: true })
  await jsonOf(await post(RECORDS, 'd\ne', { ...LINES_BODY, ...counted(1) }))
  expect(await valuesOf(gateway)).toEqual(['a', 'b', 'c', 'd', 'e'])
})

test.each([
  ['an empty key', 't', keyed('')],
  ['a key and a producer', 't', keyed('k', counted(0))],
  ['half a producer', 't', { 'producer-id': 'p' }],
  ['a negative sequence', 't', counted(-1)],
  ['an epoch beyond 16 bits', 't', counted(0, 32768)],
])('%s is refused', async (_, body, headers) => {
  const { post, upstream } = await openGateway()
  await jsonOf(await post(RECORDS, body, headers), 400)
  expect(upstream.appends).toEqual([])
})

test('a sequenced request needs one partition, and a keyed one must fit a batch', async () => {
  const { post, upstream } = await openGateway(4)
  const records = JSON.stringify([{ key: 'a' }, { key: 'b' }])
  await jsonOf(await post(RECORDS, records, { ...JSON_BODY, ...counted(0) }), 400)
  await jsonOf(await post(`${RECORDS}?partition=2`, records, { ...JSON_BODY, ...counted(0) }))
  const large = `${'x'.repeat(600_000)}\n`.repeat(2)
  await jsonOf(await post(RECORDS, large, keyed('k', LINES_BODY)), 413)
  await jsonOf(await post(RECORDS, large, { ...LINES_BODY, ...counted(0, 0, 'q') }))
  await jsonOf(await post(RECORDS, large + large, { ...LINES_BODY, ...counted(1, 0, 'q') }), 413)
  expect(upstream.appends).toEqual([1, 1, 1, 1])
})

test('an idempotent request appends nothing if one partition exceeds a batch', async () => {
  const { post, upstream } = await openGateway(2)
  const value = 'x'.repeat(600_000)
  const records = [{ partition: 0 }, { partition: 1, value }, { partition: 1, value }]
  await jsonOf(await post(RECORDS, JSON.stringify(records), keyed('k', JSON_BODY)), 413)
  expect(upstream.appends).toEqual([])
})
