// Tests read plans against a real broker's archive. A client with only the URLs and Range headers
// must find every record, with matching checksums. The broker then stops, and the archive is
// exported without it.
import { hash } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { Archive } from '../../../edge/bucket/archive.ts'
import { startGateway } from '../../../edge/entry/server.ts'
import { createGateway } from '../../../edge/gateway.ts'
import { crc32cRange } from '../../../src/base/crc32c.ts'
import { leaderEpoch, MiB, offset } from '../../../src/base/units.ts'
import { startBroker, type RunningBroker } from '../../../src/main.ts'
import type { HttpServer } from '../../../src/platform/http/server.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import * as header from '../../../src/record/header.ts'
import { headKey } from '../../../src/tier/keys.ts'
import { BlockTableBuilder } from '../../../src/tier/manifest/block-table.ts'
import { encodeHead } from '../../../src/tier/manifest/head.ts'
import { emptyManifest } from '../../../src/tier/manifest/manifest.ts'
import { batchesIn } from '../../broker/fixture.ts'
import { startFakeS3, type FakeS3 } from '../../fakes/s3-server.ts'
import { build, NOW, readAll, utf8 } from '../../record/support.ts'
import { watched } from '../bucket/watched.ts'
import { jsonOf, openGateway, type TestGateway } from '../support.ts'

interface Part {
  readonly url: string
  readonly range: string
  readonly bytes: number
  readonly fromOffset: number
  readonly toOffset: number
  readonly batchesFrom: number
  readonly batchesTo: number
  readonly sha256: readonly string[]
}

interface Plan {
  readonly fromOffset: number
  readonly toOffset: number
  readonly isCut: boolean
  readonly expiresAt: number
  readonly parts: readonly Part[]
  readonly next: object | null
}

const SECRETS = { AWS_ACCESS_KEY_ID: 'access-for-tests', AWS_SECRET_ACCESS_KEY: 'secret-for-tests' }
const SETTINGS = { 'tier.check.interval.ms': '20', 'tier.snapshot.interval.ms': '20' }
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(3 * MiB),
  'retention.ms': '-1',
  'tier.upload.max.lag.ms': '1000',
}
const BATCHES = 40
const PER_BATCH = 4
const END = BATCHES * PER_BATCH
const post = (url: string, body: unknown): Promise<Response> => {
  const headers = { 'content-type': 'application/json' }
  return fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })
}

/** Nearly incompressible text whose length and content depend on `i`. */
const valueOf = (i: number): string => {
  let text = `${i}`
  while (text.length < 30_000 + ((i * 7919) % 60_000)) text += hash('sha512', text.slice(-200))
  return text
}

