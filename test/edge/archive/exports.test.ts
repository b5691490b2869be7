// Tests exports of in-memory topics: all formats, fixed ranges, bounded memory, and aborted
// transfers after a failure.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { afterEach, describe, expect, test } from 'vitest'
import { createGateway } from '../../../edge/gateway.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { KafkaError, OperatingError } from '../../../src/base/errors.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { serve, type HttpServer } from '../../../src/platform/http/server.ts'
import type { NewRecord } from '../../../src/record/builder.ts'
import { batchLength } from '../../../src/record/header.ts'
import { anyRecords, build, NOW, plainRecords, readAll, utf8 } from '../../record/support.ts'
import { jsonOf, openGateway, type RecordJson, type TestGateway } from '../support.ts'

const EXPORT = '/v1/archive/t'

/** Unescapes a CSV cell as described in docs/guides/gateway.md. */
const stored = (cell: string): string => cell.replace(/(^|[;\t\r\n])'/g, '$1')

async function append(
  { upstream }: TestGateway,
  records: readonly NewRecord[],
  partition = 0,
): Promise<void> {
  await upstream.append({ topic: 't', partition }, build(records))
}

/** Ten records in five batches, a second apart, on each of `partitions`. */
async function filled(partitions = 1): Promise<TestGateway> {
  const gateway = await openGateway(partitions)
  const records = plainRecords(10)
  for (let partition = 0; partition < partitions; partition++) {
    for (let i = 0; i < 10; i += 2) await append(gateway, records.slice(i, i + 2), partition)
  }
  return gateway
}

const linesOf = async (answer: Response): Promise<(RecordJson & { partition: number })[]> => {
  expect(answer.status).toBe(200)
  const lines = (await answer.text()).split('\n')
  expect(lines.pop()).toBe('')
  return lines.map((line) => JSON.parse(line) as RecordJson & { partition: number })
}

/** A strict RFC 4180 parser, independent of the encoder. */
function parseCsv(text: string): string[][] {
  const rows: string[][] = [[]]
  const cells = /(?:"((?:[^"]|"")*)"|([^",\r\n]*))(,|\r\n)/gy
  while (cells.lastIndex < text.length) {
    const match = cells.exec(text)
    if (match === null) throw new Error('This is no CSV')
    rows.at(-1)?.push(match[1]?.replaceAll('""', '"') ?? match[2] ?? '')
    if (match[3] !== ',') rows.push([])
  }
  return rows.slice(0, -1)
}

