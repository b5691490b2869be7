// Reads the archive inside workerd, which has no Node APIs. Reads through an R2 binding and through
// S3 must both match the broker's bytes.
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { openFetchS3Store } from '../../../adapters/object-store/fetch-s3.ts'
import type { R2Binding } from '../../../adapters/object-store/r2.ts'
import { must } from '../../../src/base/assert.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { startFakeS3, type FakeS3 } from '../../fakes/s3-server.ts'
import { bundle, type Bundle } from '../../../infra/release/bundle.ts'
import { openMiniflare } from '../worker.ts'
import { archiveTopic, PER_BATCH, STEP_MS, type Archived } from './fixture.ts'

const keys = { accessKeyId: 'access-for-tests', secretAccessKey: 'secret-for-tests' }
const store = openMemoryStore()
let archived: Archived
let worker: Bundle
let s3: FakeS3

beforeAll(async () => {
  archived = await archiveTopic(store)
  worker = await bundle('test/edge/bucket/worker.ts')
  s3 = await startFakeS3(keys)
}, 60_000)
afterAll(() => s3.stop())

type Opened = ReturnType<typeof openMiniflare>

/** Passes every archived object to `put`. */
async function copyAll(put: (key: string, bytes: Uint8Array) => Promise<unknown>): Promise<void> {
  const { objects } = await store.list({ prefix: '', limit: 1000 })
  for (const { key } of objects) await put(key, must(await store.get(key), 'An object').bytes)
}

async function withR2(): Promise<Opened> {
  const opened = openMiniflare({ modules: true, script: worker.code, r2Buckets: ['BUCKET'] })
  const bucket = (await opened.miniflare.getR2Bucket('BUCKET')) as unknown as R2Binding
  await copyAll((key, bytes) => bucket.put(key, bytes, {}))
  return opened
}

async function withS3(): Promise<Opened> {
  const options = { ...keys, bucket: 'bucket', region: 'us-east-1', endpoint: s3.endpoint }
  const bucket: ObjectStore = openFetchS3Store(options)
  await copyAll((key, bytes) => bucket.put(key, bytes))
  return openMiniflare({ modules: true, script: worker.code, bindings: { S3: options } })
}

describe.each([
  ['a bucket that is bound', withR2],
  ['S3 by fetch', withS3],
] as const)('in workerd, from %s', (_name, start) => {
  let opened: Opened
  beforeAll(async () => {
    opened = await start()
  }, 60_000)
  afterAll(() => opened.stop())

  const ask = async (
    path: string,
  ): Promise<{ bytes: Uint8Array; next: number; requests: number }> => {
    const answer = await opened.miniflare.dispatchFetch(`http://worker${path}`)
    const bytes = new Uint8Array(await answer.arrayBuffer())
    if (answer.status !== 200) throw new Error(new TextDecoder().decode(bytes))
    const number = (name: string): number => Number(answer.headers.get(name))
    return { bytes, next: number('next'), requests: number('requests') }
  }

  test('a first read takes two requests beyond those for the topics, a second one', async () => {
    await ask('/topics')
    expect((await ask('/read?from=200&bytesMax=1')).requests).toBe(2)
    expect((await ask('/read?from=100&bytesMax=1')).requests).toBe(1)
    expect((await ask('/read?from=101&bytesMax=1')).requests).toBe(0)
  })

  test('a new Worker fetches only the head for blocks in the shared cache', async () => {
    const { bytes } = await ask('/read?from=100&bytesMax=1')
    await ask('/forget')
    await ask('/topics')
    const again = await ask('/read?from=100&bytesMax=1')
    expect(again.requests).toBe(1)
    expect(Buffer.compare(again.bytes, bytes)).toBe(0)
  })

  test('every batch comes as the broker gave it', async () => {
    const parts: Uint8Array[] = []
    for (let from = 0; from < archived.end;) {
      const { bytes, next } = await ask(`/read?from=${String(from)}&bytesMax=2000000`)
      parts.push(bytes)
      from = next
    }
    expect(Buffer.compare(Buffer.concat(parts), archived.bytes)).toBe(0)
  })

  test('records of every codec are found by their time', async () => {
    for (const batch of [10, 11, 12, 13, 14]) {
      const { bytes } = await ask(`/time?ms=${String(archived.startMs + batch * STEP_MS)}`)
      expect(JSON.parse(new TextDecoder().decode(bytes))).toBe(batch * PER_BATCH)
    }
  })

  test('concurrent requests do not wait for each other, even if some abort', async () => {
    const reads = Array.from({ length: 12 }, async (_, i) => {
      const abort = new AbortController()
      const url = `http://worker/read?from=${String(i * 35)}&bytesMax=1000000`
      const coming = opened.miniflare.dispatchFetch(url, { signal: abort.signal })
      if (i % 3 !== 0) return (await (await coming).arrayBuffer()).byteLength
      abort.abort()
      return coming.then(
        () => 1,
        () => 1,
      )
    })
    for (const length of await Promise.all(reads)) expect(length).toBeGreaterThan(0)
  })
})
