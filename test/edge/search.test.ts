// Tests searches of in-memory topics: the terms, resuming, and the limits on a search.
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Caller } from '../../edge/auth/caller.ts'
import { replacing } from '../../edge/deps.ts'
import { createGateway } from '../../edge/gateway.ts'
import { matcherOf } from '../../edge/search/matcher.ts'
import type { LogRecord, Progress, SearchLine } from '../../edge/search/messages.ts'
import { Scan } from '../../edge/search/scan.ts'
import { OperatingError } from '../../src/base/errors.ts'
import { CODECS } from '../../src/ports/compression.ts'
import type { BatchRecord } from '../../src/record/reader.ts'
import { build, utf8 } from '../record/support.ts'
import { JSON_BODY, RECORDS, jsonOf, listOf, openGateway, type TestGateway } from './support.ts'

const SEARCH = '/v1/topics/t/search'
const PLACE = { topic: 't', partition: 0 }

const parse = (text: string): SearchLine[] =>
  text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as SearchLine)
const hitsOf = (lines: readonly SearchLine[]): LogRecord[] =>
  lines.flatMap((line) => ('hit' in line ? line.hit : []))
const endOf = (lines: readonly SearchLine[]): Progress => (lines.at(-1) as { end: Progress }).end
const placeOf = ({ partition, offset }: LogRecord): string => `${partition}:${offset}`

const search = async ({ get }: TestGateway, query: string): Promise<SearchLine[]> =>
  parse(await (await get(`${SEARCH}?${query}`)).text())

async function holding(records: readonly object[], partitions = 1): Promise<TestGateway> {
  const gateway = await openGateway(partitions)
  await jsonOf(await gateway.post(RECORDS, JSON.stringify(records), JSON_BODY))
  return gateway
}

/** Six batches that each take a read of their own, and each hold one `needle`. */
async function long(): Promise<TestGateway> {
  const gateway = await openGateway()
  for (let count = 0; count < 6; count++) {
    const value = utf8(`${count} needle`.padEnd(600_000))
    await gateway.upstream.append(PLACE, build([{ timestampMs: 1, key: null, value }]))
  }
  return gateway
}

const recordOf = (value: string): BatchRecord =>
  ({ key: null, value: utf8(value), headers: [] }) as unknown as BatchRecord

describe('matcherOf()', () => {
  test('finds text wherever String.includes() does, in any case', async () => {
    const textOf = (maxLength: number, ...letters: string[]): fc.Arbitrary<string> =>
      fc.string({ unit: fc.constantFrom(...letters), minLength: 1, maxLength, size: 'max' })
    for (const letters of [Array.from('abAB'), Array.from('aüÜσςΣ€'), Array.from('рРѠЀ')]) {
      const agrees = (text: string, value: string): boolean =>
        matcherOf({ text, key: null, header: null }).matches(recordOf(value)) ===
        value.toUpperCase().includes(text.toUpperCase())
      await fc.assert(fc.property(textOf(6, ...letters), textOf(40, ...letters), agrees), {
        numRuns: 1_000,
      })
    }
  })

  test('reads each byte at most twice', () => {
    let reads = 0
    const bytes = new Proxy(utf8('a'.repeat(5_000)), {
      get: (target, name): unknown => {
        if (name !== 'length') reads++
        return Reflect.get(target, name)
      },
    })
    for (const text of [`b${'a'.repeat(500)}`, `${'a'.repeat(500)}ba`]) {
      reads = 0
      expect(matcherOf({ text, key: null, header: null }).mayMatch(bytes)).toBe(false)
      expect(reads).toBeLessThanOrEqual(10_000)
    }
  })
})

