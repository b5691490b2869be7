// A secured broker fills an encrypted bucket and a mirror, and stops. Gateways then describe and
// verify copies of them, and must agree with the code behind `tier ls` and `tier verify`.
import * as fs from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { openObjectStore } from '../../../adapters/object-store/open.ts'
import type { StandaloneOptions } from '../../../edge/standalone-gateway.ts'
import type { IntakeReport, StoreInfo, VerificationStep } from '../../../edge/inventory/types.ts'
import { must } from '../../../src/base/assert.ts'
import { OperatingError } from '../../../src/base/errors.ts'
import { MiB } from '../../../src/base/units.ts'
import { archives, manifestsOf } from '../../../src/cli/commands/tier/archives.ts'
import type { ObjectStore } from '../../../src/ports/object-store.ts'
import { auditPartition } from '../../../src/tier/audit/audit-partition.ts'
import { listAll } from '../../../src/tier/bucket/bulk-operations.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { intakeKey, parseIntakeKey, receiptKey } from '../../../src/tier/intake/intake-keys.ts'
import { headKey, pageKey } from '../../../src/tier/keys.ts'
import { withSpilled } from '../../../src/tier/manifest/change.ts'
import { entryKey } from '../../../src/tier/manifest/entry.ts'
import { encodeHead } from '../../../src/tier/manifest/head.ts'
import type { Manifest } from '../../../src/tier/manifest/manifest.ts'
import { encodePage } from '../../../src/tier/manifest/page.ts'
import { summaryOf } from '../../../src/tier/manifest/summary.ts'
import { newFolder } from '../../support/folders.ts'
import { keyringOf } from '../../tier/encryption/keys.ts'
import { ADMIN, key, openFixture, ports, type Door, type Fixture } from '../secured/fixture.ts'
import { jsonOf } from '../support.ts'
import { TIERED, WAIT, fill, pagesOf, reject, untilStored, type Send } from './filled.ts'
import { watched } from './watched.ts'

const { crypto } = ports
const keyring = keyringOf(7)
const folder = newFolder('store-inventory')
const KEYS = { all: ['read:*', 'write:*'], orders: ['read:orders'], writer: ['write:orders'] }
const as =
  (door: Door, credentials: Record<string, string>): Send =>
  (request, body, headers) =>
    door({ ...credentials, ...headers }, request, body)

let stage: Fixture
let [main, cold] = [openMemoryStore(), openMemoryStore()]

async function copyOf(store: ObjectStore): Promise<ObjectStore> {
  const copy = openMemoryStore()
  for await (const { key } of listAll(store, '')) {
    const found = await store.get(key)
    if (found !== null) await copy.put(key, found.bytes)
  }
  return copy
}

/** Opens a gateway without brokers. */
const open = (changes: Partial<StandaloneOptions> = {}): Door =>
  stage.gateway({
    ...{ brokers: [], authorization: null, keyring },
    ...{ store: main, mirrors: [{ name: 'cold', store: cold }], ...changes },
  })
const alone = (changes?: Partial<StandaloneOptions>): Send => as(open(changes), key('all'))

beforeAll(async () => {
  fs.mkdirSync(join(folder, 'cold'))
  fs.writeFileSync(join(folder, 'keys'), '07'.repeat(32), { mode: 0o600 })
  const settings = {
    'encryption.key.file': join(folder, 'keys'),
    'store.mirrors': `cold=file://${folder}/cold`,
    'tier.check.interval.ms': '50',
    'intake.check.interval.ms': '50',
  }
  stage = await openFixture({ keys: KEYS, settings })
  const send = as(stage.builtIn, ADMIN)
  const mirrored = { ...TIERED, 'tier.stores': 'main,cold' }
  await fill(send, 'orders', { partitions: 2, settings: mirrored }, ['a', 'b'])
  await fill(send, 'wide', { partitions: 30, settings: TIERED }, ['a'])
  await fill(send, 'idle', { partitions: 60, settings: {} }, [])
  // Only its size seals this topic's segments, however slow the machine is.
  const sized = { 'remote.storage.enable': 'true', 'segment.bytes': String(5 * MiB) }
  const large = Array.from({ length: 11 }, () => 'x'.repeat(1_000_000))
  await fill(send, 'large', { partitions: 1, settings: sized }, large)
  await reject(as(stage.gateway({ keyring }), ADMIN), 'orders')
  await untilStored(send, 'orders', 5, 'cold')
  await untilStored(send, 'wide', 30)
  await untilStored(send, 'large', 10)
  const mirror = await openObjectStore(`file://${folder}/cold`, {})
  await vi.waitFor(async () => {
    ;[main, cold] = [await copyOf(stage.store), await copyOf(mirror)]
    await jsonOf(await alone({ mirrors: [] })('GET /v1/topics/large'))
  }, WAIT)
  await mirror.close()
}, 180_000)

