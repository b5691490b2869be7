// Tests the format of encrypted objects through the store that reads and writes it.
import { randomBytes } from 'node:crypto'
import { expect, test, vi } from 'vitest'
import { openMemoryStore } from '../../../adapters/object-store/memory.ts'
import { encryptedBlocks } from '../../../edge/bucket/encryption.ts'
import { must } from '../../../src/base/assert.ts'
import { MiB } from '../../../src/base/units.ts'
import { MissingKeyError } from '../../../src/encryption/keyring.ts'
import type { ObjectSource, ObjectStore } from '../../../src/ports/object-store.ts'
import { SHARED_BLOCK_BYTES_MAX } from '../../../src/ports/shared-cache.ts'
import {
  CHUNK_BYTES,
  ChunkWriter,
  decryptObject,
  encryptObject,
} from '../../../src/tier/encryption/chunks.ts'
import { EncryptedSource } from '../../../src/tier/encryption/encrypted-source.ts'
import { encryptedStore } from '../../../src/tier/encryption/encrypted-store.ts'
import { UNPOOLED_MEMORY } from '../../../src/tier/read/read-memory.ts'
import { keyringOf } from './keys.ts'

const KEY = 'seg/a.enc'
const DATA = randomBytes(3 * MiB + 500)
const keyring = keyringOf(1)

const sourceOf = (bytes: Uint8Array): ObjectSource => ({
  size: bytes.length,
  read: (from, to) => Promise.resolve(bytes.subarray(from, to)),
})
const bytesOf = async (store: ObjectStore, key = KEY): Promise<Buffer> =>
  Buffer.from(must(await store.get(key), 'An object').bytes)

async function stored(data: Uint8Array = DATA): Promise<{ raw: ObjectStore; store: ObjectStore }> {
  const raw = openMemoryStore()
  const store = encryptedStore(raw, keyring)
  await store.put(KEY, sourceOf(data))
  return { raw, store }
}

test.each([1, MiB - 128, MiB - 127, MiB, MiB + 1, DATA.length])(
  'Any range of %i bytes takes one GET',
  async (size) => {
    const data = DATA.subarray(0, size)
    const { raw, store } = await stored(data)
    expect((await store.head(KEY))?.size).toBe(size)
    expect((await store.list({ prefix: '', limit: 1 })).objects[0]?.size).toBe(size)
    const get = vi.spyOn(raw, 'get')
    for (const from of [0, 7, MiB - 1, MiB, size - 1, size]) {
      for (const to of [from + 1, from + MiB, 9 * MiB]) {
        const found = must(await store.get(KEY, { range: { from, to } }), 'An object')
        expect(data.subarray(from, to).equals(found.bytes)).toBe(true)
      }
    }
    expect(get).toHaveBeenCalledTimes(18)
  },
)

test('An object of the first format stays readable', async () => {
  const golden = Buffer.from(
    'U1RSQVRFTzE8PQtAl483NiJ+mjmR8PwSbIeaJmnwx9F3C1GL8WsfrpT/eeWf2ybnp66xjyDwcYMwGocOLMnFYODd' +
      'i1A4DNP3ietLgpV0uY1X/B+/aWOsIyG/rmyP2fsG1McamwAAAAAAAAADAAAAANDZFBykbinNtNWGyWXwB6C4MY4=',
    'base64',
  )
  expect(await decryptObject(keyring, 'meta/a', golden)).toEqual(Uint8Array.of(1, 2, 3))
})

test('A flipped bit anywhere is damage, never a missing key', async () => {
  const bytes = await encryptObject(keyring, KEY, DATA.subarray(0, 9))
  for (let bit = 0; bit < bytes.length * 8; bit++) {
    const flipped = bytes.map((byte, i) => (i === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte))
    expect(await decryptObject(keyring, KEY, flipped)).toBeNull()
  }
})

