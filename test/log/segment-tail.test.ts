// Tests writing and loading sidecar checkpoints, including torn and corrupt blocks.
import { readFileSync, writeFileSync } from 'node:fs'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { FormatError } from '../../src/base/errors.ts'
import { offset } from '../../src/base/units.ts'
import { Writer } from '../../src/base/writer.ts'
import { scanBytes } from '../../src/log/segment/batch-scan.ts'
import { encodeProducers } from '../../src/log/state/producer-snapshot.ts'
import { sealTrailer } from '../../src/log/segment/sealed-segment.ts'
import { SegmentTail, type TailOptions } from '../../src/log/segment/segment-tail.ts'
import type { TailState } from '../../src/log/segment/tail-block.ts'
import { crypto, flipped, joined, MemoryFile } from './batches.ts'
import { LIMITS, emptyParts, grow } from './segments.ts'

const INTERVAL = 1_500
const OPTIONS: TailOptions = {
  crypto,
  baseOffset: offset(0),
  producerLimits: LIMITS,
  indexInterval: INTERVAL,
}

/** Converts a segment's state to a comparable value. */
function snapshotOf(parts: TailState): unknown {
  const producers = new Writer()
  encodeProducers(parts.producers, producers)
  const { builder } = parts
  builder.settle()
  return {
    state: [builder.endOffset, builder.dataLength, builder.batchCount, builder.recordCount],
    bounds: [builder.minTimestamp, builder.maxTimestamp, builder.maxEpoch],
    index: Uint8Array.from(builder.index.entryBytes()),
    aborted: [...parts.aborted.spans],
    lineage: parts.lineage.entries(),
    producers: producers.copy(),
  }
}

interface Written {
  readonly file: MemoryFile
  readonly data: Uint8Array
  readonly parts: TailState
  /** The file size and the segment state after each block. */
  readonly blocks: readonly { readonly size: number; readonly snapshot: unknown }[]
}

/** Builds a segment. Each entry of `steps` appends that many transactions and a checkpoint. */
function written(steps: readonly number[], closed: boolean): Written {
  const parts = emptyParts(0, INTERVAL)
  const file = new MemoryFile()
  const tail = SegmentTail.create(OPTIONS)
  const batches: Uint8Array[] = []
  const blocks: { size: number; snapshot: unknown }[] = []
  let next = 0
  steps.forEach((count, i) => {
    const grown = grow(parts, next, count, 300)
    batches.push(...grown.batches)
    next = grown.end
    tail.append(file, parts, closed && i === steps.length - 1 ? 'closed' : 'open')
    blocks.push({ size: file.bytes.length, snapshot: snapshotOf(parts) })
  })
  return { file, data: joined(batches), parts, blocks }
}