describe('GET /v1/topics/{topic}/search', () => {
  test.each([
    ['', [0, 1, 2, 3, 4]],
    ['text=ADA', [0, 1, 2]],
    ['text=%C3%BCber', [1]],
    ['text=.*', [4]],
    ['key=ada', [0]],
    ['key=', [4]],
    ['header=trace', [1, 2]],
    ['header=trace=a=b', [1]],
    ['header=trace&text=paid', [2]],
    ['encoding=hex&key=00+FF', [3]],
    ['encoding=hex&text=4164', [2]],
    ['from=20&to=40', [1, 2, 4]],
    ['fromOffset=1&toOffset=3', [1, 2]],
    ['fromOffset=99', []],
  ])('%s finds %j', async (query, offsets) => {
    const gateway = await holding([
      { timestamp: 10, key: 'ada', value: 'paid' },
      { timestamp: 20, key: 'adam', value: 'ÜBER', headers: { trace: 'a=b' } },
      { timestamp: 30, value: 'paid', headers: { trace: 'Ada' } },
      { timestamp: 40, key: { base64: 'AP8=' }, value: null },
      { timestamp: 25, key: '', value: 'late .*' },
    ])
    const lines = await search(gateway, query)
    expect(hitsOf(lines).map(({ offset }) => offset)).toEqual(offsets)
    expect(endOf(lines)).toMatchObject({ next: null, share: 1, isArchiveEnd: false })
  })

  test.each(['limit=0', 'limit=1001', 'resume=7', 'encoding=hex&key=0', 'partitions=x', 'to=x'])(
    '%s is a 400',
    async (query) =>
      void (await jsonOf(await (await openGateway()).get(`${SEARCH}?${query}`), 400)),
  )

  test.each([1, 2, 7])('pages of %i hits hold each hit once, in every codec', async (limit) => {
    const gateway = await openGateway(4)
    const wanted: string[] = []
    for (const partition of [0, 2, 3]) {
      for (const [index, codec] of CODECS.entries()) {
        const values = ['hit', 'miss', 'hit'].map(utf8)
        const records = values.map((value) => ({ timestampMs: 1, key: null, value }))
        await gateway.upstream.append({ ...PLACE, partition }, build(records, { codec }))
        wanted.push(`${partition}:${index * 3}`, `${partition}:${index * 3 + 2}`)
      }
    }
    const found: string[] = []
    let records = 0
    for (let next: string | null = '0:0'; next !== null;) {
      const lines = await search(gateway, `text=hit&limit=${limit}&resume=${next}`)
      expect(hitsOf(lines).length).toBeLessThanOrEqual(limit)
      found.push(...hitsOf(lines).map(placeOf))
      records += endOf(lines).records
      next = endOf(lines).next
    }
    expect([found, records, gateway.upstream.lent]).toEqual([wanted, 45, 0])
  })

  test('covers 5,000 partitions', async () => {
    const gateway = await holding([{ value: 'last', partition: 4_999 }], 5_000)
    expect(hitsOf(await search(gateway, 'text=last')).map(placeOf)).toEqual(['4999:0'])
  })

  test('searches all of a large record, and sends its start as text', async () => {
    const headers = Array.from({ length: 100 }, () => ['name', 'h'.repeat(1_000)])
    const gateway = await holding([{ value: `${'€'.repeat(200_000)}end`, headers }])
    const [hit] = hitsOf(await search(gateway, 'text=end'))
    expect(hit).toMatchObject({ isCut: true, value: '€'.repeat(1_365) })
    expect(JSON.stringify(hit).length).toBeLessThan(6_000)
  })

  test('reports the offsets that it cannot decompress or that were deleted', async () => {
    const gateway = await openGateway(1, { decompressedBytesMax: 1_000 })
    for (const length of [1, 1, 5_000, 1]) {
      const records = [{ timestampMs: 1, key: null, value: new Uint8Array(length) }]
      await gateway.upstream.append(PLACE, build(records, { codec: 'gzip' }))
    }
    gateway.upstream.trim(PLACE, 2)
    expect((await search(gateway, 'resume=0:1')).filter((line) => !('progress' in line))).toEqual([
      { skipped: { partition: 0, from: 1, to: 2, reason: 'deleted' } },
      { skipped: { partition: 0, from: 2, to: 3, reason: 'unreadable' } },
      { hit: expect.objectContaining({ offset: 3 }) },
      { end: expect.objectContaining({ next: null }) },
    ])
  })

  test('sends a hit before it reads on, and ends with the problem that stops it', async () => {
    const { deps, upstream } = await long()
    const asked: number[] = []
    const read: typeof upstream.read = (place, request) => {
      asked.push(request.from)
      if (request.from < 4) return upstream.read(place, request)
      return Promise.reject(new OperatingError('retry', 'No broker answers'))
    }
    const app = createGateway({ ...deps, upstream: replacing(deps.upstream, { read }) })
    let text = ''
    for await (const bytes of (await app.request(`${SEARCH}?text=needle`)).body ?? []) {
      if (!text.includes('"hit"')) expect(asked.length).toBeLessThanOrEqual(2)
      text += new TextDecoder().decode(bytes)
    }
    expect(parse(text).slice(-2)).toMatchObject([
      { progress: { next: '0:4' } },
      { problem: { status: 503, detail: 'No broker answers' } },
    ])
  })

  test('runs eight searches, and frees the slot of a client that leaves or stalls', async () => {
    const { deps, failures } = await long()
    const stalls = new Set<() => void>()
    const after: typeof deps.clock.after = (delayMs, run) => {
      if (delayMs !== 60_000) return deps.clock.after(delayMs, run)
      stalls.add(run)
      return () => void stalls.delete(run)
    }
    const app = createGateway({ ...deps, clock: replacing(deps.clock, { after }) })
    const open = async (query = ''): Promise<Response> => app.request(`${SEARCH}?${query}`)
    const [leaving, stalling] = await Promise.all(Array.from({ length: 8 }, () => open()))
    expect((await jsonOf(await open('decode=true'), 503)).detail).toContain('Too many searches')
    await leaving?.body?.cancel()
    expect([(await open()).status, (await open()).status]).toEqual([200, 503])
    for (const run of stalls) run()
    expect(await stalling?.text()).toContain('has stalled')
    const hits = hitsOf(parse(await (await open()).text()))
    expect(hits.map(({ value }) => (value as string)[0]).join('')).toBe('012345')
    expect([stalls.size, failures]).toEqual([0, []])
  })

  test('charges the quota for all that it reads, and rests on a busy thread', async () => {
    const { deps } = await long()
    let [nowMs, charged, rests] = [0, 0, 0]
    const after: typeof deps.clock.after = (_, run) => (rests++, deps.clock.after(0, run))
    const clock = replacing(deps.clock, { monotonicMs: () => nowMs++, after })
    const pace = async (bytes: number): Promise<void> => void (charged += bytes)
    const scan = new Scan(
      { ...deps, clock },
      {
        topic: 't',
        partitions: [0],
        resume: null,
        hitsMax: 1,
        range: { from: null, to: null, fromOffset: null, toOffset: null },
        matcher: matcherOf({ text: 'absent', key: null, header: null }),
        call: { signal: new AbortController().signal },
        caller: { pace, confirm: () => Promise.resolve() } as unknown as Caller,
      },
    )
    const { bytes } = endOf(parse((await listOf(scan.lines())).join('')))
    expect(bytes).toBeGreaterThan(3_600_000)
    expect(charged).toBe(bytes)
    expect(rests).toBeGreaterThanOrEqual(6)
  })
})