test('Reordered, truncated, renamed and spliced objects do not decrypt', async () => {
  const one = await encryptObject(keyring, KEY, DATA)
  const other = await encryptObject(keyring, KEY, DATA)
  const chunks = (bytes: Uint8Array, ...order: number[]): Uint8Array[] =>
    order.map((i) => bytes.subarray(i * CHUNK_BYTES, (i + 1) * CHUNK_BYTES))
  const decrypts = async (parts: Uint8Array[], name = KEY): Promise<boolean> =>
    (await decryptObject(keyring, name, Buffer.concat(parts))) !== null
  expect(await decrypts(chunks(one, 0, 1, 2, 3))).toBe(true)
  expect(await decrypts(chunks(one, 0, 2, 1, 3))).toBe(false)
  expect(await decrypts(chunks(one, 0, 1, 2))).toBe(false)
  expect(await decrypts([...chunks(one, 0), ...chunks(other, 1, 2, 3)])).toBe(false)
  expect(await decrypts([one], 'seg/b.enc')).toBe(false)
  expect(await decrypts([])).toBe(false)
})

test('Damage costs one block and yields none of its bytes', async () => {
  const { raw, store } = await stored()
  await raw.put(KEY, (await bytesOf(raw)).fill(0, CHUNK_BYTES + 500, CHUNK_BYTES + 520))
  expect((await store.get(KEY))?.isAuthentic).toBe(false)
  expect((await bytesOf(store)).equals(Buffer.from(DATA).fill(0, MiB, 2 * MiB))).toBe(true)
})

test('Each put has its own data key, and only its master key opens it', async () => {
  const { raw, store } = await stored()
  const first = await store.dataKey?.(KEY)
  await store.put(KEY, sourceOf(DATA))
  expect(await store.dataKey?.(KEY)).not.toEqual(first)
  expect((await bytesOf(encryptedStore(raw, keyringOf(2, 1)))).equals(DATA)).toBe(true)
  await expect(encryptedStore(raw, keyringOf(2)).get(KEY)).rejects.toThrow(keyring.activeId)
  await expect(encryptedStore(raw, null).get(KEY)).rejects.toThrow(MissingKeyError)
  await expect(encryptedStore(raw, null).put(KEY, DATA)).rejects.toThrow(MissingKeyError)
})

test('A repeated part is identical, or fails if its plaintext has changed', async () => {
  const data = Buffer.from(DATA)
  const plain = sourceOf(data)
  const reads = vi.spyOn(plain, 'read')
  const source = new EncryptedSource(
    plain,
    await ChunkWriter.create(keyring, KEY, data.length),
    UNPOOLED_MEMORY,
  )
  const part = (i: number): Promise<Uint8Array> =>
    source.read(i * MiB, Math.min((i + 1) * MiB, source.size))
  const whole = Buffer.concat(await Promise.all([0, 1, 2, 3].map(part)))
  expect(reads).toHaveBeenCalledTimes(4)
  expect(DATA.equals(must(await decryptObject(keyring, KEY, whole), 'Plaintext'))).toBe(true)
  expect(whole.subarray(2 * MiB, 3 * MiB).equals(await part(2))).toBe(true)
  data.fill(0, MiB, MiB + 16)
  await expect(part(1)).rejects.toThrow('reads differently each time')
})

test('A shared cache holds ciphertext, and a foreign block is a miss', async () => {
  const cached = new Map<string, Uint8Array>()
  const blocks = encryptedBlocks(
    {
      get: (key) => Promise.resolve(cached.get(key) ?? null),
      put: (key, bytes) => void cached.set(key, bytes),
    },
    keyring,
  )
  const block = Buffer.alloc(MiB, 'planted')
  const done = vi.fn()
  blocks.put('a', block, done)
  const [name, bytes] = await vi.waitFor(() => must([...cached][0], 'A block'), 20_000)
  expect(done).toHaveBeenCalledOnce()
  expect([bytes.length, Buffer.from(bytes).includes('planted')]).toEqual([
    SHARED_BLOCK_BYTES_MAX,
    false,
  ])
  expect(block.equals(must(await blocks.get('a'), 'A hit'))).toBe(true)
  cached.set(name, await encryptObject(keyringOf(2), name, block))
  expect(await blocks.get('a')).toBeNull()
})