describe('SegmentTail.load()', () => {
  it('restores the state of each checkpoint, from which appends continue', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.nat(12), { minLength: 1, maxLength: 6 }),
        fc.boolean(),
        async (steps, closed) => {
          const { file, data, blocks } = written(steps, closed)
          const { tail, checkpoint } = await SegmentTail.load(file, data.length, OPTIONS)
          if (checkpoint === null) throw new Error('no checkpoint')
          expect(checkpoint.closed).toBe(closed)
          expect(snapshotOf(checkpoint)).toEqual(blocks.at(-1)?.snapshot)
          grow(checkpoint, checkpoint.builder.endOffset, 7, 300)
          tail.append(file, checkpoint, 'open')
          const again = await SegmentTail.load(file, 1e9, OPTIONS)
          expect(again.checkpoint?.closed).toBe(false)
          if (again.checkpoint !== null)
            expect(snapshotOf(again.checkpoint)).toEqual(snapshotOf(checkpoint))
        },
      ),
      { numRuns: 40 },
    )
  })

  it('falls back to the last complete block and truncates the rest', async () => {
    const { file, data, blocks } = written([3, 4, 0, 5], true)
    for (let cut = 0; cut < file.bytes.length; cut++) {
      const torn = new MemoryFile(file.bytes.subarray(0, cut))
      const { tail, checkpoint } = await SegmentTail.load(torn, data.length, OPTIONS)
      const whole = blocks.filter((block) => block.size <= cut)
      if (checkpoint === null) expect(whole.length).toBe(0)
      else expect(snapshotOf(checkpoint)).toEqual(whole.at(-1)?.snapshot)
      expect(torn.bytes.length).toBe(whole.at(-1)?.size ?? 0)
      expect(checkpoint?.closed ?? false).toBe(false)
      expect(tail.dataLength).toBe(checkpoint?.builder.dataLength ?? 0)
    }
  })

  it('detects every single flipped bit', async () => {
    const { file, data, blocks } = written([2, 3], true)
    for (let bit = 0; bit < file.bytes.length * 8; bit++) {
      const damaged = new MemoryFile(flipped(file.bytes, bit))
      const { checkpoint } = await SegmentTail.load(damaged, data.length, OPTIONS)
      const first = bit >>> 3 < (blocks[0]?.size ?? 0)
      if (first) expect(checkpoint).toBe(null)
      else expect(checkpoint?.builder.dataLength).toBeLessThan(data.length)
    }
  })

  it('ignores checkpoints beyond the data or from another segment', async () => {
    const { file, data, blocks } = written([3, 4], true)
    const copy = new MemoryFile(file.bytes)
    const short = await SegmentTail.load(copy, data.length - 1, OPTIONS)
    expect(short.checkpoint === null ? null : snapshotOf(short.checkpoint)).toEqual(
      blocks[0]?.snapshot,
    )
    const other = { ...OPTIONS, baseOffset: offset(3) }
    const alien = await SegmentTail.load(new MemoryFile(file.bytes), data.length, other)
    expect(alien.checkpoint).toBe(null)
  })

  it('ignores a misplaced block', async () => {
    const { file, data, blocks } = written([3, 3], false)
    const moved = new MemoryFile(file.bytes.subarray(blocks[0]?.size))
    expect((await SegmentTail.load(moved, data.length, OPTIONS)).checkpoint).toBe(null)
  })

  it('throws only FormatError for invalid content with a valid CRC', async () => {
    const { file, data } = written([4], false)
    await fc.assert(
      fc.property(fc.nat(file.bytes.length - 1), fc.nat(255), async (at, value) => {
        const lying = Uint8Array.from(file.bytes)
        lying[at] = value
        const view = new DataView(lying.buffer)
        const crc = crypto.crc32c(lying.subarray(16), crypto.crc32c(lying.subarray(0, 12), 0))
        view.setUint32(12, crc)
        try {
          await SegmentTail.load(new MemoryFile(lying), data.length, OPTIONS)
        } catch (error) {
          expect(error).toBeInstanceOf(FormatError)
        }
      }),
      { numRuns: 1_000 },
    )
  })

  it('matches the golden bytes', () => {
    const { file } = written([2, 1], true)
    const path = new URL('../golden/log/segment.tail', import.meta.url)
    if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(path, file.bytes)
    expect(Uint8Array.from(readFileSync(path))).toEqual(file.bytes)
  })
})

describe('SegmentTail', () => {
  it('load() goes back to a checkpoint from which a scan rebuilds the trailer', async () => {
    const { file, data, parts } = written([5, 5, 5], false)
    const cut = data.length - 10
    const { tail } = await SegmentTail.load(file, cut, OPTIONS)
    expect(tail.dataLength).toBeLessThan(cut)
    const { checkpoint } = await SegmentTail.load(file, cut, OPTIONS)
    if (checkpoint === null) throw new Error('no checkpoint')
    const { builder } = checkpoint
    const start = {
      from: builder.dataLength,
      nextOffset: builder.endOffset,
      epoch: builder.maxEpoch,
    }
    scanBytes(crypto, data, { ...start, to: data.length }, (bytes, at, length) => {
      builder.append(bytes, at, length)
    })
    expect(sealTrailer(crypto, { ...parts, builder })).toEqual(sealTrailer(crypto, parts))
  })
})
