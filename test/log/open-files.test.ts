// Tests the open file limit: it is never exceeded, eviction is LRU, and no caller starves.
import { setImmediate } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { Prng } from '../../src/base/prng.ts'
import { OpenFiles } from '../../src/log/cache/open-files.ts'
import { Directories } from '../../src/log/store/directories.ts'
import { SegmentFile } from '../../src/log/segment/segment-file.ts'
import { createMemoryDisk } from '../../src/platform/memory-disk.ts'
import type { Disk, DiskFile } from '../../src/ports/disk.ts'

/** A disk that counts open files and records the operations on each. */
function counting(direct = false): {
  disk: Disk
  open: () => number
  most: () => number
  calls: string[]
} {
  const inner = createMemoryDisk(64 << 20)
  const calls: string[] = []
  let open = 0
  let most = 0
  const watched = (file: DiskFile): DiskFile => ({
    path: file.path,
    direct,
    writeNow: (at, parts) => file.writeNow(at, parts),
    writeBehind: (at, bytes) => file.writeBehind(at, bytes),
    writeThrough: (at, bytes) => file.writeThrough(at, bytes),
    read: (at, into) => file.read(at, into),
    truncate: (size) => file.truncate(size),
    size: () => file.size(),
    sync: async () => {
      calls.push(`sync ${file.path}`)
      if (!file.path.includes('bad')) return
      await setImmediate()
      throw new Error('the device failed')
    },
    close: async () => {
      calls.push(`close ${file.path}`)
      open--
      await file.close()
    },
  })
  const disk: Disk = {
    open: async (path, options) => {
      const file = await inner.open(path, options)
      most = Math.max(most, ++open)
      return watched(file)
    },
    rename: (from, to) => inner.rename(from, to),
    remove: (path) => inner.remove(path),
    makeDirectory: (path) => inner.makeDirectory(path),
    list: (path) => inner.list(path),
    syncDirectory: (path) => inner.syncDirectory(path),
    freeBytes: () => inner.freeBytes(),
    lock: (path) => inner.lock(path),
  }
  return { disk, open: () => open, most: () => most, calls }
}

/** Segment files that share `filesMax` slots. */
function bed(filesMax: number, direct = false) {
  const counted = counting(direct)
  const { disk } = counted
  const openFiles = new OpenFiles(filesMax)
  const rest = { clock: { wallMs: () => 0 }, onLostBytes: () => undefined }
  const host = { disk, directories: new Directories(disk), openFiles, ...rest }
  const failures: unknown[] = []
  const file = (name: string): SegmentFile =>
    new SegmentFile(host, { directory: 'd', path: `d/${name}` }, false, (error) =>
      failures.push(error),
    )
  return { ...counted, openFiles, file, failures }
}

const block = (value: number): Uint8Array => new Uint8Array(4096).fill(value)

