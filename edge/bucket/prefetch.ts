// Speculative prefetching for the first request to a cold gateway. A cold read takes four dependent
// round trips: the snapshot listing, the snapshot, the manifest head and the segment. This wrapper
// fetches the partition's read hint alongside the listing, and then the head and the blocks that it
// names alongside the snapshot. That leaves two round trips in a bucket of any size.
//
// Prefetched data is verified like any other. A wrong guess falls back to a normal request.
import { FormatError, OperatingError } from '../../src/base/errors.ts'
import type { Crypto } from '../../src/ports/crypto.ts'
import type { GetOptions, ObjectBytes, ObjectStore } from '../../src/ports/object-store.ts'
import type { ReadAhead } from '../../src/ports/upstream.ts'
import { META_PREFIX, headKey, partitionPrefix } from '../../src/tier/keys.ts'
import { BLOCK_BYTES } from '../../src/tier/manifest/block-table.ts'
import { decodeHint, hintKey, type HintedPart } from '../../src/tier/read-hint.ts'

/** Maximum number of prefetched blocks. */
const BLOCKS_MAX = 8

/** The bytes `[from, to)` of an object. */
interface ByteRange {
  readonly from: number
  readonly to: number
}

/** A speculative request. */
interface Guess extends ByteRange {
  readonly found: Promise<ObjectBytes | null>
}

const WHOLE: ByteRange = { from: 0, to: Infinity }

/** Wraps `store` for one request that is about to read `next`, and starts to prefetch. */
export function prefetchingStore(store: ObjectStore, crypto: Crypto, next: ReadAhead): ObjectStore {
  const guesses = new Map<string, Guess>()
  const guess = (key: string, range: ByteRange): void => {
    const found = store.get(key, range === WHOLE ? {} : { range }).catch(() => null)
    guesses.set(key, { ...range, found })
  }
  const guessAll = async (): Promise<void> => {
    const { topic, partition, from } = next
    try {
      const found = await store.get(hintKey(crypto, topic, partition))
      const hint = found && decodeHint(crypto, found.bytes)
      if (hint?.elsewhere !== null) return
      const identity = { topicId: hint.topicId, partition }
      guess(headKey(identity), WHOLE)
      const part = hint.parts.find(({ end }) => end > from)
      if (part !== undefined) guess(partitionPrefix(identity) + part.key, rangeOf(part, next))
    } catch (error) {
      if (!(error instanceof OperatingError || error instanceof FormatError)) throw error
    }
  }
  const guessing = guessAll()
  // Avoid an unhandled rejection if the request ends before it reads.
  guessing.catch(() => undefined)
  return {
    traits: store.traits,
    list: (options) => store.list(options),
    get: async (key, options = {}) => {
      if (!key.startsWith(META_PREFIX)) await guessing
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
  const wanted = range ?? WHOLE
  if (wanted.from < from || wanted.to > to) return null
  const part = await found
  if (part === null || range === undefined) return part
  return { ...part, bytes: part.bytes.subarray(wanted.from - from, wanted.to - from) }
}

/** Returns a whole page, or the blocks of a segment that the read will need. */
function rangeOf({ blockOffsets, dataLength }: HintedPart, next: ReadAhead): ByteRange {
  const floor = blockOffsets.findLast((at) => at <= next.from) ?? blockOffsets[0]
  if (floor === undefined) return WHOLE
  const first = blockOffsets.indexOf(floor)
  // The first block's last batch ends in the next block in which a batch starts.
  const whole = blockOffsets.lastIndexOf(floor) + 2
  const wanted = first + 1 + Math.ceil(next.bytesMax / BLOCK_BYTES)
  const end = Math.min(Math.max(whole, wanted), first + BLOCKS_MAX)
  return { from: first * BLOCK_BYTES, to: Math.min(end * BLOCK_BYTES, dataLength) }
}
