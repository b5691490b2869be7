// Tests that stores recycle every source buffer, whether or not the put succeeds. Sources may use
// memory that the garbage collector does not track.
import { afterAll, describe, expect, it, vi } from 'vitest'
import { openObjectStore } from '../../adapters/object-store/open.ts'
import { StoreThread } from '../../adapters/object-store/threaded/store-thread.ts'
import type { ObjectSource, ObjectStore } from '../../src/ports/object-store.ts'
import { kindOf } from '../contract/disk.ts'
import { openOverFetch } from '../stores/over-fetch.ts'
import { startStoreServer, type StoreServerName } from '../stores/server.ts'
import { newFolder, removeFolder } from '../support/folders.ts'

const ends: (() => Promise<unknown>)[] = []
afterAll(async () => {
  for (const end of ends) await end()
})

type Open = (url: string, environment: Readonly<Record<string, string>>) => Promise<ObjectStore>

const onServer = async (name: StoreServerName, open: Open): Promise<ObjectStore> => {
  const server = await startStoreServer(name)
  const store = await open(server.url, server.environment)
  ends.push(async () => {
    await store.close()
    await server.stop()
  })
  return store
}

/** Whether to use shared memory, which fetch does not accept. */
const isShared = (name: string): boolean => !name.includes('fetch')

const STORES: readonly (readonly [string, () => Promise<ObjectStore>])[] = [
  ['S3', () => onServer('fake-s3', openObjectStore)],
  ['S3 by fetch', () => onServer('fake-s3', openOverFetch)],
  ['S3 on a thread', () => onServer('fake-s3', (...all) => new StoreThread().open(...all))],
  ['Azure', () => onServer('azurite', openObjectStore)],
  [
    'a directory',
    async () => {
      const directory = newFolder('recycled')
      ends.push(async () => removeFolder(directory))
      return openObjectStore(`file://${directory}`, {})
    },
  ],
]

const MiB = 1 << 20

/** A source that tracks its outstanding buffers. */
class TrackingSource implements ObjectSource {
  readonly size: number
  readonly #shared: boolean
  readonly out = new Set<Uint8Array>()
  readCount = 0
  /** Called before each read. */
  onRead: () => Promise<void> | undefined = () => undefined

  constructor(size: number, shared: boolean) {
    this.size = size
    this.#shared = shared
  }

  async read(from: number, to: number): Promise<Uint8Array> {
    await this.onRead()
    const buffer = this.#shared ? new SharedArrayBuffer(to - from) : new ArrayBuffer(to - from)
    const bytes = new Uint8Array(buffer).fill(from / MiB + 1)
    this.out.add(bytes)
    this.readCount++
    return bytes
  }

  recycle(bytes: Uint8Array): void {
    if (!this.out.delete(bytes)) throw new Error('It was not lent, or is back already')
  }
}

describe.each(STORES)('%s', (name, open) => {
  it.each([100_000, 20 * MiB + 7])('gives back all of a body of %i bytes', async (size) => {
    const store = await open()
    const key = `a/${String(size)}`
    const allBack = (source: TrackingSource): Promise<unknown> =>
      vi.waitFor(() => expect([source.readCount > 0, source.out.size]).toEqual([true, 0]), 5_000)

    const first = new TrackingSource(size, isShared(name))
    expect(await store.put(key, first)).toMatchObject({ outcome: 'ok' })
    await allBack(first)

    const refused = new TrackingSource(size, isShared(name))
    const onlyNew = { condition: { kind: 'absent' } } as const
    expect(await store.put(key, refused, onlyNew)).toEqual({ outcome: 'exists' })
    expect(refused.out.size).toBe(0)

    const abandoned = new TrackingSource(size, isShared(name))
    const abort = new AbortController()
    abandoned.onRead = async () => {
      abort.abort()
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
    expect(await kindOf(store.put(`${key}-2`, abandoned, { signal: abort.signal }))).toBe('closed')
    await allBack(abandoned)

    const failing = new TrackingSource(size, isShared(name))
    let reads = 0
    failing.onRead = async () => {
      if (++reads === (size > MiB ? 2 : 1)) throw new Error('the disk has lost these bytes')
    }
    await expect(store.put(`${key}-3`, failing)).rejects.toThrow('has lost these')
    await vi.waitFor(() => expect(failing.out.size).toBe(0), 5_000)
  })
})