afterAll(async () => {
  await stage.close()
  fs.rmSync(folder, { recursive: true })
})

describe('the list of stores', () => {
  const listed = async (send: Send) => jsonOf<StoreInfo[]>(await send('GET /v1/bucket/stores'))

  test('shows URLs only to a caller that may describe the cluster', async () => {
    const state = { isEncrypted: true, error: null, snapshotMs: expect.any(Number) as number }
    expect(await listed(as(stage.builtIn, ADMIN))).toEqual([
      { ...state, name: 'main', kind: 'file', url: stage.store.traits.url },
      { ...state, name: 'cold', kind: 'file', url: `file://${folder}/cold` },
    ])
    expect(await listed(alone())).toMatchObject([{ url: null }, { url: null }])
  })

  test('names a store that fails or needs a key, and the others still work', async () => {
    const failure = new OperatingError('retry', 'The store is down')
    const down = { ...cold, traits: cold.traits, list: () => Promise.reject(failure) }
    const mirrors = [{ name: 'cold', store: { ...down, get: () => Promise.reject(failure) } }]
    const send = as(stage.gateway({ store: main, keyring, mirrors }), ADMIN)
    expect(await listed(send)).toMatchObject([{ error: null }, { error: 'The store is down' }])
    await jsonOf(await send('GET /v1/bucket/topics/orders'))
    await jsonOf(await send('GET /v1/bucket/topics/orders?store=cold'), 503)
    const empty = as(stage.gateway({ store: openMemoryStore() }), ADMIN)
    expect((await listed(empty))[0]?.error).toContain('no cluster.json')
    const keyless = as(stage.gateway({ store: main }), ADMIN)
    expect((await listed(keyless))[0]?.error).toContain('needs master key')
    const step = await keyless('GET /v1/bucket/topics/orders/partitions/0/verification')
    expect((await jsonOf(step, 503)).detail).toContain('master key')
  })

  test('is refused with a remedy by a gateway without a store', async () => {
    const response = await stage.gateway({ store: null })(ADMIN, 'GET /v1/bucket/stores')
    expect((await jsonOf(response, 501)).detail).toContain('--store')
  })
})

describe('the list of archives', () => {
  test("has what tier ls has, in pages within a Worker's subrequests", async () => {
    const store = watched(main)
    const send = alone({ store, mirrors: [], isolated: true })
    const pages = await pagesOf((request) => {
      store.requests.length = 0
      return send(request).finally(() => expect(store.requests.length).toBeLessThan(32))
    }, '/v1/bucket/topics?')
    const plain = { store: encryptedStore(main, keyring), crypto }
    const expected = (await manifestsOf(plain, { store: '' })).map((manifest) => {
      return { topic: manifest.topicName, partition: manifest.partition, ...summaryOf(manifest) }
    })
    expect(expected).toHaveLength(33)
    expect(pages.flatMap(({ partitions }) => partitions)).toMatchObject(expected)
    // One listing stands for the 60 partitions of `idle`.
    expect(pages.length).toBeLessThanOrEqual(3)
    expect(pages.map(({ left }) => left > 0)).toEqual(pages.map(({ next }) => next !== null))
  })

  test('marks mirrors, and has only the topics that the caller may see', async () => {
    const [page] = await pagesOf(as(open(), key('orders')), '/v1/bucket/topics?store=cold')
    const copy = { topic: 'orders', isMirror: true, stores: ['main', 'cold'] }
    expect(page).toMatchObject({ partitions: [copy, copy], left: 0 })
    const [own] = await pagesOf(as(open({ isolated: true }), key('orders')), '/v1/bucket/topics?')
    expect(own).toMatchObject({ partitions: [{ isMirror: false }, {}], left: 0, next: null })
    const [hidden] = await pagesOf(as(open(), key('writer')), '/v1/bucket/topics?')
    expect(hidden).toEqual({ partitions: [], findings: [], left: 0, next: null })
  })

  test.each([
    ['topics?store=other', 400],
    ['topics?cursor=<b>', 400],
    ['topics/nothing', 404],
    ['topics/orders/partitions/2/verification', 404],
    ['topics/orders/partitions/0/verification?cursor=1', 400],
    ['topics/orders/partitions/0/verification?cursor=99999999999::99999', 200],
    ['intake?topic=..', 400],
  ])('%s gets %i', async (path, status) => {
    await jsonOf(await alone()(`GET /v1/bucket/${path}`), status)
  })
})