describe('POST /v1/plans', () => {
  let s3: FakeS3
  let broker: RunningBroker
  let gateway: HttpServer
  let at = ''
  const ask = async (body: object): Promise<Plan> =>
    jsonOf(await post(`${at}/v1/plans`, { topic: 'orders', partition: 0, ...body }))

  beforeAll(async () => {
    const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = SECRETS
    s3 = await startFakeS3({ accessKeyId, secretAccessKey })
    const store = `s3://bucket/log?endpoint=${s3.endpoint}&region=us-east-1&pathStyle=true`
    broker = await startBroker({ memory: true, store, environment: SECRETS, settings: SETTINGS })
    at = `http://${broker.http.host}:${broker.http.port}`
    const topic = { partitions: 1, settings: TIERED }
    const made = await fetch(`${at}/v1/topics/orders`, {
      method: 'PUT',
      body: JSON.stringify(topic),
    })
    expect(made.status).toBe(201)
    for (let i = 0; i < BATCHES; i++) {
      const records = Array.from({ length: PER_BATCH }, (_, j) => {
        const value = utf8(valueOf(i * PER_BATCH + j))
        return { timestampMs: NOW + i * 1000, key: null, value }
      })
      const codec = CODECS[i % CODECS.length] ?? 'none'
      const body = build(records, { codec }) as Uint8Array<ArrayBuffer>
      const headers = { 'content-type': 'application/vnd.stratalog.batch' }
      const url = `${at}/v1/topics/orders/records?partition=0`
      await jsonOf(await fetch(url, { method: 'POST', headers, body }))
    }
    const http = { host: '127.0.0.1', port: 0 }
    const silent = { auth: null, cache: null, log: () => undefined }
    const options = { http, store, brokers: [at], environment: SECRETS, ...silent }
    gateway = await startGateway({ ...options, failed: (error) => expect(error).toBeUndefined() })
    // The gateway's cached head lags the archive by a few seconds.
    while ((await ask({})).toOffset < END) await new Promise((resolve) => setTimeout(resolve, 100))
  }, 60_000)
  afterAll(async () => {
    await gateway.close()
    await broker.close()
    await s3.stop()
  })

  /** Reads the parts from the bucket by following docs/guides/gateway.md. */
  async function readParts({ parts }: Plan): Promise<[number, string][]> {
    const records: [number, string][] = []
    for (const part of parts) {
      const answer = await fetch(part.url, { headers: { range: part.range } })
      expect(answer.status).toBe(206)
      const bytes = new Uint8Array(await answer.arrayBuffer())
      expect(bytes.length).toBe(part.bytes)
      const sums = part.sha256.map((_, i) =>
        hash('sha256', bytes.subarray(i * MiB, (i + 1) * MiB)).slice(0, 32),
      )
      expect(sums).toEqual(part.sha256)
      expect(sums).toHaveLength(Math.ceil(bytes.length / MiB))
      for (const { bytes: batch } of batchesIn(bytes.subarray(part.batchesFrom, part.batchesTo))) {
        const sum = crc32cRange(batch, header.Field.attributes, batch.length)
        expect(sum).toBe(header.crc(batch, 0))
        for (const { offset: place, value } of readAll(batch)) {
          if (place < part.fromOffset || place >= part.toOffset) continue
          records.push([place, new TextDecoder().decode(value ?? undefined)])
        }
      }
    }
    return records
  }

  const between = (from: number, to: number): [number, string][] =>
    Array.from({ length: to - from }, (_, i) => [from + i, valueOf(from + i)])

  test('leads to every record in the bucket', async () => {
    const plan = await ask({})
    expect(plan).toMatchObject({ fromOffset: 0, toOffset: END, isCut: true, next: null })
    expect(plan.parts.length).toBeGreaterThan(1)
    expect(await readParts(plan)).toEqual(between(0, END))
    expect(plan.expiresAt - Date.now()).toBeGreaterThan(3_500_000)
  })

  test('lists only the blocks that a range needs', async () => {
    for (const [from, to] of [
      [0, 1],
      [17, 18],
      [30, 75],
      [END - 3, END],
    ] as const) {
      const plan = await ask({ fromOffset: from, toOffset: to, ttlSeconds: 60 })
      expect(plan.isCut).toBe(false)
      expect(await readParts(plan)).toEqual(between(from, to))
      if (to - from === 1) expect(plan.parts[0]?.bytes).toBeLessThanOrEqual(2 * MiB)
    }
    const timed = await ask({ from: NOW + 4_500, to: '2023-11-14T22:13:30Z' })
    expect(await readParts(timed)).toEqual(between(5 * PER_BATCH, 10 * PER_BATCH))
    expect((await ask({ fromOffset: END + 5 })).parts).toEqual([])
    expect((await ask({ from: NOW + 1e9 })).parts).toEqual([])
  })

  test.each([
    [{ partition: -1 }, 400],
    [{ partition: 1 }, 404],
    [{ partition: null }, 400],
    [{ topic: '../x' }, 400],
    [{ topic: 'none' }, 404],
    [{ ttlSeconds: 0 }, 400],
    [{ ttlSeconds: 604_801 }, 400],
    [{ fromOffset: 1.5 }, 400],
    [{ fromOffset: 2, toOffset: 1 }, 400],
    [{ key: 'x' }, 400],
    [{ to: 'x'.repeat(5000) }, 413],
  ])('refuses %o with %i', async (body, status) => {
    const asked = { topic: 'orders', partition: 0, ...body }
    await jsonOf(await post(`${at}/v1/plans`, asked), status)
  })

  test('works without brokers, and an export reports that it was cut', async () => {
    at = `http://${gateway.host}:${gateway.port}`
    const whole = await fetch(`${at}/v1/archive/orders`)
    expect(whole.headers.get('stratalog-cut')).toBeNull()
    await whole.body?.cancel()
    await broker.close()
    expect(await readParts(await ask({ fromOffset: 7, toOffset: 9 }))).toEqual(between(7, 9))
    const answer = await fetch(`${at}/v1/archive/orders`)
    expect(answer.headers.get('stratalog-ranges')).toBe(`0:0-${END}`)
    expect(answer.headers.get('stratalog-cut')).toBe('0')
    const lines = (await answer.text()).trimEnd().split('\n')
    const parsed = lines.map((line) => JSON.parse(line) as { offset: number; value: string })
    expect(parsed.map((record) => [record.offset, record.value])).toEqual(between(0, END))
    const early = await fetch(`${at}/v1/archive/orders?to=${NOW + 1000}`)
    expect(early.headers.get('stratalog-ranges')).toBe(`0:0-${PER_BATCH}`)
    // A late record of that time may be on the broker.
    expect(early.headers.get('stratalog-cut')).toBe('0')
    await early.body?.cancel()
    const bounded = `${at}/v1/archive/orders?to=${NOW + 1000}&toOffset=${END}`
    expect((await fetch(bounded, { method: 'HEAD' })).headers.get('stratalog-cut')).toBeNull()
    const late = await fetch(`${at}/v1/archive/orders?to=${NOW + 1e9}`, { method: 'HEAD' })
    expect(late.headers.get('stratalog-cut')).toBe('0')
  })
})

