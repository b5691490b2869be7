// A copy of a disk has the cluster id and the life of its original, so `cluster.json` cannot tell
// the two apart. The object `history` can. It holds a random mark, which the cluster keeps
// replacing. The cluster records each mark in its metadata before it writes it, so a copy lacks all
// later ones.
//
//   A cluster writes to a bucket only while its metadata has the bucket's mark.
//
//   Inside the envelope of object-envelope.ts: life · chain · token, each as length and text
//   · sequence uvarlong · challenged u8
//
// Each bucket has a chain of its own, because buckets fail and are replaced independently.
import { assert } from '../../base/assert.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { decodeEnvelope, encodeEnvelope, type EnvelopeFormat } from '../object-envelope.ts'

/** One mark of a chain. */
export interface Link {
  readonly sequence: number
  readonly token: string
}

/** The content of the object. */
export interface Mark extends Link {
  readonly life: string
  readonly chain: string
  /** A new process asks whether the cluster still runs. That cluster answers with a new mark. */
  readonly isChallenged: boolean
}

/**
 * - `own`: the metadata has the mark.
 * - `behind`: the mark is older than all that it keeps, as in an old copy of the bucket.
 * - `ahead`: another history has written it.
 */
export type Standing = 'own' | 'behind' | 'ahead'

const FORMAT: EnvelopeFormat = { name: 'a history mark', magic: 0x53544849, version: 1 } // "STHI"
/** The metadata keeps the marks of this many sequences. */
const SEQUENCES_KEPT = 4
/** Each process adds one mark to a sequence whose write keeps failing. */
const LINKS_MAX = 64

/** Encodes the object. */
export const encodeMark = (crypto: Pick<Crypto, 'crc32c'>, mark: Mark): Uint8Array =>
  encodeEnvelope(crypto, FORMAT, 128, (to) => {
    for (const text of [mark.life, mark.chain, mark.token]) {
      to.uvarint(text.length)
      to.raw(new TextEncoder().encode(text))
    }
    to.uvarlong(mark.sequence)
    to.uint8(Number(mark.isChallenged))
  })

/** Decodes the object. Throws like `decodeEnvelope`. */
export function decodeMark(crypto: Pick<Crypto, 'crc32c'>, bytes: Uint8Array): Mark {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const text = (): string => from.text(from.uvarint())
  const names = { life: text(), chain: text(), token: text() }
  return { ...names, sequence: from.uvarlong(), isChallenged: from.uint8() !== 0 }
}

/** Compares a bucket's mark with the marks of its chain that the metadata has. */
export function standingOf(known: readonly Link[], { sequence, token }: Link): Standing {
  if (known.some((link) => link.token === token)) return 'own'
  return known.length > 0 && known.every((link) => sequence < link.sequence) ? 'behind' : 'ahead'
}

/** Returns the marks to record before `token` replaces `current`. The new one is the last. */
export function withSuccessor(known: readonly Link[], current: Link | null, token: string): Link[] {
  const standing = current && standingOf(known, current)
  assert(standing !== 'ahead', 'No cluster continues the chain of another history')
  const own = known.filter((link) => standing === 'own' && link.token === current?.token)
  const before = own[0]?.sequence ?? Math.max(0, ...known.map(({ sequence }) => sequence))
  const others = known.filter(
    (link) => link !== own[0] && link.sequence > before + 1 - SEQUENCES_KEPT,
  )
  return [...others, ...own, { sequence: before + 1, token }].slice(-LINKS_MAX)
}