describe('verification', () => {
  /** Verifies `large` step by step. */
  async function verify(store: ObjectStore, depth: string): Promise<VerificationStep[]> {
    const send = alone({ store, isolated: true })
    const request = `GET /v1/bucket/topics/large/partitions/0/verification?depth=${depth}`
    const steps = [await jsonOf<VerificationStep>(await send(request))]
    for (let next; typeof (next = steps.at(-1)?.next) === 'string';) {
      steps.push(await jsonOf<VerificationStep>(await send(`${request}&cursor=${next}`)))
    }
    return steps
  }

  /** Returns a copy of the bucket, in which the first segment of `large` is in a page. */
  async function paged() {
    const raw = await copyOf(main)
    const store = encryptedStore(raw, keyring)
    const manifest = must((await manifestsOf({ store, crypto }, { store: '' }, 'large'))[0], 'One')
    const page = encodePage(crypto, manifest.entries.slice(0, 1))
    await store.put(pageKey(manifest, page.ref), page.bytes)
    await store.put(headKey(manifest), encodeHead(crypto, withSpilled(manifest, 1, page.ref)))
    const entry = must(manifest.entries[0], 'A segment')
    const keys = { segment: entryKey(manifest, entry), page: pageKey(manifest, page.ref) }
    return { raw, store, manifest, entry, keys: { ...keys, head: headKey(manifest) } }
  }

  async function auditedKeys(store: ObjectStore, { topicId }: Manifest): Promise<string[]> {
    const keys = []
    for await (const head of archives({ store, crypto }, { scan: false })) {
      if ('fault' in head) keys.push(head.key)
      else if (head.topicId === topicId) {
        for await (const found of auditPartition({ store, crypto }, head, { depth: 'bytes' })) {
          if (found.fault !== 'orphaned') keys.push(found.key)
        }
      }
    }
    return keys
  }

  test.each(['bytes', 'names'])('of %s covers an intact archive once', async (depth) => {
    const { raw, manifest } = await paged()
    const { segments, objectBytes: bytes } = summaryOf(manifest)
    expect(await verify(raw, depth)).toEqual([{ segments, bytes, findings: [], next: null }])
  })

  test('of a long archive takes bounded steps that continue inside an object', async () => {
    const { raw, store, manifest, entry } = await paged()
    const entries = Array.from({ length: 25 }, (_, at) => {
      return { ...entry, base: at * 5, end: at * 5 + 5 } as typeof entry
    })
    const page = encodePage(crypto, entries)
    await store.put(pageKey(manifest, page.ref), page.bytes)
    const long = { ...manifest, pages: [page.ref], entries: [] }
    await store.put(headKey(manifest), encodeHead(crypto, long))
    for (const depth of ['bytes', 'names']) {
      const steps = await verify(raw, depth)
      expect(steps.length).toBeGreaterThan(1)
      expect(steps.flatMap(({ findings }) => findings)).toEqual([])
      expect(steps.reduce((sum, { segments }) => sum + segments, 0)).toBe(25)
      expect(steps.reduce((sum, { bytes }) => sum + bytes, 0)).toBe(25 * entry.objectBytes)
      if (depth === 'names') continue
      expect(Math.max(...steps.map(({ bytes }) => bytes))).toBeLessThan(37 * MiB)
      expect(steps.some(({ next }) => next?.endsWith(':4'))).toBe(true)
    }
  })

  type Change = (bytes: Uint8Array, trailerAt: number) => Uint8Array | null
  const flip = (bytes: Uint8Array, at: number) => bytes.with(at, ~(bytes.at(at) ?? 0))

  test.each<[string, 'segment' | 'page' | 'head', Change]>([
    ['a missing segment', 'segment', () => null],
    ['a changed first block', 'segment', (bytes) => flip(bytes, 100)],
    ['a changed last block', 'segment', (bytes, at) => flip(bytes, at - 1)],
    ['a changed index', 'segment', (bytes, at) => flip(bytes, at)],
    ['a changed footer', 'segment', (bytes) => flip(bytes, -1)],
    ['a short segment', 'segment', (bytes) => bytes.subarray(0, MiB)],
    ['a long segment', 'segment', (bytes) => Buffer.concat([bytes, Buffer.of(0)])],
    ['a missing page', 'page', () => null],
    ['a changed page', 'page', (bytes) => flip(bytes, 30)],
    ['a changed head', 'head', (bytes) => flip(bytes, 30)],
  ])('finds %s, as tier verify does', async (_, kind, change) => {
    const { raw, store, manifest, entry, keys } = await paged()
    const changed = change(must(await store.get(keys[kind]), 'It exists').bytes, entry.dataLength)
    await (changed === null ? store.delete([keys[kind]]) : store.put(keys[kind], changed))
    const findings = (await verify(raw, 'bytes')).flatMap((step) => step.findings)
    const fault = changed === null ? 'missing' : 'mismatched'
    expect(findings).toMatchObject([{ topic: 'large', partition: 0, key: keys[kind], fault }])
    expect(await auditedKeys(store, manifest)).toEqual([keys[kind]])
  })

  test('finds changed ciphertext, and a missing object without reading any', async () => {
    const { raw, keys } = await paged()
    await raw.put(keys.segment, flip(must(await raw.get(keys.segment), 'It exists').bytes, MiB))
    expect(await verify(raw, 'bytes')).toMatchObject([{ findings: [{ key: keys.segment }] }])
    await raw.delete([keys.segment])
    const store = watched(raw)
    expect(await verify(store, 'names')).toMatchObject([{ findings: [{ fault: 'missing' }] }])
    expect(store.largestRange).toBe(0)
  })
})

