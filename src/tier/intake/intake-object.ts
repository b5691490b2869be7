// The format of an intake object. It holds the record batches of one or more requests, with their
// target partitions, under one checksum. Each batch carries a producer id, epoch and sequence, so
// repeated drains append it only once.
//
//   Inside the envelope of object-envelope.ts: creation time i64 ms · topic id 16
//   · requests { batches { partition · length · bytes }… }…     Counts and lengths are uvarints.
import { FormatError } from '../../base/errors.ts'
import type { Crypto } from '../../ports/crypto.ts'
import { encodeEnvelope, decodeEnvelope, type EnvelopeFormat } from '../object-envelope.ts'

/** A record batch and the partition that it is for. */
export interface IntakeBatch {
  readonly partition: number
  /** One batch of magic 2 with a producer id. */
  readonly bytes: Uint8Array
}

/** The batches of one request, in the order in which they are appended. */
export type IntakeRequest = readonly IntakeBatch[]

/** The content of an intake object. */
export interface Intake {
  /** UUID text. */
  readonly topicId: string
  /** Wall time in ms. */
  readonly madeMs: number
  readonly requests: readonly IntakeRequest[]
}

const FORMAT: EnvelopeFormat = { name: 'an intake', magic: 0x53544949, version: 1 } // "STII"
const HEAD_BYTES = 64
/** Maximum framing overhead per request and per batch. */
const FRAME_BYTES = 10

/** Encodes an intake object. */
export function encodeIntake(crypto: Pick<Crypto, 'crc32c'>, intake: Intake): Uint8Array {
  const { requests } = intake
  const size = requests.reduce((sum, request) => sum + bytesOf(request) + FRAME_BYTES, HEAD_BYTES)
  return encodeEnvelope(crypto, FORMAT, size, (to) => {
    to.int64(intake.madeMs)
    to.uuid(intake.topicId)
    to.uvarint(requests.length)
    for (const batches of requests) {
      to.uvarint(batches.length)
      for (const { partition, bytes } of batches) {
        to.uvarint(partition)
        to.uvarint(bytes.length)
        to.raw(bytes)
      }
    }
  })
}

/** The approximate encoded size of a request. */
export const bytesOf = (request: IntakeRequest): number =>
  request.reduce((sum, { bytes }) => sum + bytes.length + FRAME_BYTES, 0)

/**
 * Reads an intake; its batches are views of `bytes`. Throws FormatError when it is damaged,
 * `refused` when a newer version wrote it.
 */
export function decodeIntake(crypto: Pick<Crypto, 'crc32c'>, bytes: Uint8Array): Intake {
  const from = decodeEnvelope(crypto, FORMAT, bytes)
  const madeMs = from.int64()
  const topicId = from.uuid()
  const readList = <T>(bytesMin: number, readItem: () => T): T[] => {
    const count = from.uvarint()
    if (count * bytesMin > from.left) throw new FormatError('An intake has an impossible count')
    return Array.from({ length: count }, readItem)
  }
  const requests = readList(1, () =>
    readList(2, (): IntakeBatch => {
      const partition = from.uvarint()
      return { partition, bytes: from.raw(from.uvarint()) }
    }),
  )
  if (from.left > 0) throw new FormatError('An intake has bytes left over')
  return { topicId, madeMs, requests }
}
