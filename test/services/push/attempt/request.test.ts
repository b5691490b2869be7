// The request of a push, as the reference library of Standard Webhooks and `verify` read it.
import * as fc from 'fast-check'
import { Webhook } from 'standardwebhooks'
import { describe, expect, test } from 'vitest'
import { verify, type RawRequest } from '../../../../src/client/client.ts'
import { isHeader } from '../../../../src/ports/outbound.ts'
import type { Job } from '../../../../src/services/queues/ports/queues.ts'
import { SECRET, bytes, headersOf, job, secretOf, signed } from './fixture.ts'

const idOf = (record: Job): string | undefined => signed(record).headers['webhook-id']
const reference = ({ headers, body }: ReturnType<typeof signed>, secret = SECRET): unknown =>
  new Webhook(secret).verify(Buffer.from(body), headers)

describe('requestOf()', () => {
  test('keeps its form, because receivers store the ids', () => {
    const record = job({ headers: headersOf(['trace id', 'a=b'], ['flag', null]) })
    expect(signed(record, {}, 1_800_000_000_999).headers).toMatchInlineSnapshot(`
      {
        "content-type": "application/json",
        "stratalog-attempt": "1",
        "stratalog-headers": "trace%20id=a%3Db&flag",
        "stratalog-key": "ada",
        "stratalog-offset": "7",
        "stratalog-partition": "2",
        "stratalog-timestamp": "1700000000000",
        "stratalog-topic": "orders.eu",
        "user-agent": "Stratalog",
        "webhook-id": "0b1f6c1e-7d3a-4c57-9a55-3f2d8e6b7a10_2_7_703d0bf9a2dbd14717778f13",
        "webhook-signature": "v1,yb+H/+fxlcquUvUI/6hzq36pX2A6qw7X3wiCztSpKXw=",
        "webhook-timestamp": "1800000000",
      }
    `)
  })

  test('signs for standardwebhooks with each of two secrets', () => {
    const secrets = [secretOf(255, 24), secretOf(2, 64)]
    const request = signed(job({ value: bytes('{ "a": "é😀" }\n') }), { secrets })
    for (const secret of secrets) expect(reference(request, secret)).toEqual({ a: 'é😀' })
    expect(() => reference(request)).toThrow('No matching signature')
    expect(reference(signed(job({ value: null })))).toBeUndefined()
  })

  test('wraps binary values in a batch, which standardwebhooks can parse', () => {
    const records = [job({ value: Uint8Array.of(0, 255) }), job({ offset: 8, value: null })]
    expect(reference(signed(records))).toMatchObject({
      records: [
        { id: idOf(records[0] as Job), key: 'ada', value: { base64: 'AP8=' }, attempt: 1 },
        { id: idOf(records[1] as Job), topic: 'orders.eu', partition: 2, offset: 8, value: null },
      ],
    })
  })

  test('repeats the id in each attempt, and gives any other record another', () => {
    const again = signed(job({ deliveries: 9 }), { secrets: [secretOf(2)] }, 0)
    expect(again.headers).toMatchObject({ 'webhook-id': idOf(job()), 'stratalog-attempt': '9' })
    const others: Partial<Job>[] = [
      ...[{}, { partition: 3 }, { offset: 8 }, { timestampMs: 1 }, { key: bytes('bob') }],
      ...[{ value: null }, { value: bytes('') }, { headers: headersOf(['a', 'b']) }],
    ]
    expect(new Set(others.map((other) => idOf(job(other)))).size).toBe(others.length)
    const batchId = (...all: Job[]): unknown => signed(all).headers['webhook-id']
    expect(batchId(job({ deliveries: 2 }))).toBe(batchId(job()))
    expect(batchId(job(), job({ offset: 8 }))).not.toBe(batchId(job()))
  })

  test.each<[Partial<Job>, string]>([
    [{}, 'application/json'],
    [{ value: bytes('hello') }, 'text/plain; charset=utf-8'],
    [{ value: Uint8Array.of(255) }, 'application/octet-stream'],
    [{ value: bytes('\0\0\0\0\x01{"with":"a schema"}') }, 'application/octet-stream'],
    [{ headers: headersOf(['content-type', 'text/csv; header=x']) }, 'text/csv; header=x'],
    [
      {
        value: Uint8Array.of(31, 139),
        headers: headersOf(['content-type', 'a/b'], ['content-encoding', 'gzip']),
      },
      'application/octet-stream',
    ],
    [{ headers: headersOf(['content-type', 'text/csv\r\nhost: x']) }, 'application/json'],
  ])('sends the value %# as it is, with its type', (overrides, type) => {
    const { headers, body } = signed(job(overrides))
    expect([headers['content-type'], body]).toEqual([type, job(overrides).value])
  })

  test('lets no record set a header, or override a fixed one', () => {
    const names = ['host', 'authorization', 'webhook-id', 'content-length', 'stratalog-key']
    const pairs = names.map((name): [string, string] => [name, 'x\r\nevil: y'])
    const fixed = { headers: { Authorization: 'Bearer a', 'Content-Type': 'a/b' } }
    const record = job({ headers: headersOf(...pairs, ['content-type', 'c/d']) })
    const { headers } = signed(record, fixed)
    const plain = signed(job({ headers: headersOf(['a', 'b']) }), fixed).headers
    expect(Object.keys(headers)).toEqual(Object.keys(plain))
    expect(headers).toMatchObject({ authorization: 'Bearer a', 'content-type': 'a/b' })
    expect([...new URLSearchParams(headers['stratalog-headers'])].slice(0, -1)).toEqual(pairs)
  })

  test('omits a long key and the headers that do not fit, and says so', async () => {
    const many = Array.from({ length: 5000 }, (): [string, string] => ['n', 'v'])
    const headers = headersOf(['huge', 'x'.repeat(1 << 20)], ['kept', 'yes'], ...many)
    const record = job({ key: new Uint8Array(342), headers })
    const request = signed(record)
    expect(JSON.stringify(request.headers).length).toBeLessThan(5000)
    const [got] = await verify(request, SECRET)
    expect([got?.key, got?.headers[0]?.[0], got?.omitted]).toEqual([
      null,
      'kept',
      ['key', 'headers'],
    ])
    const [whole] = await verify(signed([record]), SECRET)
    expect([whole?.id, whole?.key, whole?.headers.length]).toEqual([got?.id, record.key, 5002])
  })
})

