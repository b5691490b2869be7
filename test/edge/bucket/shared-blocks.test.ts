// Tests the shared block cache. A hit costs only the request for the head. A lost, corrupt or
// swapped block costs an extra request and never yields wrong data.
import { beforeAll, expect, it } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { standaloneDeps } from '../../../edge/standalone-gateway.ts'
import { GATEWAY_LIMITS } from '../../../edge/gateway.ts'
import { createClock } from '../../../src/platform/clock.ts'
import { createCompression } from '../../../src/platform/compression.ts'
import { createCrypto } from '../../../src/platform/crypto.ts'
import type { SharedBlocks } from '../../../src/ports/shared-cache.ts'
import type { Upstream } from '../../../src/ports/upstream.ts'
import { archiveTopic, replay, type Archived } from './fixture.ts'
import { watched, type Watched } from './watched.ts'

const ports = { clock: createClock(), crypto: createCrypto(), compression: createCompression() }
const store = openMemoryStore()
let archived: Archived
beforeAll(async () => {
  archived = await archiveTopic(store)
})

/** A shared cache that passes each block through `change` when it is read. */
function shared(change: (block: Uint8Array) => Uint8Array | null): SharedBlocks & {
  readonly kept: Map<string, Uint8Array>
} {
  const kept = new Map<string, Uint8Array>()
  return {
    kept,
    get: async (key) => {
      const block = kept.get(key)
      return block === undefined ? null : change(Uint8Array.from(block))
    },
    put: (key, bytes, done) => {
      kept.set(key, Uint8Array.from(bytes))
      done?.()
    },
  }
}

/** A new gateway that has loaded only the topic list. */
async function gateway(over: Watched, sharedBlocks: SharedBlocks | null): Promise<Upstream> {
  const { upstream } = standaloneDeps({
    log: () => undefined,
    background: () => undefined,
    ...ports,
    store: over,
    brokers: [],
    fetch,
    limits: GATEWAY_LIMITS,
    sharedBlocks,
    cacheBytes: 64 << 20,
    auth: null,
    failed: () => undefined,
  })
  await upstream.topics()
  over.requests.length = 0
  return upstream
}

it('a second gateway fetches only the head for cached blocks', async () => {
  const cache = shared((block) => block)
  const seen = watched(store)
  const bytesMax = 4 << 20
  await replay(await gateway(seen, cache), 'orders', { bytesMax })
  expect(seen.requests.length).toBeGreaterThan(3)
  const bytes = await replay(await gateway(seen, cache), 'orders', { bytesMax })
  expect(seen.requests).toEqual([expect.stringMatching(/^get .*\/head$/)])
  expect(Buffer.compare(bytes, archived.bytes)).toBe(0)
})

it('clusters that share a cache do not share entries', async () => {
  const cache = shared((block) => block)
  const seen = watched(store)
  await replay(await gateway(seen, cache), 'orders')
  const entries = cache.kept.size
  const other = { ...watched(store), traits: { ...store.traits, url: 'memory:other' } }
  await replay(await gateway(other, cache), 'orders')
  expect(entries).toBeGreaterThan(0)
  expect(cache.kept.size).toBe(2 * entries)
})

it.each([
  ['damages', (block: Uint8Array) => block.fill(7, 100, 101)],
  ['cuts', (block: Uint8Array) => block.subarray(0, 1)],
  ['loses', () => null],
] as const)('a cache that %s blocks still yields correct data', async (_name, change) => {
  const cache = shared(change)
  const alone = watched(store)
  await replay(await gateway(alone, null), 'orders')
  const seen = watched(store)
  await replay(await gateway(seen, cache), 'orders')
  expect(cache.kept.size).toBeGreaterThan(0)
  const bytes = await replay(await gateway(seen, cache), 'orders')
  expect(Buffer.compare(bytes, archived.bytes)).toBe(0)
  // Ignore heads, which may expire and be reloaded during the test.
  const blocks = ({ requests }: Watched): number =>
    requests.filter((one) => !/head$/.test(one)).length
  expect(blocks(seen)).toBeLessThanOrEqual(blocks(alone))
})
