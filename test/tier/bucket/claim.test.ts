// The first cluster to claim a bucket owns it. Only a later life of it can take over.
import { describe, expect, it } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { asError } from '../../../src/base/errors.ts'
import {
  claimBucket,
  decodeOwner,
  encodeOwner,
  readOwner,
  takeOver,
} from '../../../src/tier/bucket/claim.ts'
import { CLUSTER_KEY } from '../../../src/tier/keys.ts'
import { seeded } from '../support.ts'

const crypto = seeded(11)
const MINE = { clusterId: 'mine', life: null, generation: 0 }

describe('claimBucket()', () => {
  it('claims an empty bucket and confirms the claim', async () => {
    const store = openMemoryStore()
    const owner = await claimBucket(store, crypto, MINE)
    expect(owner).toMatchObject({ clusterId: 'mine', generation: 0 })
    expect(await claimBucket(store, crypto, owner)).toEqual(owner)
    expect(await claimBucket(store, crypto, MINE)).toEqual(owner)
  })

  it('fails if the owner object is missing after the write', async () => {
    const conflict = { outcome: 'conflict' } as const
    const put = (): Promise<typeof conflict> => Promise.resolve(conflict)
    const claim = claimBucket(Object.assign(openMemoryStore(), { put }), crypto, MINE)
    expect(await claim.catch(asError)).toMatchObject({
      kind: 'retry',
      message: expect.stringContaining('cluster.json is missing after it was written'),
    })
  })

  it('rejects a bucket of another cluster or life', async () => {
    const store = openMemoryStore()
    const owner = await claimBucket(store, crypto, MINE)
    const other = await claimBucket(store, crypto, { ...MINE, clusterId: 'other' }).catch(asError)
    expect(other).toMatchObject({ kind: 'refused' })
    await takeOver(store, crypto)
    expect(await claimBucket(store, crypto, owner).catch(asError)).toMatchObject({
      kind: 'refused',
      message: expect.stringContaining('was restored from it elsewhere'),
    })
  })

  it('takes over a bucket of an earlier life', async () => {
    const [here, there] = [openMemoryStore(), openMemoryStore()]
    const old = await claimBucket(here, crypto, MINE)
    await claimBucket(there, crypto, old)
    const restored = await takeOver(there, crypto)
    expect(restored.generation).toBe(1)
    expect(await claimBucket(here, crypto, restored)).toEqual(restored)
    expect(await readOwner(here)).toEqual(restored)
    expect(await claimBucket(here, crypto, old).catch(asError)).toMatchObject({ kind: 'refused' })
  })
})

function decoded(bytes: Uint8Array): unknown {
  try {
    return decodeOwner('there', bytes)
  } catch (error) {
    expect(asError(error)).toMatchObject({ name: 'OperatingError' })
    return 'refused'
  }
}

describe('decodeOwner()', () => {
  it('detects any flipped bit', () => {
    const owner = { clusterId: 'mine', life: '0123456789abcdef'.repeat(2), generation: 1 }
    const bytes = encodeOwner(owner)
    expect(decodeOwner('there', bytes)).toEqual(owner)
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const other = Uint8Array.from(bytes)
      other[bit >> 3] = (other[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      // Changes to whitespace are harmless.
      expect([owner, 'refused']).toContainEqual(decoded(other))
    }
  })

  it('explains how to handle a newer format', () => {
    const bytes = new TextEncoder().encode(JSON.stringify({ format: 4 }))
    expect(() => decodeOwner('there', bytes)).toThrow('use the newer Stratalog that wrote it')
  })

  it('is determined by the owner object alone', async () => {
    const store = openMemoryStore()
    await store.put(CLUSTER_KEY, new TextEncoder().encode('{}'))
    expect(await readOwner(store).catch(asError)).toMatchObject({ kind: 'corrupt' })
  })
})