describe('OpenFiles', () => {
  test('serves many files from few slots under concurrent use', async () => {
    const { file, most, open, openFiles } = bed(4)
    const files = Array.from({ length: 50 }, (_, i) => file(String(i)))
    const prng = new Prng(7)
    await Promise.all(files.map((one, i) => one.write(0, block(i))))
    const work = Array.from({ length: 2000 }, async () => {
      const i = prng.below(files.length)
      const one = files[i] as SegmentFile
      const kind = prng.below(10)
      if (kind === 0) return one.closeIdle()
      if (kind === 1) return one.sync()
      const into = new Uint8Array(4096)
      expect(await one.read(0, into)).toBe(4096)
      expect(into[0]).toBe(i)
    })
    await Promise.all(work)
    expect(most()).toBeLessThanOrEqual(4)
    await Promise.all(files.map((one) => one.close()))
    expect([open(), openFiles.count]).toEqual([0, 0])
  })

  test('closes the least recently used file', async () => {
    const { file, calls } = bed(2, true)
    const [a, b, c] = [file('a'), file('b'), file('c')]
    await a.write(0, block(1))
    await b.write(0, block(2))
    await a.read(0, new Uint8Array(4096))
    await c.write(0, block(3))
    expect(calls).toEqual(['close d/b'])
  })

  test('relieve() closes half of the idle files and none in use', async () => {
    const { file, open, openFiles } = bed(Infinity)
    const files = Array.from({ length: 6 }, (_, i) => file(String(i)))
    for (const one of files) await one.write(0, block(1))
    const letGo = await (files[0] as SegmentFile).hold()
    openFiles.relieve()
    await setImmediate()
    expect([open(), openFiles.count]).toEqual([3, 3])
    letGo()
    await Promise.all(files.map((one) => one.close()))
    expect(openFiles.count).toBe(0)
  })

  test('releases the slot if opening fails', async () => {
    const { openFiles } = bed(1)
    const fail = (): Promise<DiskFile> => Promise.reject(new Error('no such file'))
    for (let i = 0; i < 3; i++) await expect(openFiles.open(fail)).rejects.toThrow('no such file')
    expect(openFiles.count).toBe(0)
  })

  test('withFile() releases the slot if closing fails', async () => {
    const { disk, openFiles } = bed(1)
    const open = async (): Promise<DiskFile> => {
      const file = await disk.open('a', { mode: 'create' })
      return { ...file, close: () => Promise.reject(new Error('the device failed')) }
    }
    const lending = openFiles.withFile(open, () => Promise.resolve())
    await expect(lending).rejects.toThrow('the device failed')
    expect(openFiles.count).toBe(0)
  })
})

describe('SegmentFile', () => {
  test('syncs buffered writes before its handle is evicted', async () => {
    const { file, calls } = bed(1)
    const [a, b] = [file('a'), file('b')]
    await a.write(0, block(1))
    await b.write(0, block(1))
    expect(calls).toEqual(['sync d/a', 'close d/a'])
    await b.sync()
    await a.read(0, new Uint8Array(4096))
    expect(calls.slice(2)).toEqual(['sync d/b', 'close d/b'])
  })

  test('reports a failed background sync', async () => {
    const { file, failures } = bed(1)
    const [bad, other] = [file('bad'), file('other')]
    await bad.write(0, block(1))
    await other.write(0, block(1))
    expect(failures.map(String)).toEqual(['Error: the device failed'])
    await expect(bad.sync()).rejects.toThrow('the device failed')
    await expect(bad.write(0, block(1))).rejects.toThrow('the device failed')
    expect(await bad.read(0, new Uint8Array(4096))).toBe(4096)
  })
})

describe('Early syncs', () => {
  const MEBIBYTE = new Uint8Array(1 << 20)
  const fill = async (file: SegmentFile, mebibytes: number): Promise<void> => {
    for (let at = 0; at < mebibytes; at++) await file.write(at << 20, MEBIBYTE)
  }

  test.each([
    { kind: 'direct', syncsEachWrite: false, syncs: 2 },
    { kind: 'direct', syncsEachWrite: true, syncs: 0 },
    { kind: 'buffered', syncsEachWrite: false, syncs: 0 },
  ])('20 MiB of $kind writes cause $syncs, if each is synced: $syncsEachWrite', async (it) => {
    const { file, calls } = bed(2, it.kind === 'direct')
    await fill(Object.assign(file('a'), { syncsEachWrite: it.syncsEachWrite }), 20)
    expect(calls).toHaveLength(it.syncs)
  })

  test('a failure is reported, and also fails the sync that was asked for meanwhile', async () => {
    const { file, calls, failures } = bed(2, true)
    const bad = file('bad')
    await fill(bad, 8)
    await expect(bad.sync()).rejects.toThrow('the device failed')
    await bad.close()
    expect(calls).toEqual(['sync d/bad', 'close d/bad'])
    expect(failures).toEqual([new Error('the device failed')])
  })
})
