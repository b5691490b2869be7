// A receipt records the outcome of an intake request. One object holds the receipts for all
// requests of an intake object. The format is JSON so that operators can read it in the bucket.
import { ErrorCode } from '../../base/error-codes.ts'
import { FormatError } from '../../base/errors.ts'

/** The offsets assigned in one partition. */
export interface CommittedRange {
  readonly partition: number
  /** Offsets `[baseOffset, endOffset)`. */
  readonly baseOffset: number
  readonly endOffset: number
}

/** The outcome of one request. */
export type Receipt =
  /** Not drained yet. */
  | { readonly state: 'pending' }
  | { readonly state: 'committed'; readonly partitions: readonly CommittedRange[] }
  /** Permanently rejected. `why` is the message and `code` is the Kafka error code. */
  | { readonly state: 'rejected'; readonly why: string; readonly code: number }

/** Encodes the receipts of one intake object, in request order. */
export const encodeReceipts = (requests: readonly Receipt[]): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ requests }))

const fieldsOf = (value: unknown): Record<string, unknown> =>
  typeof value === 'object' && value !== null ? { ...value } : {}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value)

function isRange(value: unknown): value is CommittedRange {
  const { partition, baseOffset, endOffset } = fieldsOf(value)
  return isCount(partition) && isCount(baseOffset) && isCount(endOffset)
}

/**
 * Returns the receipt of request `index`, or null if there is none. A corrupt intake object has an
 * unknown number of requests, so its single receipt applies to every index.
 */
export function receiptAt(receipts: readonly Receipt[], index: number): Receipt | null {
  const [first] = receipts
  const isDamaged = first?.state === 'rejected' && first.code === ErrorCode.CORRUPT_MESSAGE
  return receipts[isDamaged && receipts.length === 1 ? 0 : index] ?? null
}

/** Reads receipts. Throws FormatError when they are damaged. */
export function decodeReceipts(bytes: Uint8Array): Receipt[] {
  let value: unknown
  try {
    value = JSON.parse(new TextDecoder().decode(bytes))
  } catch {
    throw new FormatError('Receipts are not valid JSON')
  }
  const { requests } = fieldsOf(value)
  if (!Array.isArray(requests)) throw new FormatError('Receipts are malformed')
  return requests.map(toReceipt)
}

function toReceipt(value: unknown): Receipt {
  const { state, partitions, why, code } = fieldsOf(value)
  if (state === 'pending') return { state }
  if (state === 'committed' && Array.isArray(partitions) && partitions.every(isRange)) {
    return { state, partitions }
  }
  if (state === 'rejected' && typeof why === 'string' && isCount(code)) return { state, why, code }
  throw new FormatError('A receipt is malformed')
}