describe('GET /v1/archive/{topic}', () => {
  test('does not count exports on runtimes that do not report disconnects', async () => {
    const { deps } = await filled()
    const worker = createGateway({ ...deps, isolated: true })
    for (let i = 0; i < 20; i++) expect((await worker.request(EXPORT)).status).toBe(200)
  })

  test('exports all partitions in order as NDJSON', async () => {
    const { get, upstream } = await filled(2)
    const answer = await get(EXPORT)
    expect(answer.headers.get('stratalog-ranges')).toBe('0:0-10,1:0-10')
    expect(answer.headers.get('stratalog-cut')).toBeNull()
    expect(answer.headers.get('content-disposition')).toBe(
      'attachment; filename="stratalog-t.ndjson"',
    )
    const records = await linesOf(answer)
    const places = records.map(({ partition, offset }) => partition * 10 + offset)
    expect(places).toEqual(Array.from({ length: 20 }, (_, i) => i))
    expect(records[13]).toMatchObject({ key: 'key-3', headers: [], timestamp: NOW - 6000 })
    expect(upstream.lent).toBe(0)
  })

  test('takes times, and offsets of one partition', async () => {
    const { get } = await filled(2)
    const offsets = async (query: string): Promise<number[]> =>
      (await linesOf(await get(`${EXPORT}?partitions=1&${query}`))).map(({ offset }) => offset)
    expect(await offsets(`from=${NOW - 6500}&to=${NOW - 3000}`)).toEqual([3, 4, 5])
    expect(await offsets('to=2023-11-14T22:13:12Z')).toEqual([0])
    expect(await offsets('fromOffset=3&toOffset=6')).toEqual([3, 4, 5])
    expect(await offsets('fromOffset=8&toOffset=900')).toEqual([8, 9])
    expect(await offsets(`from=${NOW + 1}`)).toEqual([])
  })

  /** Timestamps by batch. Records arrive late within a batch, and long after their time. */
  const LATE = [[5], [20, 8], [29], [31, 21], [40], [50, 60], [20], [30, 9]]

  test.each([
    ['from=20&to=30', [1, 3, 5, 9]],
    ['from=30', [4, 6, 7, 8, 10]],
    ['to=10', [0, 2, 11]],
    ['from=20&to=20', []],
    ['from=22&to=29', []],
    ['from=20&to=30&fromOffset=4', [5, 9]],
    ['from=20&to=30&toOffset=9', [1, 3, 5]],
  ])('%s holds exactly the records of that time', async (query, offsets) => {
    const gateway = await openGateway()
    for (const times of LATE) {
      await append(
        gateway,
        times.map((timestampMs) => ({ timestampMs, key: null, value: null })),
      )
    }
    const get = (format: string) => gateway.get(`${EXPORT}?${query}&format=${format}`)
    expect((await linesOf(await get('ndjson'))).map(({ offset }) => offset)).toEqual(offsets)
    const [, ...rows] = parseCsv(await (await get('csv')).text())
    expect(rows.map(([, offset]) => Number(offset))).toEqual(offsets)
    const bytes = new Uint8Array(await (await get('kafka')).arrayBuffer())
    let count = 0
    for (let at = 0; at < bytes.length; at += batchLength(bytes, at)) {
      const found = readAll(bytes.subarray(at)).filter(({ offset }) =>
        offsets.some((o) => o === offset),
      )
      expect(found).not.toEqual([])
      count += found.length
    }
    expect(count).toBe(offsets.length)
  })

  test('keeps the connection busy while it searches for late records', async () => {
    const gateway = await openGateway()
    const value = utf8('x'.repeat(600_000))
    await append(gateway, [{ timestampMs: 1, key: null, value: null }])
    for (let i = 0; i < 8; i++) await append(gateway, [{ timestampMs: 9, key: null, value }])
    const { deps, upstream } = gateway
    // Every read takes 15 seconds.
    const clock = Object.assign(createClock(), { monotonicMs: () => upstream.reads * 15_000 })
    const { body, headers } = await createGateway({ ...deps, clock }).request(`${EXPORT}?to=2`)
    expect(headers.get('stratalog-ranges')).toBe('0:0-1')
    expect(headers.get('stratalog-search-ends')).toBe('0:9')
    const chunks: Uint8Array[] = []
    await body?.pipeTo(
      new WritableStream({ write: (chunk: Uint8Array) => void chunks.push(chunk) }),
    )
    expect(chunks.filter(({ length }) => length === 1).length).toBeGreaterThan(4)
    expect(JSON.parse(Buffer.concat(chunks).toString())).toMatchObject({ offset: 0 })
  })

  test('labels CSV cells as text, base64 or null', async () => {
    await fc.assert(
      fc.property(anyRecords, async (records) => {
        const gateway = await openGateway()
        const odd = { timestampMs: 1, key: utf8('=1+1,"\r\n'), value: utf8('a\0b') }
        await append(gateway, [odd, ...records])
        const [head, ...rows] = parseCsv(await (await gateway.get(`${EXPORT}?format=csv`)).text())
        expect(head?.join()).toBe('partition,offset,timestamp,keyType,key,valueType,value,headers')
        const bytesOf = (type = '', cell = ''): Uint8Array | null =>
          type === 'null' ? null : Buffer.from(stored(cell), type === 'text' ? 'utf8' : 'base64')
        const actual = rows.map(([, , timestamp, keyType, key, valueType, value]) => [
          ...[Number(timestamp), bytesOf(keyType, key), bytesOf(valueType, value)],
        ])
        expect(rows[0]?.slice(3, 7)).toEqual(['text', `'=1+1,"\r\n`, 'base64', 'YQBi'])
        const expected = [odd, ...records].map(({ timestampMs, key, value }) => [
          ...[timestampMs, key && Buffer.from(key), value && Buffer.from(value)],
        ])
        expect(actual).toEqual(expected)
      }),
      { numRuns: 50 },
    )
  })

  test.each([
    ['=1+1', "'=1+1"],
    ['+49 30 1234', "'+49 30 1234"],
    ['-2+3', "'-2+3"],
    ['@SUM(A1)', "'@SUM(A1)"],
    ['\t=1', "'\t'=1"],
    ['\r=1', "'\r'=1"],
    ['\n=1', "'\n'=1"],
    ['\uff1d1', "'\uff1d1"],
    ['a;=1', "a;'=1"],
    ['a\n=1', "a\n'=1"],
    ["'quoted'", "''quoted'"],
    ['-5', '-5'],
    ['-5.25', '-5.25'],
    ["it's; 'so' - or = \u00fc", "it's; 'so' - or = \u00fc"],
  ])('escapes %j for spreadsheets', async (value, shown) => {
    const gateway = await openGateway()
    const bytes = utf8(value)
    await append(gateway, [{ timestampMs: -1, key: bytes, value: bytes }])
    const answer = await gateway.get(`${EXPORT}?format=csv`)
    const file = Buffer.from(await answer.arrayBuffer())
    // Excel needs the byte order mark to detect UTF-8.
    expect(file.subarray(0, 3)).toEqual(Buffer.from([0xef, 0xbb, 0xbf]))
    const [, row] = parseCsv(file.subarray(3).toString('utf8'))
    expect(row).toEqual(['0', '0', '-1', 'text', shown, 'text', shown, '[]'])
    expect(stored(shown)).toBe(value)
  })

  test('gives whole batches of one partition', async () => {
    const { get } = await filled(2)
    const answer = await get(`${EXPORT}?format=kafka&partitions=1&fromOffset=3&toOffset=7`)
    expect(answer.headers.get('stratalog-ranges')).toBe('1:3-7')
    const bytes = new Uint8Array(await answer.arrayBuffer())
    expect(readAll(bytes).map(({ offset }) => offset)).toEqual([2, 3])
    const second = bytes.subarray(build(plainRecords(10).slice(2, 4)).length)
    expect(readAll(second).map(({ offset }) => offset)).toEqual([4, 5])
    await jsonOf(await get(`${EXPORT}?format=kafka`), 400)
  })

  test('ends where the log ended when it began', async () => {
    const gateway = await filled()
    const answer = await gateway.get(EXPORT)
    await append(gateway, plainRecords(5))
    expect(await linesOf(answer)).toHaveLength(10)
  })

  test('takes no more memory for 100,000 records than for the first', async () => {
    const gateway = await openGateway()
    const value = utf8('x'.repeat(500))
    const records = Array.from({ length: 1000 }, () => ({ timestampMs: NOW, key: null, value }))
    for (let i = 0; i < 100; i++) await append(gateway, records)
    const reader = (await gateway.get(EXPORT)).body?.getReader()
    setFlagsFromString('--expose-gc')
    const collect = runInNewContext('gc') as () => void
    const used = (): number => {
      collect()
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      return heapUsed + arrayBuffers
    }
    let lines = 0
    let first = 0
    let most = 0
    for (let pieces = 0; ; pieces++) {
      const piece = await reader?.read()
      if (piece?.value === undefined) break
      for (const byte of piece.value) if (byte === 10) lines++
      if (pieces === 50) {
        first = used()
        const { reads } = gateway.upstream
        await new Promise((resolve) => setTimeout(resolve, 20))
        // A stalled client causes no further reads.
        expect(gateway.upstream.reads).toBe(reads)
        expect(gateway.upstream.lent).toBe(0)
      }
      if (pieces > 50 && pieces % 100 === 0) most = Math.max(most, used())
    }
    expect(lines).toBe(100_000)
    expect(most - first).toBeLessThan(16 << 20)
  })

  test.each([
    ['from=yesterday', 400],
    ['to=-1', 400],
    ['from=2&to=1', 400],
    ['fromOffset=0x1', 400],
    ['fromOffset=9007199254740992', 400],
    ['fromOffset=5&toOffset=4', 400],
    ['fromOffset=11', 416],
    ['format=__proto__', 400],
    ['format=ndjson%0d%0ax:1', 400],
    ['partitions=', 400],
    ['partitions=0,-1', 400],
    ['partitions=1e9', 400],
    ['partitions=7', 404],
  ])('refuses ?%s with %i', async (query, status) => {
    const { get, failures } = await filled()
    await jsonOf(await get(`${EXPORT}?${query}`), status)
    expect(failures).toEqual([])
  })

  test('rejects invalid topics, too many partitions and too many concurrent exports', async () => {
    const { get } = await openGateway(65)
    await jsonOf(await get('/v1/archive/none'), 404)
    await jsonOf(await get('/v1/archive/a%0d%0ab'), 400)
    await jsonOf(await get('/v1/archive/__consumer_offsets'), 403)
    await jsonOf(await get(EXPORT), 400)
    const small = await filled()
    for (let i = 0; i < 20; i++) await small.app.request(EXPORT, { method: 'HEAD' })
    const open = await Promise.all(Array.from({ length: 16 }, () => small.get(EXPORT)))
    await jsonOf(await small.get(EXPORT), 503)
    await open[0]?.body?.cancel()
    expect(await linesOf(await small.get(EXPORT))).toHaveLength(10)
  })
})

