// Cases for a gateway whose brokers are down. Archived records read back byte for byte, and new
// records go to the intake. `fillArchive` creates the fixture.
import { expect, vi } from 'vitest'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import { ArchiveUpstream } from '../../../edge/bucket/archive-upstream.ts'
import { blockMemory } from '../../../edge/bucket/block-memory.ts'
import type { ArchivePage } from '../../../edge/inventory/types.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import { build, plainRecords } from '../../record/support.ts'
import { ports as platform } from '../streams/support.ts'
import { jsonOf } from '../support.ts'
import { BATCH, LINES, type Cases, type GatewayClient } from './gateway-client.ts'

const TIERED = { 'remote.storage.enable': 'true', 'tier.upload.max.lag.ms': '1000' }
const PER_BATCH = 100
const records = plainRecords(PER_BATCH)
const batches = CODECS.map((codec) => build(records, { codec }))
const end = batches.length * PER_BATCH
const HISTORY = '/v1/topics/history'
const READ = `${HISTORY}/partitions/0/records`

/** Broker settings that archive as early as possible. */
export const EAGER = {
  'tier.check.interval.ms': '20',
  'tier.snapshot.interval.ms': '20',
  'intake.check.interval.ms': '50',
}

/** A bucket and its credentials. */
export interface Bucket {
  readonly url: string
  readonly environment: Readonly<Record<string, string>>
}

/** Produces a topic and waits until the broker has archived all of it to `store`. */
export async function fillArchive(broker: GatewayClient, store: Bucket): Promise<void> {
  const settings = JSON.stringify({ partitions: 1, settings: TIERED })
  await jsonOf(await broker.send('PUT', HISTORY, {}, settings), 201)
  for (const batch of batches) {
    const answer = await broker.post(
      `${HISTORY}/records?partition=0`,
      Uint8Array.from(batch),
      BATCH,
    )
    await jsonOf(answer)
  }
  await untilArchived(store, 'history', end)
}

/** Waits until the archive of a topic's first partition has reached `end`. */
export async function untilArchived(store: Bucket, topic: string, end: number): Promise<void> {
  const bucket = await openObjectStore(store.url, store.environment)
  const ports = { ...platform, store: bucket, cache: blockMemory(1 << 20) }
  const archivedEnd = async (): Promise<number> => {
    try {
      return (await new ArchiveUpstream(ports).bounds({ topic, partition: 0 })).end
    } catch (error) {
      return error instanceof OperatingError ? -1 : 0
    }
  }
  await vi.waitFor(async () => expect(await archivedEnd()).toBe(end), { timeout: 30_000 })
  await bucket.close()
}