describe('verify()', () => {
  test('returns any record as it was, alone or in a batch', async () => {
    const data = fc.option(fc.oneof(fc.uint8Array(), fc.string({ unit: 'binary' }).map(bytes)))
    const header = fc.tuple(fc.string({ unit: 'binary', minLength: 1 }), data)
    const records = fc.record({ key: data, value: data, pairs: fc.array(header, { maxLength: 4 }) })
    const check = fc.property(records, async ({ key, value, pairs }) => {
      const headers = pairs.map(([name, value]) => ({ key: bytes(name), value }))
      const record = job({ key, value, headers, deliveries: 3 })
      for (const request of [signed(record), signed([record])]) {
        expect(Object.entries(request.headers).every((each) => isHeader(...each))).toBe(true)
        const place = { id: idOf(record), topic: 'orders.eu', partition: 2, offset: 7, attempt: 3 }
        expect(await verify(request, SECRET)).toEqual([
          { ...place, timestamp: record.timestampMs, key, value, headers: pairs, omitted: [] },
        ])
      }
    })
    await fc.assert(check, { numRuns: 50 })
  })

  test('reads the made-up record of a test, which has no offset', async () => {
    const [record] = await verify(signed(job({ partition: -1, offset: -1 })), SECRET)
    expect(record).toMatchObject({ topic: 'orders.eu', offset: -1, key: bytes('ada') })
  })

  test('takes a Request, text, and any of several secrets', async () => {
    const { headers, body } = signed(job(), { secrets: [secretOf(3), SECRET] })
    const request = new Request('http://hooks.test', {
      method: 'POST',
      headers,
      body: body.slice(),
    })
    for (const each of [request, { headers, body: '{"total":12}' }]) {
      const [record] = await verify(each, [secretOf(2), `${SECRET}\n`])
      expect(record?.json()).toEqual({ total: 12 })
    }
  })

  test('takes the headers of node:http2', async () => {
    const { headers, body } = signed(job())
    const all = { ...headers, ':method': 'POST', [Symbol('sensitiveHeaders')]: [] }
    expect(await verify({ headers: all, body }, SECRET)).toHaveLength(1)
  })

  test.each(['{"a":1}', ''])('accepts what standardwebhooks has signed: %j', async (body) => {
    const now = new Date()
    const headers = {
      'Webhook-Id': 'msg_1',
      'Webhook-Timestamp': String(Math.floor(now.getTime() / 1000)),
      'Webhook-Signature': `v1a,other ${new Webhook(SECRET).sign('msg_1', now, body)}`,
      'stratalog-key': 'unsigned',
    }
    expect(await verify({ headers, body }, SECRET)).toMatchObject([
      { id: 'msg_1', offset: -1, key: null, value: bytes(body) },
    ])
  })

  test('refuses a request that is changed, old, early or unsigned', async () => {
    const { headers, body } = signed(job())
    const changed = ['webhook-id', 'webhook-timestamp', 'webhook-signature']
      .concat(['timestamp', 'key', 'headers', 'omitted', 'tombstone'].map((n) => `stratalog-${n}`))
      .map((name) => ({ headers: { ...headers, [name]: `1${headers[name] ?? ''}` }, body }))
    const requests: RawRequest[] = [
      ...changed,
      { headers, body: '{"total":13}' },
      { headers: {}, body },
      signed(job(), { secrets: [secretOf(2)] }),
      signed(job(), {}, Date.now() - 310_000),
      signed(job(), {}, Date.now() + 360_000),
    ]
    for (const request of requests) {
      await expect(verify(request, SECRET)).rejects.toMatchObject({ status: 401 })
    }
  })

  test('throws TypeError for an empty secret or a parsed body', async () => {
    const request = signed(job())
    for (const secret of ['', 'whsec_', [], undefined as unknown as string]) {
      await expect(verify(request, secret)).rejects.toThrow('A secret must not be empty')
    }
    const parsed = { ...request, body: { total: 12 } as unknown as string }
    await expect(verify(parsed, SECRET)).rejects.toThrow('not parsed')
  })
})
