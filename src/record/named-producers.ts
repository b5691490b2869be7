// The producer id range for named producers. A gateway derives these ids from a client-chosen name.
// Brokers allocate their own ids upwards from 0 and never reach this range.
import * as header from './header.ts'

/** The smallest id of a named producer. */
export const NAMED_PRODUCER_ID_MIN: number = 2 ** 52

/** Whether `batch` comes from a named producer and is not its first (base sequence above 0). */
export const continuesNamedProducer = (batch: Uint8Array): boolean =>
  batch.length >= header.HEADER_BYTES &&
  header.baseSequence(batch, 0) > 0 &&
  header.producerId(batch, 0) >= NAMED_PRODUCER_ID_MIN

/**
 * A sender puts this in place of the leader epoch once brokers have acknowledged all its earlier
 * batches. A gap before such a batch is the cluster's own loss, as after a restore. It never fills.
 */
const FOLLOWS_LOG = -2

/** Whether no earlier batch of the producer of `batch` can still arrive. */
export const followsLog = (batch: Uint8Array): boolean =>
  header.leaderEpoch(batch, 0) === FOLLOWS_LOG

/** A gateway puts this there in a batch for the intake that a broker may have appended. */
const IN_DOUBT = -4

/** Whether the log may have a batch of the intake already. One that follows the log may too. */
export const isInDoubt = (batch: Uint8Array): boolean =>
  followsLog(batch) || header.leaderEpoch(batch, 0) === IN_DOUBT

/** Makes `isInDoubt` true. The checksum does not cover the mark, and older brokers ignore it. */
export function markInDoubt(batch: Uint8Array): void {
  if (!followsLog(batch)) header.putInt32(batch, header.Field.leaderEpoch, IN_DOUBT)
}

/** Derives a producer id from eight random or hashed bytes. */
export function producerIdFrom(bytes: Uint8Array): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset)
  return NAMED_PRODUCER_ID_MIN + (view.getUint32(0) >>> 12) * 2 ** 32 + view.getUint32(4)
}
