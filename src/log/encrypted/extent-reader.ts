// Reads plaintext from a file of extents. The file needs no index: positions never decrease and
// grow almost linearly with addresses, so an interpolation search finds a page in a probe or two.
//
// An extent supersedes all earlier plaintext from its position on. A range that no authentic extent
// covers is damaged. The caller decides whether that is a torn tail or corruption.
import { alignDown, alignUp } from '../../base/units.ts'
import type { DamageHandler, DiskFile } from '../../ports/disk.ts'
import { BUFFER_BYTES, type Buffers } from './buffers.ts'
import type { Extent, Place } from './extent-format.ts'
import { PAGE_BYTES, decryptExtent, endOf, findExtents } from './extent-format.ts'
import type { FileKey } from './file-keys.ts'

/** After this many probes the search bisects, which bounds it on an uneven file. */
const INTERPOLATIONS_MAX = 3

/** The extents of a file, and the handle to read them with. */
export interface ExtentSource {
  readonly file: DiskFile
  readonly key: FileKey
  readonly buffers: Buffers
  /** The place of the first extent. */
  readonly start: Place
  /** The place after the last authentic extent. */
  readonly end: Place
}

/** Whether an extent passes authentication. */
export const isAuthentic = (
  source: Pick<ExtentSource, 'key' | 'buffers'>,
  extent: Extent,
): boolean => decryptExtent(source.key, extent, source.buffers.scratch(extent.length))

/** Passes the extents at the addresses [from, to) to `use`, which borrows them. */
function withExtents<T>(
  { file, key, buffers }: Omit<ExtentSource, 'end'>,
  { from, to }: { readonly from: number; readonly to: number },
  use: (extents: readonly Extent[]) => T,
): Promise<T> {
  return buffers.with(to - from, async (buffer) =>
    use(findExtents(key, buffer.subarray(0, await file.read(from, buffer)), from)),
  )
}

/** Finds the end of the last authentic extent in a file of `storedBytes`. */
export async function findEnd(
  source: Omit<ExtentSource, 'end'>,
  storedBytes: number,
): Promise<Place> {
  const { start } = source
  for (let to = storedBytes, step = PAGE_BYTES; to > start.address; step = BUFFER_BYTES) {
    const from = Math.max(start.address, alignUp(to, PAGE_BYTES) - step)
    const last = await withExtents(source, { from, to }, (extents) =>
      extents.findLast((extent) => isAuthentic(source, extent)),
    )
    if (last !== undefined) return endOf(last)
    to = from
  }
  return start
}

/** Returns the place of an extent that starts at or shortly before `position`. */
async function seek(source: ExtentSource, position: number): Promise<Place> {
  let { start: low, end: high } = source
  for (let probes = 0; position - low.position > PAGE_BYTES; probes++) {
    const first = alignDown(low.address, PAGE_BYTES) + PAGE_BYTES
    if (first >= high.address) break
    const share =
      probes < INTERPOLATIONS_MAX
        ? (position - low.position) / Math.max(1, high.position - low.position)
        : 0.5
    const guess = Math.floor(low.address + share * (high.address - low.address))
    const from = alignDown(Math.max(first, Math.min(guess, high.address - 1)), PAGE_BYTES)
    const to = Math.min(from + PAGE_BYTES, source.end.address)
    const found = await withExtents(source, { from, to }, (extents) => extents[0])
    if (found !== undefined && found.position <= position) low = found
    else high = { position: found?.position ?? high.position, address: from }
  }
  return low
}

/** Visits, in order, the extents that start before `to`, beginning at or before `from`. */
export async function visitExtents(
  source: ExtentSource,
  range: { readonly from: number; readonly to: number },
  visit: (extent: Extent) => void,
): Promise<void> {
  let { address: from, position } = await seek(source, range.from)
  while (from < source.end.address) {
    // The extra page holds the next extent, which may supersede the end of the range.
    const wanted = Math.min(Math.max(0, range.to - position) + 2 * PAGE_BYTES, BUFFER_BYTES)
    const to = Math.min(alignDown(from + wanted, PAGE_BYTES), source.end.address)
    const isDone = await withExtents(source, { from, to }, (extents) => {
      for (const extent of extents) {
        if (extent.position >= range.to) return true
        position = extent.position
        visit(extent)
      }
      return false
    })
    if (isDone) return
    from = to
  }
}

/** Fills `into` with the plaintext from position `at`. Zeroes and reports the damaged ranges. */
export async function readPlaintext(
  source: ExtentSource,
  at: number,
  into: Uint8Array,
  onDamage: DamageHandler,
): Promise<void> {
  const to = at + into.length
  let filledTo = at
  const skipTo = (position: number): void => {
    if (position > filledTo) {
      into.fill(0, filledTo - at, position - at)
      onDamage({ from: filledTo, to: position })
    }
    filledTo = position
  }
  await visitExtents(source, { from: at, to }, (extent) => {
    const { position, length } = extent
    const from = Math.max(at, position)
    const end = Math.min(to, position + length)
    skipTo(from)
    if (end <= from) return
    const isWhole = end - from === length
    const plain = isWhole ? into.subarray(from - at) : source.buffers.scratch(length)
    if (!decryptExtent(source.key, extent, plain)) return
    if (!isWhole) into.set(plain.subarray(from - position, end - position), from - at)
    filledTo = end
  })
  skipTo(to)
}
