// The store for one request to a gateway that knows nothing yet. One answer after the other would
// tell where to ask next: the listing names the snapshot, that the topic, its head the segment. So
// with the listing of snapshots goes one of the whole bucket, and if that is small, the heads and
// blocks that the request may need are asked for beside the snapshot: two rounds in place of four.
// What was guessed is verified like everything from a store, and what was guessed wrongly is asked
// for as ever.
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

/** Keys of one listing. A bucket with more is not looked through. */
const KEYS_MAX = 1_000
/** Topics that may be meant; for more of them nothing is guessed. */
const TOPICS_MAX = 8
/** Where a segment's first batches lie: one may reach into the second block. */
const START_BYTES: number = 2 * BLOCK_BYTES
/** Blocks around the place where an offset is expected. */
const BLOCKS_MAX = 3
/** Bytes of blocks that may be guessed. */
const GUESSED_BYTES_MAX: number = 8 * MiB

/** Bytes `[from, to)` of an object that are on their way. */
interface Guess {
  readonly from: number
  readonly to: number
  readonly found: Promise<ObjectBytes | null>
}

/** `store` for a request that is about to read `next`. */
export function foreseeing(store: ObjectStore, next: ReadAhead): ObjectStore {
  const guesses = new Map<string, Guess>()
  const guess = (key: string, from: number, to: number): void => {
    const found = store.get(key, to === Infinity ? {} : { range: { from, to } })
    // Whoever needs it hears of a failure.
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
      const likely = segmentOf(objects, identity.topicId, next)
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
      // Taken once: whoever asks again wants to know what there is now.
      guesses.delete(key)
      const found = guessed === undefined ? null : await partOf(guessed, options)
      return found ?? store.get(key, options)
    },
    head: (key, call) => store.head(key, call),
    put: (key, body, options) => store.put(key, body, options),
    delete: (keys, call) => store.delete(keys, call),
    close: () => store.close(),
  }
}

/** What was asked for, if the guess has it; null when it has not, or has failed. */
async function partOf(
  { from, to, found }: Guess,
  { range }: GetOptions,
): Promise<ObjectBytes | null> {
  const wanted = range ?? { from: 0, to: Infinity }
  if (wanted.from < from || wanted.to > to) return null
  const part = await found.catch(() => null)
  if (part === null || range === undefined) return part
  return { ...part, bytes: part.bytes.subarray(wanted.from - from, wanted.to - from) }
}

/** The segment that probably has the offset, and the part of it where that probably lies. */
function segmentOf(
  objects: readonly ListedObject[],
  topicId: string,
  { partition, from }: ReadAhead,
): { readonly key: string; readonly from: number; readonly to: number } | null {
  // Listed in the order of their offsets.
  const segments = objects.flatMap(({ key, size }) => {
    const parsed = parseKey(key)
    const isOurs = parsed?.kind === 'segment' && parsed.identity.topicId === topicId
    return isOurs && parsed.identity.partition === partition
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
  // Where the last one ends is not known yet: its records are taken for as large as others.
  const [one, other] = after === undefined ? [before, found] : [found, after]
  const perOffset = one === undefined ? 0 : one.size / Math.max(other.base - one.base, 1)
  const block = Math.max(Math.round((offsets * perOffset) / BLOCK_BYTES) - 1, 0)
  const to = Math.min((block + BLOCKS_MAX) * BLOCK_BYTES, found.size)
  return { key: found.key, from: Math.min(block * BLOCK_BYTES, to), to }
}
