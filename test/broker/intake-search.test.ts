// The intake's search finds appended batches on both sides of an offset gap, and tells of the parts
// of a log that it cannot search.
import { expect, it, vi } from 'vitest'
import { ErrorCode } from '../../src/base/error-codes.ts'
import { KafkaError } from '../../src/base/errors.ts'
import {
  findAppended,
  retryFinder,
  type IntakeSearchDeps,
} from '../../src/broker/tier/intake-search.ts'
import { createClock } from '../../src/platform/clock.ts'
import { createCompression } from '../../src/platform/compression.ts'
import * as header from '../../src/record/header.ts'
import { GAP_OFFSETS_MIN } from '../../src/tier/bucket/offset-gap.ts'
import { build } from '../record/support.ts'

const GAP_END = 2 * GAP_OFFSETS_MIN

const batchAt = (baseOffset: number, producerId: number): Uint8Array =>
  build([{ timestampMs: 1, key: null, value: null }], {
    baseOffset,
    producerId,
    producerEpoch: 0,
    baseSequence: 0,
  })

const gap = (baseOffset: number, end: number): Uint8Array =>
  build([], { baseOffset, lastOffsetDelta: end - baseOffset - 1 })

/** Returns the offset of the batch of producer 7, and the warnings. */
const search = (...stored: Uint8Array[]) => searchFrom({ start: 0, from: 0 }, ...stored)

/** `from` is the first record that is as new as the sought batch. */
function logOf(
  { start, from }: { start: number; from: number },
  stored: readonly Uint8Array[],
): { deps: IntakeSearchDeps; warnings: unknown[] } {
  const bounds = { start, end: header.nextOffset(stored.at(-1) as Uint8Array, 0) }
  const warnings: unknown[] = []
  const deps: IntakeSearchDeps = {
    clock: createClock(),
    compression: createCompression(),
    telemetry: { log: (_level, _message, fields) => void warnings.push(fields?.['reason']) },
    merger: { isMerged: () => false },
    isRestamped: () => false,
    isCompacted: () => true,
    log: {
      bounds: () => Promise.resolve(bounds),
      offsetAt: () => Promise.resolve(from),
      read(_, { from }) {
        const batch = stored.find((one) => header.nextOffset(one, 0) > from) as Uint8Array
        const nextOffset = header.nextOffset(batch, 0)
        return Promise.resolve({ ...bounds, parts: [batch], nextOffset, release: () => undefined })
      },
    },
  }
  return { deps, warnings }
}

async function searchFrom(
  range: { start: number; from: number },
  ...stored: Uint8Array[]
): Promise<[number | undefined, unknown[]]> {
  const { deps, warnings } = logOf(range, stored)
  const sought = { partition: 0, bytes: batchAt(0, 7) }
  return [(await findAppended(deps, 'id', [sought], 1)).get(sought)?.baseOffset, warnings]
}

it('findAppended() searches a log that ends in a gap', async () => {
  expect(await search(batchAt(0, 7), gap(1, GAP_END))).toEqual([0, []])
  expect(await search(batchAt(0, 8), gap(1, GAP_END))).toEqual([undefined, []])
})

it('findAppended() searches before and after several gaps', async () => {
  const rest = [gap(1, GAP_END), gap(GAP_END, 2 * GAP_END)]
  expect(await search(batchAt(0, 7), ...rest, batchAt(2 * GAP_END, 8))).toEqual([0, []])
  expect(await search(batchAt(0, 8), ...rest, batchAt(2 * GAP_END, 7))).toEqual([2 * GAP_END, []])
})

it('findAppended() crosses a gap whose batch the read omits', async () => {
  expect(await search(batchAt(0, 7), batchAt(GAP_END, 8))).toEqual([0, []])
  expect(await search(batchAt(0, 8), batchAt(GAP_END, 9))).toEqual([undefined, []])
})

it('findAppended() searches the end of a long log with a gap', async () => {
  const old = [batchAt(0, 8), batchAt(20_000_000, 9)]
  expect(await search(...old, batchAt(GAP_END, 7))).toEqual([GAP_END, []])
})

