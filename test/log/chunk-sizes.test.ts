// Tests how the size of write cache chunks follows the traffic.
import { expect, test } from 'vitest'
import { KiB, MiB } from '../../src/base/units.ts'
import { LogFixture } from './fixture.ts'

const BATCH_BYTES = 16 * KiB

function open(writeMs = 0.1): Promise<LogFixture> {
  return LogFixture.fresh({
    settings: [{ ackAfter: 'memory', segmentBytes: 1024 * MiB, flushMs: 1e9, flushBytes: 1e9 }],
    options: { cacheBytes: 16 * MiB },
    disk: { latencies: { transferMs: [writeMs, writeMs], syncMs: [1, 1], entriesMs: [0, 0] } },
  })
}

/** Appends `bytes` at `mibPerSecond` and returns the size of the last chunk. */
async function lastChunkBytes(
  it: LogFixture,
  bytes: number,
  mibPerSecond: number,
): Promise<number> {
  for (let sent = 0; sent < bytes; sent += BATCH_BYTES) {
    it.append(0, { size: BATCH_BYTES })
    await it.scheduler.advance((1000 * BATCH_BYTES) / (mibPerSecond * MiB))
  }
  return it.at(0).active.bytes.chunks.at(-1)?.bytes.length ?? 0
}

test('Chunks grow with the traffic and shrink again', async () => {
  const it = await open()
  expect(await lastChunkBytes(it, 4 * MiB, 1)).toBe(64 * KiB)
  expect(await lastChunkBytes(it, 6 * MiB, 100)).toBe(MiB)
  expect(await lastChunkBytes(it, 3 * MiB, 1)).toBe(64 * KiB)
})

test('Light traffic gets large chunks if the disk lags behind small writes', async () => {
  expect(await lastChunkBytes(await open(1000), 4 * MiB, 1)).toBe(MiB)
})

test('Heavy traffic gets large chunks from a cache that is full of small ones', async () => {
  const it = await open()
  await lastChunkBytes(it, 18 * MiB, 1)
  expect(await lastChunkBytes(it, 8 * MiB, 100)).toBe(MiB)
  await it.verify(0)
})