describe('an export over HTTP', () => {
  let server: HttpServer | null = null
  afterEach(() => server?.close())
  const open = async ({ app }: TestGateway): Promise<string> => {
    server = await serve(app, { host: '127.0.0.1', port: 0, limits: { graceMs: 0 } })
    return `http://127.0.0.1:${server.port}${EXPORT}`
  }

  /** A gateway with a few MiB of records. `fail` can fail any read after the third. */
  async function large(fail: () => Error | null): Promise<TestGateway> {
    const gateway = await openGateway()
    const value = utf8('x'.repeat(900_000))
    for (let i = 0; i < 30; i++) await append(gateway, [{ timestampMs: NOW, key: null, value }])
    const { upstream } = gateway
    const read = upstream.read.bind(upstream)
    upstream.read = async (place, request, call) => {
      const failure = request.from > 3 ? fail() : null
      if (failure !== null) throw failure
      return read(place, request, call)
    }
    return gateway
  }

  test('aborts when a read fails, and reports the cause on resume', async () => {
    const lost = new OperatingError('corrupt', 'A block is damaged')
    const gateway = await large(() => lost)
    const url = await open(gateway)
    const answer = await fetch(url)
    expect(answer.status).toBe(200)
    await expect(answer.text()).rejects.toThrow()
    const rest = await fetch(`${url}?fromOffset=4`)
    expect((await jsonOf(rest, 503)).detail).toBe('A block is damaged')
    expect(gateway.upstream.lent).toBe(0)
  })

  test('waits for a partition that has no leader for a moment', async () => {
    const moved = new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, 'Ask another')
    const failures = [moved, new OperatingError('retry', 'Nobody is there')]
    const url = await open(await large(() => failures.pop() ?? null))
    expect(await linesOf(await fetch(url))).toHaveLength(30)
    expect(failures).toEqual([])
  })

  test('stops reading when the client goes away', async () => {
    const gateway = await large(() => null)
    const url = await open(gateway)
    const leaving = new AbortController()
    const answer = await fetch(url, { signal: leaving.signal })
    await answer.body?.getReader().read()
    leaving.abort()
    await new Promise((resolve) => setTimeout(resolve, 100))
    const { reads } = gateway.upstream
    expect(reads).toBeLessThan(30)
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(gateway.upstream.reads).toBe(reads)
    expect([gateway.upstream.lent, gateway.failures]).toEqual([0, []])
  })
})