it('findAppended() warns of a log that is too long', async () => {
  const warning = expect.stringContaining('newest') as unknown
  expect(await search(batchAt(0, 7), batchAt(20_000_000, 8))).toEqual([undefined, [warning]])
})

it('findAppended() warns if compaction may have removed a forgotten batch', async () => {
  const warning = expect.stringContaining('Compaction') as unknown
  expect(await search(batchAt(50_000, 8))).toEqual([undefined, [warning]])
  expect(await search(batchAt(50_000, 7))).toEqual([50_000, []])
  expect(await search(batchAt(50, 8))).toEqual([undefined, []])
})

it('findAppended() warns if the records just before its search are gone', async () => {
  const [from, last] = [50_000, batchAt(50_000, 8)]
  const warned = (cause: string) => [undefined, [expect.stringContaining(cause) as unknown]]
  expect(await searchFrom({ start: 0, from }, batchAt(0, 9), last)).toEqual(warned('Compaction'))
  expect(await searchFrom({ start: from, from }, last)).toEqual(warned('Retention'))
  expect(await searchFrom({ start: 0, from }, batchAt(from - 1, 9), last)).toEqual([undefined, []])
  const afterGap = [batchAt(0, 9), batchAt(GAP_END, 8)]
  expect(await searchFrom({ start: 0, from: GAP_END }, ...afterGap)).toEqual([undefined, []])
})

it('findAppended() warns of a batch that compaction has emptied', async () => {
  const emptied = build([], {
    lastOffsetDelta: 0,
    producerId: 7,
    producerEpoch: 0,
    baseSequence: 0,
  })
  const [offset, warnings] = await search(emptied)
  expect([offset, warnings.length]).toEqual([0, 1])
})

it('retryFinder() reads the log once for all waves, and a retry once more', async () => {
  const { deps } = logOf({ start: 0, from: 0 }, [batchAt(0, 7), batchAt(1, 8), batchAt(2, 9)])
  const read = vi.spyOn(deps.log, 'read')
  const find = retryFinder(deps, 'id')
  const offsetOf = async (producerId: number): Promise<number | undefined> => {
    const sought = { partition: 0, bytes: batchAt(0, producerId) }
    return (await find([sought], 1)).get(sought)?.baseOffset
  }
  expect([await offsetOf(5), await offsetOf(6), await offsetOf(8)]).toEqual([
    undefined,
    undefined,
    1,
  ])
  expect(read).toHaveBeenCalledTimes(4)
})

it('retryFinder() reads before the time of a request only if its timestamps are old', async () => {
  const { deps } = logOf({ start: 0, from: 2 }, [batchAt(0, 7), batchAt(1, 8)])
  const sought = [{ partition: 0, bytes: batchAt(0, 7) }]
  expect((await retryFinder(deps, 'id')(sought, 1)).size).toBe(0)
  expect((await retryFinder(deps, 'id')(sought, 3_600_000)).size).toBe(1)
})

it('retryFinder() warns if old timestamps can hide a retry', async () => {
  const { deps, warnings } = logOf({ start: 0, from: 20_001 }, [batchAt(0, 7), batchAt(20_000, 8)])
  expect((await retryFinder(deps, 'id')([{ partition: 0, bytes: batchAt(0, 7) }], 3e6)).size).toBe(
    0,
  )
  expect(warnings).toEqual([expect.stringContaining('old timestamps')])
})

it('retryFinder() warns once of a damaged log, and holds up no wave', async () => {
  const { deps, warnings } = logOf({ start: 0, from: 0 }, [batchAt(0, 7)])
  vi.spyOn(deps.log, 'read').mockRejectedValue(
    new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, 'damaged'),
  )
  const find = retryFinder(deps, 'id')
  for (const id of [7, 8])
    expect((await find([{ partition: 0, bytes: batchAt(0, id) }], 1)).size).toBe(0)
  expect(warnings).toEqual(['damaged'])
})

it('retryFinder() warns of a log that is too long', async () => {
  const { deps, warnings } = logOf({ start: 0, from: 0 }, [batchAt(0, 7), batchAt(20_000_000, 8)])
  await retryFinder(deps, 'id')([{ partition: 0, bytes: batchAt(0, 7) }], 1)
  expect(warnings).toEqual([expect.stringContaining('newest')])
})
