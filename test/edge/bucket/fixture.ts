// Builds test archives with a real broker. They hold batches of every codec and many sizes, in
// several multi-block segments. The bytes that a consumer fetched from the broker serve as the
// expected result.
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { must } from '../../../src/base/assert.ts'
import { Settings } from '../../../src/config/settings.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import { CODECS } from '../../../src/ports/compression.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'
import * as header from '../../../src/record/header.ts'
import { headKey, pageKey } from '../../../src/tier/keys.ts'
import { withSpilled } from '../../../src/tier/manifest/change.ts'
import { decodeHead, encodeHead } from '../../../src/tier/manifest/head.ts'
import { encodePage } from '../../../src/tier/manifest/page.ts'
import { batchOf, Client, openBroker } from '../../broker/fixture.ts'
import { createTopic, fetch, listOffset, produce } from '../../broker/requests.ts'
import { until } from '../../support/wait.ts'
import { watched } from './watched.ts'

const SETTINGS = new Map([
  ['listeners', 'PLAINTEXT://127.0.0.1:0'],
  ['tier.check.interval.ms', '20'],
  ['tier.snapshot.interval.ms', '20'],
])
const TIERED = {
  'remote.storage.enable': 'true',
  'segment.bytes': String(3 << 20),
  'retention.ms': '-1',
  'tier.upload.max.lag.ms': '1000',
}
const LATEST_TIERED = -5

/** An archived topic and its expected content. */
export interface Archived {
  readonly name: string
  readonly topicId: string
  /** Whole batches in order, as a consumer got them from the broker. */
  readonly bytes: Uint8Array
  /** Exclusive end of the offsets. */
  readonly end: number
  /** Timestamp of the batch that begins with an offset, in ms. */
  readonly startMs: number
}

/** Milliseconds between the timestamps of two batches. */
export const STEP_MS = 1000
/** Records of a batch. */
export const PER_BATCH = 5

/** A broker that has archived a topic and still serves. */
export interface Fixture extends Archived {
  readonly client: Client
  /** Appends a batch that is not archived soon; returns all bytes up to its end. */
  append(): Promise<Uint8Array>
  stop(): Promise<void>
}

/** Archives `batches` batches to `store` and leaves the broker running. */
export async function startFixture(store: ObjectStore, batches = 90): Promise<Fixture> {
  const broker = await openBroker({ store: watched(store) }, new Settings(SETTINGS))
  const client = await Client.connect(broker.address)
  const stop = async (): Promise<void> => {
    await client.close()
    await broker.close()
  }
  try {
    const topic = await createTopic(client, { name: 'orders', partitions: 2, configs: TIERED })
    const startMs = Date.now() - 10_000_000
    let made = 0
    const append = async (): Promise<void> => {
      const codec = must(CODECS[made % CODECS.length], 'A codec')
      const first = made * PER_BATCH
      const values = Array.from({ length: PER_BATCH }, (_, i) => valueOf(first + i))
      const batch = batchOf(values, { codec, timestampMs: startMs + made * STEP_MS })
      if ((await produce(client, topic, batch)).errorCode !== 0) throw new Error('Not produced')
      made++
    }
    while (made < batches) await append()
    const end = batches * PER_BATCH
    const bytes = await consumed(client, topic, end)
    await until(
      async () => (await listOffset(client, topic, LATEST_TIERED)).offset,
      (offset) => offset === end - 1,
    )
    const more = async (): Promise<Uint8Array> => {
      await append()
      return consumed(client, topic, made * PER_BATCH)
    }
    const { name, topicId } = topic
    return { name, topicId, bytes, end, startMs, client, append: more, stop }
  } catch (error) {
    await stop()
    throw error
  }
}

/** Archives a topic to `store` and stops the broker. */
export async function archiveTopic(store: ObjectStore): Promise<Archived> {
  const stage = await startFixture(store)
  await stage.stop()
  return stage
}

/** Nearly incompressible text whose length depends on `i`. */
function valueOf(i: number): string {
  let state = i + 1
  const next = (): number => (state = (Math.imul(state, 1103515245) + 12345) >>> 0)
  const codes = Array.from(
    { length: 5_000 + ((i * 7919) % 40_000) },
    () => 33 + ((next() >>> 16) % 90),
  )
  return `${i} ${String.fromCharCode(...codes)}`
}

async function consumed(
  client: Client,
  topic: { readonly name: string; readonly topicId: string },
  end: number,
): Promise<Uint8Array> {
  const parts: Uint8Array[] = []
  for (let next = 0; next < end;) {
    const { records } = await fetch(client, topic, next)
    const bytes = must(records, 'records')
    parts.push(Uint8Array.from(bytes))
    for (let at = 0; at < bytes.length; at += header.batchLength(bytes, at)) {
      next = header.nextOffset(bytes, at)
    }
  }
  return Buffer.concat(parts)
}

/** Reads all batches of a partition sequentially through an upstream. */
export async function replay(
  upstream: Upstream,
  topic: string,
  { from = 0, bytesMax = 700_000 }: { readonly from?: number; readonly bytesMax?: number } = {},
): Promise<Uint8Array> {
  const all: Uint8Array[] = []
  for (let next = from; ;) {
    const read = await upstream.read({ topic, partition: 0 }, { from: next, bytesMax, waitMs: 0 })
    for (const part of read.parts) all.push(Uint8Array.from(part))
    read.release()
    if (read.nextOffset === next) return Buffer.concat(all)
    next = read.nextOffset
  }
}

/** A copy of `store` in which the head has spilled all but its newest segment to a page. */
export async function withPage(store: ObjectStore, { topicId }: Archived): Promise<ObjectStore> {
  const copy = openMemoryStore()
  for (const { key } of (await store.list({ prefix: '', limit: 1000 })).objects) {
    await copy.put(key, must(await store.get(key), 'An object').bytes)
  }
  const crypto = createCrypto()
  const of = { topicId, partition: 0 }
  const head = must(await copy.get(headKey(of)), 'A head')
  const manifest = decodeHead(crypto, head.bytes)
  const spilled = manifest.entries.slice(0, -1)
  const page = encodePage(crypto, spilled)
  await copy.put(pageKey(of, page.ref), page.bytes)
  const bytes = encodeHead(crypto, withSpilled(manifest, spilled.length, page.ref))
  await copy.put(headKey(of), bytes)
  return copy
}
