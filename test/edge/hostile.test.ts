// Tests malformed and malicious input. The problem locates the error, and the log stays unchanged.
import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { fromBase64, toBase64 } from '../../src/base/base64.ts'
import { JsonReader } from '../../edge/json/json-reader.ts'
import { ProblemError } from '../../edge/problems.ts'
import { parseTime } from '../../edge/query.ts'
import { altered, build, plainRecords, utf8 } from '../record/support.ts'
import { JSON_BODY, LINES_BODY, PARTITION, RECORDS, jsonOf, openGateway } from './support.ts'

test.each([
  ['', 0],
  ['[{"value": 1},]', 14],
  ['[{"value": 1} {"value": 2}]', 14],
  ['{"value": tru}', 10],
  ['{"value": 01}', 10],
  ['{"value": "a', 10],
  ['{"value": "a\nb"}', 12],
  ['{"value": "\\x"}', 11],
  ['{"value": "\\ud800"}', 10],
  ['{"value": {"a" 1}}', 15],
  ['{"value": 1} x', 13],
  ['{"valeu": 1}', 1],
  ['{"__proto__": {"value": 1}}', 1],
  ['{"partition": -1}', 14],
  ['{"partition": 1e99}', 14],
  ['{"timestamp": "noon"}', 14],
  ['{"value": {"base64": "*"}}', 10],
  ['{"headers": [["a"]]}', 18],
  ['["value"]', 1],
  ['"value"', 0],
])('%s is refused at byte %i', async (body, position) => {
  const { post, upstream, failures } = await openGateway()
  const problem = await jsonOf(await post(RECORDS, body, JSON_BODY), 400)
  expect(problem.position).toBe(position)
  expect([upstream.appends, failures]).toEqual([[], []])
})

test('one bad record among good ones leaves nothing behind', async () => {
  const { post, upstream } = await openGateway(2)
  const records = '[{"value": "a", "partition": 0}, {"value": "b", "partition": 2}]'
  await jsonOf(await post(RECORDS, records, JSON_BODY), 404)
  const lines = '{"value": 1}\n{"value": 1}\n{"value": }'
  const answer = await post(`${RECORDS}?envelope=true`, lines, LINES_BODY)
  expect((await jsonOf(answer, 400)).position).toBe(36)
  const large = `a\n${'x'.repeat(1_100_000)}`
  await jsonOf(await post(RECORDS, large, LINES_BODY), 413)
  expect(upstream.appends).toEqual([])
})

test('bodies that are too large, too many or too deep are refused', async () => {
  const { post, upstream, app } = await openGateway(1, { bodyBytesMax: 10_000, recordsMax: 10 })
  await jsonOf(await post(RECORDS, 'x'.repeat(10_001)), 413)
  const lying = { method: 'POST', body: 'x', headers: { 'content-length': '99999999' } }
  await jsonOf(await app.request(RECORDS, lying), 413)
  const bomb = gzipSync(new Uint8Array(10_000_000)) as Uint8Array<ArrayBuffer>
  await jsonOf(await post(RECORDS, bomb.subarray(0, 9_999), { 'content-encoding': 'gzip' }), 400)
  await jsonOf(await post(RECORDS, 'x', { 'content-encoding': 'br' }), 415)
  await jsonOf(await post(RECORDS, 'a\n'.repeat(11), LINES_BODY), 400)
  await jsonOf(await post(RECORDS, `[${'{},'.repeat(10)}{}]`, JSON_BODY), 400)
  await jsonOf(await post(RECORDS, `{"value":${'['.repeat(5000)}`, JSON_BODY), 400)
  await jsonOf(await post(RECORDS, '\n\n', LINES_BODY), 400)
  await jsonOf(await post(RECORDS, '[]', JSON_BODY), 400)
  expect(upstream.appends).toEqual([])
  const small = gzipSync('fine') as Uint8Array<ArrayBuffer>
  await jsonOf(await post(RECORDS, small, { 'content-encoding': 'gzip' }))
})

test('inconsistent batches are rejected as a broker rejects them', async () => {
  const { post, upstream } = await openGateway()
  const batch = build(plainRecords(3))
  const send = async (bytes: Uint8Array, status: number): Promise<void> => {
    const headers = { 'content-type': 'application/vnd.stratalog.batch' }
    const body = bytes as Uint8Array<ArrayBuffer>
    await jsonOf(await post(`${RECORDS}?partition=0`, body, headers), status)
  }
  await send(batch.subarray(0, 30), 400)
  await send(batch.subarray(0, -1), 400)
  await send(utf8('x'), 400)
  await send(new Uint8Array(0), 400)
  await send(
    altered(batch, (view) => view.setInt32(57, 0x7fffffff)),
    400,
  )
  await send(Uint8Array.from(batch).fill(7, 80, 90), 400)
  expect(upstream.appends).toEqual([])
  const headers = { 'content-type': 'application/vnd.stratalog.batch' }
  await jsonOf(await post(RECORDS, batch as Uint8Array<ArrayBuffer>, headers), 400)
})

test.each([
  [`${PARTITION}/../../../x`, 404],
  ['/v1/topics/t/partitions/-1/records', 400],
  ['/v1/topics/t/partitions/1e0', 400],
  ['/v1/topics/t/partitions/0x0', 400],
  ['/v1/topics/t/partitions/9999999999', 400],
  ['/v1/topics/t/partitions/7', 404],
  ['/v1/topics/constructor/partitions/0', 404],
  ['/v1/topics/__proto__', 404],
  ['/nothing', 404],
])('GET %s is %i', async (path, status) => {
  const { get, failures } = await openGateway()
  const answer = await get(path)
  expect(answer.headers.get('content-type')).toBe('application/problem+json')
  expect(answer.status).toBe(status)
  expect(failures).toEqual([])
})

test('JsonReader accepts exactly the same input as JSON.parse', async () => {
  const accepts = (take: () => unknown): boolean => {
    try {
      take()
      return true
    } catch (error) {
      if (error instanceof SyntaxError || error instanceof ProblemError) return false
      throw error
    }
  }
  const pieces = fc.constantFrom(
    ...Array.from('[]{},:"\\u0e+-.19 \n'),
    'true',
    'null',
    '"a":',
    '\\n',
    '1.5e3',
  )
  const texts = fc.oneof(
    fc.json(),
    fc.array(pieces, { maxLength: 8 }).map((all) => all.join('')),
  )
  await fc.assert(
    fc.property(texts, (text) => {
      const reader = new JsonReader(utf8(text))
      const isTaken = accepts(() => {
        const raw = reader.raw()
        reader.finish()
        expect(new TextDecoder().decode(raw)).toBe(text.trim())
      })
      expect(isTaken).toBe(accepts(() => JSON.parse(text)))
    }),
    { numRuns: 3000 },
  )
})

test('base64 round-trips any bytes, and timestamps match Date', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      const text = Buffer.from(bytes).toString('base64')
      expect(toBase64(bytes)).toBe(text)
      expect(fromBase64(text)).toEqual(bytes)
      expect(fromBase64(text.replaceAll('=', ''))).toEqual(bytes)
    }),
  )
  const dates = fc.date({ min: new Date(0), max: new Date('9999-12-31'), noInvalidDate: true })
  await fc.assert(fc.property(dates, (date) => parseTime(date.toISOString()) === date.getTime()))
  expect(parseTime('1969-12-31T23:30-01:00')).toBe(30 * 60_000)
})
