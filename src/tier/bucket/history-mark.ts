// A copy of a disk has the cluster id and the life of its original, so `cluster.json` cannot tell
// the two apart. The object `history` can. It holds a mark, which the cluster keeps replacing: the
// random token of a process, and a sequence that rises along the chain. The cluster records each
// mark in its metadata before it writes it, so a copy lacks all later ones.
//
//   A cluster writes to a bucket only while its metadata has the bucket's mark.
//
//   Inside the envelope of object-envelope.ts: life · chain · token, each as length and text
//   · sequence uvarlong · flags u8: 1 challenged, 2 final
//
// Each bucket has a chain of its own, because buckets fail and are replaced independently.
import { assert } from '../../base/assert.ts'
import { FormatError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { HISTORY_KEY } from '../keys.ts'
import { decodeEnvelope, encodeEnvelope, type EnvelopeFormat } from '../object-envelope.ts'

/** A mark of a chain. The metadata keeps the last of each process. */
export interface ChainEntry {
  readonly sequence: number
  readonly token: string
  /** Only in the metadata: the CRC-32C of the name and URL of the claimed store. */
  readonly store?: number
}

/** The content of the object. */
export interface Mark extends ChainEntry {
  readonly life: string
  readonly chain: string
  /** A new process asks whether the cluster still runs. That cluster answers with a new mark. */
  readonly isChallenged: boolean
  /** The cluster's only broker has written it while it stopped. */
  readonly isFinal: boolean
}

const FORMAT: EnvelopeFormat = { name: 'a history mark', magic: 0x53544849, version: 1 } // "STHI"
/** A copy of the bucket from before this many processes needs an adoption. */
const ENTRIES_MAX = 32

/** Encodes the object. */
export const encodeMark = (crypto: Pick<Crypto, 'crc32c'>, mark: Mark): Uint8Array =>
  encodeEnvelope(crypto, FORMAT, 128, (to) => {
    for (const text of [mark.life, mark.chain, mark.token]) {
      to.uvarint(text.length)
      to.raw(new TextEncoder().encode(text))
    }
    to.uvarlong(mark.sequence)
    to.uint8(Number(mark.isChallenged) + 2 * Number(mark.isFinal))
  })

/** Decodes the object. Throws like `decodeEnvelope`. */
export function decodeMark(crypto: Pick<Crypto, 'crc32c'>, bytes: Uint8Array): Mark {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const text = (): string => from.text(from.uvarint())
  const names = { life: text(), chain: text(), token: text() }
  const [sequence, flags] = [from.uvarlong(), from.uint8()]
  return { ...names, sequence, isChallenged: (flags & 1) !== 0, isFinal: (flags & 2) !== 0 }
}

/** Reads the mark of a store. Returns null if it is missing or damaged. */
export async function readMark(
  store: ObjectStore,
  crypto: Pick<Crypto, 'crc32c'>,
): Promise<Mark | null> {
  const found = await store.get(HISTORY_KEY)
  try {
    return found && decodeMark(crypto, found.bytes)
  } catch (error) {
    if (!(error instanceof FormatError)) throw error
    return null
  }
}

/** Whether the metadata has recorded a mark. Otherwise another history has written it. */
export const isRecorded = (
  known: readonly ChainEntry[],
  { token, sequence }: ChainEntry,
): boolean => known.some((entry) => entry.token === token && sequence <= entry.sequence)

/** Returns the entries to record before the process `token` replaces `current`. Its own is last. */
export function withSuccessor(
  known: readonly ChainEntry[],
  current: ChainEntry | null,
  token: string,
): ChainEntry[] {
  assert(!current || isRecorded(known, current), 'No cluster continues the chain of another')
  const sequence = Math.max(0, ...known.map((entry) => entry.sequence)) + 1
  const others = known.filter((entry) => entry.token !== token)
  const isCurrent = (entry: ChainEntry): number => Number(entry.token === current?.token)
  others.sort((a, b) => isCurrent(a) - isCurrent(b))
  return [...others, { sequence, token }].slice(-ENTRIES_MAX)
}