describe('the intake', () => {
  const report = async (send: Send, query = '') =>
    jsonOf<IntakeReport>(await send(`GET /v1/bucket/intake${query}`))

  test('shows what waits and why a request was rejected, by the rights of the caller', async () => {
    const door = open({ store: await copyOf(main) })
    await jsonOf(await door(key('all'), 'POST /v1/topics/wide/records', { value: 'v' }), 202)
    const rejected = [{ topic: 'orders', objects: 1 }]
    const why = expect.stringMatching(/epoch/) as string
    expect(await report(as(door, key('all')))).toMatchObject({
      waiting: [{ topic: 'wide', objects: 1 }],
      rejected,
      rejections: [{ topic: 'orders', requests: 1, why }],
      isCut: false,
    })
    expect(await report(as(door, key('writer')))).toMatchObject({
      waiting: [],
      rejected,
      rejections: [],
    })
    await jsonOf(await door(key('writer'), 'GET /v1/bucket/intake?topic=wide'), 403)
  })

  test('is cut when it is long, and outlasts its receipts', async () => {
    const raw = await copyOf(main)
    const { objects } = await raw.list({ prefix: 'rejected/', limit: 1 })
    const name = must(parseIntakeKey(objects[0]?.key ?? ''), 'A rejected object')
    await raw.delete([receiptKey(name)])
    for (let count = 0; count < 6_000; count++) {
      await raw.put(intakeKey({ ...name, count }), new Uint8Array(1))
    }
    const store = watched(raw)
    expect(await report(alone({ store }))).toMatchObject({
      waiting: [{ objects: 4_999 }],
      rejections: [{ why: null }],
      isCut: true,
    })
    expect(store.requests.filter((line) => line === 'list intake/')).toHaveLength(5)
    expect(await report(alone({ store }), '?topic=wide')).toMatchObject({ isCut: false })
  })
})
