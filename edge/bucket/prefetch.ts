// Speculative prefetching for the first request to a cold gateway. A cold read takes four dependent
// round trips: the snapshot listing, the snapshot, the manifest head and the segment. This wrapper
// lists the whole bucket alongside the snapshots. If the bucket is small, it then fetches the
// likely heads and blocks alongside the snapshot, which leaves two round trips.
//
// Prefetched data is verified like any other. A wrong guess falls back to a normal request.
import { MiB } from '../../src/base/units.ts'
import type {
  GetOptions,
  ListedObject,
  ObjectBytes,
  ObjectStore,
} from '../../src/ports/object-store.ts'
import type { ReadAhead } from '../../src/ports/upstream.ts'
import { META_PREFIX, headKey, parseKey } from '../../src/tier/keys.ts'
import { BLOCK_BYTES } from '../../src/tier/manifest/block-table.ts'

/** Size of one listing page. Buckets with more keys get no prefetching. */
const KEYS_MAX = 1_000
/** Prefetching is skipped if more topics than this have the requested partition. */
const TOPICS_MAX = 8
/** Bytes prefetched at the start of a segment. A batch may extend into the second block. */
const START_BYTES: number = 2 * BLOCK_BYTES
/** Blocks prefetched around the estimated position of an offset. */
const BLOCKS_MAX = 3
/** Maximum total size of the prefetched blocks. */
const GUESSED_BYTES_MAX: number = 8 * MiB

/** A speculative request for the bytes `[from, to)` of an object. */
interface Guess {
  readonly from: number
  readonly to: number
  readonly found: Promise<ObjectBytes | null>
}

/** Wraps `store` for one request that is about to read `next`. */
export function prefetchingStore(store: ObjectStore, next: ReadAhead): ObjectStore {
  const guesses = new Map<string, Guess>()
  const guess = (key: string, from: number, to: number): void => {
    const found = store.get(key, to === Infinity ? {} : { range: { from, to } })
    // Avoid an unhandled rejection if the guess is never used.
    found.catch(() => undefined)
    guesses.set(key, { from, to, found })
  }
  const guessAll = (objects: readonly ListedObject[]): void => {
    const heads = objects.flatMap(({ key }) => {
      const parsed = parseKey(key)
      return parsed?.kind === 'head' && parsed.identity.partition === next.partition
        ? [parsed.identity]
        : []
    })
    if (heads.length > TOPICS_MAX) return
    let bytes = 0
    for (const identity of heads) {
      guess(headKey(identity), 0, Infinity)
      const likely = estimateRange(objects, identity.topicId, next)
      bytes += likely === null ? 0 : likely.to - likely.from
      if (likely !== null && bytes <= GUESSED_BYTES_MAX) guess(likely.key, likely.from, likely.to)
    }
  }
  return {
    traits: store.traits,
    list: async (options) => {
      if (options.prefix !== META_PREFIX || options.cursor !== undefined) return store.list(options)
      const all = store.list({ ...options, prefix: '', limit: KEYS_MAX }).catch(() => null)
      const snapshots = await store.list(options)
      const listed = await all
      if (listed?.next === null) guessAll(listed.objects)
      return snapshots
    },
    get: async (key, options = {}) => {
      const guessed = guesses.get(key)
      // Use a guess only once, because a repeated read needs fresh data.
      guesses.delete(key)
      const found = guessed === undefined ? null : await readGuess(guessed, options)
      return found ?? store.get(key, options)
    },
    head: (key, call) => store.head(key, call),
    put: (key, body, options) => store.put(key, body, options),
    delete: (keys, call) => store.delete(keys, call),
    close: () => store.close(),
  }
}

/** Returns the requested range from a guess, or null if the guess failed or does not cover it. */
async function readGuess(
  { from, to, found }: Guess,
  { range }: GetOptions,
): Promise<ObjectBytes | null> {
  const wanted = range ?? { from: 0, to: Infinity }
  if (wanted.from < from || wanted.to > to) return null
  const part = await found.catch(() => null)
  if (part === null || range === undefined) return part
  return { ...part, bytes: part.bytes.subarray(wanted.from - from, wanted.to - from) }
}

/** Estimates the segment and the byte range that hold the requested offset. */
function estimateRange(
  objects: readonly ListedObject[],
  topicId: string,
  { partition, from }: ReadAhead,
): { readonly key: string; readonly from: number; readonly to: number } | null {
  // Segment keys sort by base offset.
  const segments = objects.flatMap(({ key, size }) => {
    const parsed = parseKey(key)
    const isSameTopic = parsed?.kind === 'segment' && parsed.identity.topicId === topicId
    return isSameTopic && parsed.identity.partition === partition
      ? [{ key, size, base: parsed.name.base }]
      : []
  })
  const at = Math.max(
    segments.findLastIndex(({ base }) => base <= from),
    0,
  )
  const [before, found, after] = [segments[at - 1], segments[at], segments[at + 1]]
  if (found === undefined) return null
  const offsets = Math.max(from - found.base, 0)
  if (offsets === 0) return { key: found.key, from: 0, to: Math.min(START_BYTES, found.size) }
  // The last segment's end offset is unknown, so use the record size of the previous segment.
  const [sample, successor] = after === undefined ? [before, found] : [found, after]
  const bytesPerOffset =
    sample === undefined ? 0 : sample.size / Math.max(successor.base - sample.base, 1)
  const block = Math.max(Math.round((offsets * bytesPerOffset) / BLOCK_BYTES) - 1, 0)
  const to = Math.min((block + BLOCKS_MAX) * BLOCK_BYTES, found.size)
  return { key: found.key, from: Math.min(block * BLOCK_BYTES, to), to }
}
