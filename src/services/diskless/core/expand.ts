// Turns stored batches into those that clients get: each placeholder becomes its real header and
// its records from a pack. Markers and other plain batches pass as they are.
import { OperatingError, isDamage } from '../../../base/errors.ts'
import { forEachConcurrent } from '../../../flow/for-each.ts'
import * as header from '../../../record/header.ts'
import * as placeholder from '../../../record/placeholder.ts'
import type { PackSource, Reading, Span } from './pack.ts'

/** Concurrent reads of one call. */
const READS_MAX = 32

/** Placeholders whose sections follow each other in one pack. */
interface Run extends Span {
  to: number
  readonly pointers: placeholder.Pointer[]
  /** The place of each section in the result. */
  readonly targets: Uint8Array[]
  readonly firstOffset: number
  lastOffset: number
}

/** Whether a store has responded that it lacks the bytes, so that a retry will not help. */
export const isLoss = (error: unknown): error is OperatingError =>
  error instanceof OperatingError && (error.kind === 'absent' || isDamage(error))

/** Yields the position of each batch. Throws `corrupt` at a damaged length or placeholder. */
export function* positionsIn(stored: Uint8Array): Generator<number> {
  for (let at = 0; at < stored.length; at += header.batchLength(stored, at)) {
    const length = header.batchLength(stored, at)
    const isWhole = length >= header.HEADER_BYTES && at + length <= stored.length
    if (!isWhole || (placeholder.isPlaceholder(stored, at) && !placeholder.isIntact(stored, at)))
      throw new OperatingError('corrupt', 'Cannot read a stored batch: it is damaged')
    yield at
  }
}

/** Returns a copy of whole batches without placeholders. The error of a loss names its offsets. */
export async function expand(
  packs: PackSource,
  stored: Uint8Array,
  reading: Reading,
): Promise<Uint8Array> {
  const positions = [...positionsIn(stored)]
  const size = positions.reduce((sum, at) => sum + placeholder.realLength(stored, at), 0)
  const real = new Uint8Array(size)
  const runs: Run[] = []
  let filled = 0
  for (const at of positions) {
    const batch = real.subarray(filled, (filled += placeholder.realLength(stored, at)))
    if (placeholder.isPlaceholder(stored, at)) {
      batch.set(placeholder.realHeader(stored, at))
      addToRuns(runs, placeholder.pointerOf(stored, at), batch)
    } else batch.set(stored.subarray(at, at + batch.length))
  }
  await forEachConcurrent(runs, READS_MAX, async (run) => {
    const bytes = await packs.read(run, reading).catch((error: unknown) => {
      if (!isLoss(error)) throw error
      const text = `Cannot read offsets ${run.firstOffset} to ${run.lastOffset}: ${error.message}`
      throw new OperatingError(error.kind, text, error)
    })
    let at = 0
    for (const target of run.targets) target.set(bytes.subarray(at, (at += target.length)))
  })
  return real
}

function addToRuns(runs: Run[], pointer: placeholder.Pointer, batch: Uint8Array): void {
  const { era, nonce, isEncrypted, position: from } = pointer
  let run = runs.at(-1)
  if (run?.nonce !== nonce || run.to !== from) {
    const offsets = { firstOffset: header.baseOffset(batch, 0), lastOffset: -1 }
    run = { era, nonce, isEncrypted, from, to: from, pointers: [], targets: [], ...offsets }
    runs.push(run)
  }
  run.to += pointer.length
  run.lastOffset = header.lastOffset(batch, 0)
  run.pointers.push(pointer)
  run.targets.push(batch.subarray(header.HEADER_BYTES))
}
