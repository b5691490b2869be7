// Tests reads from the archive after the broker has stopped. They must return identical bytes, use
// few requests and detect corruption.
import { beforeAll, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { ARCHIVE_UPSTREAM_LIMITS, ArchiveUpstream } from '../../../edge/bucket/archive-upstream.ts'
import { blockMemory } from '../../../edge/bucket/block-memory.ts'
import { GATEWAY_LIMITS, createGateway } from '../../../edge/gateway.ts'
import { ErrorCode } from '../../../src/base/error-codes.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import * as header from '../../../src/record/header.ts'
import { encodeHint } from '../../../src/tier/read-hint.ts'
import { archiveTopic, PER_BATCH, replay, STEP_MS, withPage, type Archived } from './fixture.ts'
import { watched } from './watched.ts'

const store = openMemoryStore()
let archived: Archived
beforeAll(async () => {
  archived = await archiveTopic(store)
})

const clock = createClock()
const open = (
  from: ObjectStore,
  limits: Partial<typeof ARCHIVE_UPSTREAM_LIMITS> = {},
): ArchiveUpstream =>
  new ArchiveUpstream(
    {
      store: from,
      clock,
      crypto: createCrypto(),
      compression: createCompression(),
      cache: blockMemory(32 << 20),
    },
    { ...ARCHIVE_UPSTREAM_LIMITS, ...limits },
  )
const ORDERS = { topic: 'orders', partition: 0 }
const ask = (from: number, bytesMax = 1): { from: number; bytesMax: number; waitMs: number } => ({
  from,
  bytesMax,
  waitMs: 0,
})

describe('ArchiveUpstream', () => {
  test.each([1, 700_000, 100_000_000])(
    'gives every batch as the broker did, %i bytes at a time',
    async (bytesMax) => {
      const bytes = await replay(open(watched(store)), 'orders', { bytesMax })
      expect(Buffer.compare(bytes, archived.bytes)).toBe(0)
    },
  )

  test('names the topics of the newest snapshot, with their settings', async () => {
    const upstream = open(watched(store))
    const [orders, ...others] = await upstream.topics()
    expect(others).toEqual([])
    expect(orders).toMatchObject({ id: archived.topicId, name: 'orders', partitions: 2 })
    expect(orders?.settings).toMatchObject({ 'remote.storage.enable': 'true' })
    expect(await upstream.topic('orders')).toEqual(orders)
    expect(await upstream.topic('none')).toBeNull()
  })

  test('reads a first record with two requests beyond those for the topics, then one', async () => {
    const seen = watched(store)
    const upstream = open(seen)
    await upstream.topics()
    seen.requests.length = 0
    for (const [from, requests] of [
      [200, 2],
      [100, 1],
      [101, 0],
      [archived.end - 1, 1],
    ] as const) {
      const read = await upstream.read(ORDERS, ask(from))
      expect(header.lastOffset(read.parts[0] ?? new Uint8Array(0), 0)).toBeGreaterThanOrEqual(from)
      read.release()
      expect(seen.requests, String(from)).toHaveLength(requests)
      seen.requests.length = 0
    }
  })

  test('loads a manifest page with one extra request and caches it', async () => {
    const seen = watched(await withPage(store, archived))
    const upstream = open(seen)
    await upstream.topics()
    for (const [from, requests] of [
      [0, 3],
      [archived.end - 1, 1],
    ] as const) {
      seen.requests.length = 0
      const read = await upstream.read(ORDERS, ask(from))
      read.release()
      expect(seen.requests).toHaveLength(requests)
    }
    expect(Buffer.compare(await replay(upstream, 'orders'), archived.bytes)).toBe(0)
  })

  test('bounds the bytes in flight regardless of the requested size', async () => {
    const seen = watched(store)
    await replay(open(seen), 'orders', { bytesMax: 1 << 30 })
    expect(seen.largestRange).toBeLessThanOrEqual(6 << 20)
    const narrow = open(store, { rangeBytesMax: 1000 })
    await expect(narrow.read(ORDERS, ask(0))).rejects.toMatchObject({ kind: 'refused' })
  })

  test('caches the topic list and reloads it on a miss', async () => {
    const seen = watched(store)
    const upstream = open(seen, { topicsAgeMsMin: 0 })
    await Promise.all([upstream.topics(), upstream.topics()])
    seen.requests.length = 0
    await upstream.topic('orders')
    expect(seen.requests).toEqual([])
    await upstream.topic('none')
    expect(seen.requests).toHaveLength(2)
  })

  test('returns bounds and finds offsets by time', async () => {
    const upstream = open(store)
    const isArchiveEnd = true
    expect(await upstream.bounds(ORDERS)).toEqual({ start: 0, end: archived.end, isArchiveEnd })
    const empty = await upstream.bounds({ ...ORDERS, partition: 1 })
    expect(empty).toEqual({ start: 0, end: 0, isArchiveEnd })
    for (const batch of [0, 1, 44, 89]) {
      const timestampMs = archived.startMs + batch * STEP_MS
      expect(await upstream.offsetAt(ORDERS, timestampMs - 1)).toBe(batch * PER_BATCH)
    }
    expect(await upstream.offsetAt(ORDERS, Date.now())).toBe(archived.end)
  })

  test('explains why it cannot serve a request', async () => {
    const upstream = open(store)
    const unanswered = { kind: 'retry', message: expect.stringContaining('no broker answers') }
    await expect(upstream.append()).rejects.toMatchObject(unanswered)
    await expect(upstream.createTopic()).rejects.toMatchObject(unanswered)
    await expect(upstream.autoCreateTopic()).rejects.toMatchObject(unanswered)
    await expect(upstream.deleteTopic()).rejects.toMatchObject(unanswered)
    await expect(upstream.groupOffsets()).rejects.toMatchObject(unanswered)
    await expect(upstream.commitOffsets()).rejects.toMatchObject(unanswered)
    await expect(upstream.read(ORDERS, ask(archived.end + 1))).rejects.toMatchObject(unanswered)
    const unknown = { code: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION }
    await expect(upstream.read({ ...ORDERS, partition: 2 }, ask(0))).rejects.toMatchObject(unknown)
    await expect(upstream.bounds({ topic: 'none', partition: 0 })).rejects.toMatchObject(unknown)
    await expect(open(openMemoryStore()).topics()).rejects.toMatchObject({ kind: 'retry' })
  })

  test('waits at the end of the archive as long as it is asked to', async () => {
    const upstream = open(store, { headAgeMsMax: 10 })
    const startMs = clock.monotonicMs()
    const read = await upstream.read(ORDERS, { from: archived.end, bytesMax: 1, waitMs: 30 })
    expect(read).toMatchObject({ parts: [], nextOffset: archived.end, end: archived.end })
    expect(clock.monotonicMs() - startMs).toBeGreaterThanOrEqual(30)
    const gone = AbortSignal.abort()
    const waiting = upstream.read(ORDERS, { ...ask(archived.end), waitMs: 1e6 }, { signal: gone })
    await expect(waiting).rejects.toMatchObject({ kind: 'closed' })
  })

  test.each(['seg/', 'head', 'meta/'])('refuses an altered byte of %s', async (part) => {
    const altering = watched(store, (key, found) => {
      if (found === null || !key.includes(part)) return found
      const bytes = Uint8Array.from(found.bytes)
      bytes[bytes.length >> 1] = (bytes[bytes.length >> 1] as number) ^ 1
      return { ...found, bytes }
    })
    await expect(open(altering).read(ORDERS, ask(0))).rejects.toMatchObject({ kind: 'corrupt' })
  })
})

describe('a cold gateway', () => {
  /** A store that completes pending requests in rounds and counts the rounds. */
  const inRounds = (store: ObjectStore): { store: ObjectStore; rounds(): number } => {
    let rounds = 0
    let waiting: (() => void)[] = []
    const turn = async (): Promise<void> => {
      const { promise, resolve } = Promise.withResolvers<void>()
      if (waiting.push(resolve) === 1) {
        clock.after(100, () => {
          rounds++
          const answered = waiting
          waiting = []
          for (const answer of answered) answer()
        })
      }
      await promise
    }
    const late: ObjectStore = {
      ...watched(store),
      get: async (key, options) => turn().then(() => store.get(key, options)),
      list: async (options) => turn().then(() => store.list(options)),
    }
    return { store: late, rounds: () => rounds }
  }

  /** Reads through a new gateway. Returns the number of rounds. */
  async function readCold(from: ObjectStore, query: string, offset: number): Promise<number> {
    const { store: late, rounds } = inRounds(from)
    const ports = { clock, crypto: createCrypto(), compression: createCompression() }
    const app = createGateway(
      standaloneDeps({
        log: () => undefined,
        background: () => undefined,
        ...ports,
        store: late,
        brokers: [],
        fetch,
        auth: null,
        cacheBytes: 1 << 20,
        limits: GATEWAY_LIMITS,
        failed: () => undefined,
      }),
    )
    const answer = await app.request(`/v1/topics/orders/partitions/0/records?${query}&limit=1`)
    expect(await answer.json()).toMatchObject({ records: [{ offset }] })
    return rounds()
  }

  test.each([0, 1, 100, 200, 333, 449])(
    'reads offset %i after two rounds of requests to the store',
    async (offset) => {
      expect(await readCold(store, `offset=${offset}&maxBytes=1000`, offset)).toBe(2)
      expect(await readCold(store, `offset=${offset}`, offset)).toBe(2)
    },
  )

  test('lists only the snapshots, so the size of the bucket does not matter', async () => {
    const seen = watched(store)
    expect(await readCold(seen, 'from=start', 0)).toBe(2)
    expect(seen.requests.filter((request) => request.startsWith('list'))).toEqual(['list meta/'])
    expect(seen.requests).toHaveLength(5)
  })

  const otherTopic = { topicId: '00000000-0000-4000-8000-000000000000', elsewhere: null, parts: [] }
  test.each([
    ['missing', null],
    ['damaged', new Uint8Array(40)],
    ['of a deleted topic', encodeHint(createCrypto(), otherTopic)],
  ])('takes four rounds if the hint is %s', async (_, bytes) => {
    const altered = watched(store, (key, found) =>
      key.startsWith('hints/') ? bytes && { bytes, token: '' } : found,
    )
    expect(await readCold(altered, 'offset=100', 100)).toBe(4)
  })
})
