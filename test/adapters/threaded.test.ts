// Runs the store contract through StoreThread and tests the thread's lifecycle.
import { describe, expect, it, onTestFinished } from 'vitest'
import { StoreThread } from '../../adapters/object-store/threaded/store-thread.ts'
import { withUrgentKeys } from '../../adapters/object-store/threaded/urgent.ts'
import { createCrypto } from '../../src/platform/crypto.ts'
import { kindOf } from '../contract/disk.ts'
import { objectStoreContract, patterned } from '../contract/object-store.ts'
import { serverFixture } from '../stores/fixture.ts'
import { startStoreServer } from '../stores/server.ts'

const thread = new StoreThread()
objectStoreContract('StoreThread.open() on a fake S3', () =>
  serverFixture('fake-s3', (url, environment) => thread.open(url, environment)),
)

const MiB = 1 << 20
const shared = (bytes: Uint8Array): Uint8Array => {
  const both = new Uint8Array(new SharedArrayBuffer(bytes.length))
  both.set(bytes)
  return both
}

it('withUrgentKeys() starts the second thread at the first such key, and stops it', async () => {
  const server = await startStoreServer('fake-s3')
  onTestFinished(() => server.stop())
  const [usual, urgent] = [new StoreThread(), new StoreThread({ isUrgent: true })]
  const open = (on: StoreThread) => on.open(server.url, server.environment)
  const store = withUrgentKeys(await open(usual), 'packs/', () => open(urgent))
  await store.put('other', patterned(10, 1))
  expect(urgent.isRunning).toBe(false)
  await store.put('packs/1', patterned(20, 1))
  expect(urgent.isRunning).toBe(true)
  expect((await store.get('packs/1'))?.bytes).toEqual(patterned(20, 1))
  await store.close()
  expect(await kindOf(store.get('packs/1'))).toBe('closed')
  expect([usual.isRunning, urgent.isRunning]).toEqual([false, false])
})

describe('StoreThread', () => {
  it('passes shared memory without copying and releases borrowed buffers', async () => {
    const server = await startStoreServer('fake-s3')
    const own = new StoreThread()
    const store = await own.open(server.url, server.environment)
    const body = patterned(20 * MiB + 7, 3)
    const buffers: Uint8Array[] = []
    const back: Uint8Array[] = []
    await store.put('a', {
      size: body.length,
      read: (from, to) => {
        buffers.push(shared(body.subarray(from, to)))
        return Promise.resolve(buffers.at(-1) ?? body)
      },
      recycle: (bytes) => void back.push(bytes),
    })
    expect(new Set(back)).toEqual(new Set(buffers))
    const out = new Set<Uint8Array>()
    const memory = {
      take: (bytes: number) => {
        const piece = shared(new Uint8Array(bytes))
        out.add(piece)
        return piece
      },
      give: (bytes: Uint8Array) => {
        for (const piece of out) if (piece.buffer === bytes.buffer) out.delete(piece)
      },
    }
    const range = { from: MiB, to: 3 * MiB }
    const got = await store.get('a', { range, memory })
    expect(got?.bytes.buffer).toBeInstanceOf(SharedArrayBuffer)
    expect(Buffer.compare(got?.bytes ?? body, body.subarray(range.from, range.to))).toBe(0)
    expect(out.size).toBe(1)
    memory.give(got?.bytes ?? body)
    expect(await store.get('none', { range, memory })).toBeNull()
    const abort = new AbortController()
    const ended = kindOf(store.get('a', { range, memory, signal: abort.signal }))
    abort.abort()
    expect(await ended).toBe('closed')
    await store.close()
    expect(out.size).toBe(0)
    await server.stop()
  })

  it('hashes as the main thread does, runs while a store is open, and starts again', async () => {
    const own = new StoreThread()
    expect(own.isRunning).toBe(false)
    const bytes = shared(patterned(100_000, 1))
    const hashing = own.hashing(createCrypto())
    expect(await hashing.digest(bytes)).toEqual(hashing.sha256(bytes))
    for (let life = 0; life < 2; life++) {
      const store = await own.open('memory:', {})
      const other = await own.open('memory:', {})
      await store.close()
      expect(own.isRunning).toBe(true)
      expect(await hashing.digest(bytes)).toEqual(hashing.sha256(bytes))
      expect(await hashing.digest(patterned(9, 9))).toEqual(hashing.sha256(patterned(9, 9)))
      await other.close()
      expect(own.isRunning).toBe(false)
      expect(await kindOf(other.put('a', bytes))).toBe('closed')
    }
  })

  it('propagates the error for an invalid URL', async () => {
    const own = new StoreThread()
    await expect(own.open('s3:///x', {})).rejects.toThrow(/bucket/)
    await expect(own.open('s4://x', {})).rejects.toMatchObject({ name: 'UsageError' })
    expect(own.isRunning).toBe(false)
  })
})
