// Encodes and decodes receipts. A receipt names the holder of a lock, and the record. The holder is
// random and serves one response, so a receipt cannot be guessed and never outlives its lease. The
// checksum only tells a mistyped or misdirected receipt from a late one.
import { murmur2 } from '../../../../record/partitioner.ts'
import type { QueueCall } from '../../ports/queues.ts'

/** The content of a receipt. */
export interface Lease {
  readonly holder: string
  readonly partition: number
  readonly offset: number
}

/** The start of a holder whose lease is on the queue's topic of dead jobs. A UUID has no `r`. */
export const RETRY_HOLDER = 'r'

const RADIX = 36
const FORM = /^([\w-]{1,64})\.([\da-z]{1,6})\.([\da-z]{1,11})\.[\da-z]+$/
const encoder = new TextEncoder()

/** Returns a receipt. It needs no escaping in JSON or a URL. */
export function receiptOf({ topic, group }: QueueCall, lease: Lease): string {
  const { holder, partition, offset } = lease
  const text = `${holder}.${partition.toString(RADIX)}.${offset.toString(RADIX)}`
  return `${text}.${(murmur2(encoder.encode(`${text} ${topic} ${group}`)) >>> 0).toString(RADIX)}`
}

/** Returns null unless `receipt` is one of this queue's. */
export function leaseOf(queue: QueueCall, receipt: string): Lease | null {
  const [, holder, partition = '', offset = ''] = FORM.exec(receipt) ?? []
  if (holder === undefined) return null
  const lease = { holder, partition: parseInt(partition, RADIX), offset: parseInt(offset, RADIX) }
  return Number.isSafeInteger(lease.offset) && receiptOf(queue, lease) === receipt ? lease : null
}