/** Cases that run with no broker available. */
export const OUTAGE: Cases = {
  'archived records are readable by offset, by time and from caches': async ({ open }) => {
    expect(await open.hasBatches(HISTORY, batches)).toBe(true)
    const values = records.map(({ value }) => String(value && Buffer.from(value)))
    expect(await open.values(HISTORY)).toEqual(batches.flatMap(() => values))
    const time = records[7]?.timestampMs
    expect((await open.getJson(`${HISTORY}/partitions/0/offset?time=${String(time)}`)).offset).toBe(
      7,
    )
    const range = `${READ}?offset=250&to=253`
    const closed = await open.get(range)
    const etag = closed.headers.get('etag') ?? ''
    expect((await jsonOf(closed)).records.map(({ offset }) => offset)).toEqual([250, 251, 252])
    expect((await open.get(range, { 'if-none-match': etag })).status).toBe(304)
  },

  'a response says that no broker has confirmed its topic': async ({ open }) => {
    const paths = [HISTORY, `${READ}?offset=0&to=2`, '/v1/archive/history?toOffset=2']
    for (const path of [...paths, `${HISTORY}/tail?from=start`]) {
      const { status, headers, body } = await open.get(path)
      await body?.cancel()
      expect([path, status, headers.get('stratalog-unconfirmed')]).toEqual([path, 200, 'true'])
    }
  },

  'the bucket is listed and verified': async ({ open }) => {
    expect(await open.getJson('/v1/bucket/stores')).toMatchObject([{ name: 'main', error: null }])
    expect(await open.getJson('/v1/bucket/intake')).toMatchObject({ isCut: false })
    const topic = '/v1/bucket/topics/history'
    const { partitions } = await jsonOf<ArchivePage>(await open.get(topic))
    expect(partitions).toMatchObject([{ start: 0, end, records: end }])
    expect(await open.getJson(`${topic}/partitions/0/verification`)).toMatchObject({
      bytes: partitions[0]?.objectBytes,
      findings: [],
    })
  },

  'a tail starts with archived records': async ({ open }) => {
    const events = await open.get(`${HISTORY}/tail?from=0:${end - 1}`)
    const reader = (events.body as ReadableStream<Uint8Array>).getReader()
    let text = ''
    while (!text.includes(`"nextOffset":${end}`)) {
      const { done, value } = await reader.read()
      if (done) throw new Error(`The stream ended: ${text}`)
      text += new TextDecoder().decode(value)
    }
    await reader.cancel()
  },

  'a request that needs a broker gets a 503 with a remedy': async ({ open }) => {
    const behind = await open.get(`${READ}?offset=${end}`)
    expect(behind.headers.get('retry-after')).toBe('1')
    expect((await jsonOf(behind, 503)).detail).toContain('no broker answers')
    await jsonOf(await open.send('PUT', '/v1/topics/new', {}, '{}'), 503)
    const topics = await jsonOf<{ name: string }[]>(await open.get('/v1/topics'))
    expect(topics.map(({ name }) => name)).toContain('history')
  },

  'an export ends with the archive, and says that it does': async ({ open }) => {
    const whole = await open.get(`/v1/archive/history?format=kafka&toOffset=${end + 1}`)
    expect(whole.headers.get('stratalog-ranges')).toBe(`0:0-${end}`)
    expect(whole.headers.get('stratalog-cut')).toBe('0')
    const bytes = Buffer.from(await whole.arrayBuffer())
    expect(batches.every((batch) => bytes.includes(Buffer.from(batch.subarray(16))))).toBe(true)
  },

  'a search covers the archive in every codec, and says where it ends': async ({ open }) => {
    const text = await (await open.get(`${HISTORY}/search?key=key-7`)).text()
    expect(text.match(/"hit"/g)).toHaveLength(batches.length)
    expect(JSON.parse(text.trim().split('\n').at(-1) ?? '')).toMatchObject({
      end: { next: null, records: end, isArchiveEnd: true },
    })
  },

  'the intake accepts idempotent requests and returns a receipt': async ({ open }) => {
    const take = async (): Promise<string> => {
      const headers = { ...LINES, 'idempotency-key': 'late' }
      const taken = await open.post(`${HISTORY}/records`, 'late', headers)
      await jsonOf(taken, 202)
      return taken.headers.get('location') ?? ''
    }
    const [one = ''] = [await take(), await take()]
    expect(await open.getJson(one)).toEqual({ state: 'pending' })
  },
}

/** Additional cases for stores that sign URLs. */
export const PLANS: Cases = {
  'a plan leads to the bucket itself': async ({ open }) => {
    const asked = JSON.stringify({ topic: 'history', partition: 0 })
    const { parts } = await jsonOf<{ parts: { url: string; range: string; bytes: number }[] }>(
      await open.post('/v1/plans', asked),
    )
    const read = parts.map(async ({ url, range }) =>
      Buffer.from(await (await fetch(url, { headers: { range } })).arrayBuffer()),
    )
    const bytes = Buffer.concat(await Promise.all(read))
    expect(bytes.length).toBe(parts.reduce((sum, part) => sum + part.bytes, 0))
    expect(batches.every((batch) => bytes.includes(Buffer.from(batch.subarray(16))))).toBe(true)
  },
}