describe('a plan', () => {
  /** A gateway over a store with the manifest of 150 segments of ten records each. */
  async function manySegments(changes: Partial<ObjectStore>): Promise<TestGateway['post']> {
    const { deps, upstream } = await openGateway()
    const { crypto } = deps
    const of = { topicId: (await upstream.topic('t'))?.id ?? '', partition: 0 }
    const entries = Array.from({ length: 150 }, (_, i) => {
      const blocks = new BlockTableBuilder(1000, NOW)
      blocks.batch(0, 0, NOW)
      const [base, end] = [offset(i * 10), offset(i * 10 + 10)]
      return {
        base,
        end,
        objectBase: base,
        epoch: leaderEpoch(0),
        nonce: '0123456789abcdef',
        objectBytes: 1200,
        dataLength: 1000,
        recordCount: 10,
        hasAborted: false,
        stable: end,
        minTimestamp: NOW,
        maxTimestamp: NOW,
        root: new Uint8Array(32),
        blocks: blocks.finish(),
      }
    })
    const written = { writerEpoch: leaderEpoch(0), nonce: '0'.repeat(32), entries }
    const store = openMemoryStore()
    await store.put(headKey(of), encodeHead(crypto, { ...emptyManifest(of, 't'), ...written }))
    const signing = { ...watched(store), ...changes }
    const app = createGateway({
      ...deps,
      archive: new Archive({ ...deps, store: signing, cache: null }),
    })
    return async (path, body) => app.request(path, { method: 'POST', body })
  }

  test('is paginated through `next`', async () => {
    const sign = (key: string): Promise<string> => Promise.resolve(`https://bucket/${key}`)
    const send = await manySegments({ sign })
    const offsets: number[] = []
    const sizes: number[] = []
    let body: object | null = { topic: 't', partition: 0, fromOffset: 5, toOffset: 1485 }
    while (body !== null) {
      const plan: Plan = await jsonOf(await send('/v1/plans', JSON.stringify(body)))
      sizes.push(plan.parts.length)
      for (const { fromOffset, toOffset } of plan.parts) offsets.push(fromOffset, toOffset)
      body = plan.next
    }
    expect(sizes).toEqual([64, 64, 21])
    expect(offsets.slice(0, 4)).toEqual([5, 10, 10, 20])
    expect(offsets.slice(-2)).toEqual([1480, 1485])
    expect(new Set(offsets).size).toBe(150)
  })

  test('fails with a remedy if the store cannot sign URLs', async () => {
    const body = JSON.stringify({ topic: 't', partition: 0 })
    const unsigned = await manySegments({})
    expect((await jsonOf(await unsigned('/v1/plans', body), 501)).detail).toContain('s3://')
    const { post: bare } = await openGateway()
    expect((await jsonOf(await bare('/v1/plans', body), 501)).detail).toContain('--store')
  })
})
