// The outcome of a produce request: offsets from a broker, or a receipt from the intake that yields
// them later.
import { StratalogError } from './error.ts'
import { backOff, type Transport } from './transport.ts'

/** The offsets `[baseOffset, endOffset)` of one partition. */
export interface Range {
  readonly partition: number
  readonly baseOffset: number
  readonly endOffset: number
}

/** The result of a produce. The records are stored on a broker or in the intake. */
export interface Produced {
  /** The assigned offsets. Empty if the records went to the intake. */
  readonly ranges: readonly Range[]
  /** The intake receipt, or null if a broker appended the records. */
  readonly receipt: string | null
  /** Waits until a broker has appended the records. Throws StratalogError if it rejects them. */
  committed(signal?: AbortSignal): Promise<readonly Range[]>
}

/** The outcome of records in the intake. */
export type Receipt =
  | { readonly state: 'pending' }
  | { readonly state: 'committed'; readonly partitions: readonly Range[] }
  | { readonly state: 'rejected'; readonly why: string; readonly kafkaError: string }

/** The body of a produce response. */
export type ProducedJson =
  Range | { readonly partitions: readonly Range[] } | { readonly receipt: string }

const REJECTED = 'urn:stratalog:problem:rejected'

/** Converts a produce response. */
export function producedOf(transport: Transport, json: ProducedJson): Produced {
  if ('receipt' in json) {
    const { receipt } = json
    return { ranges: [], receipt, committed: (signal) => committed(transport, receipt, signal) }
  }
  const ranges = 'partitions' in json ? json.partitions : [json]
  return { ranges, receipt: null, committed: () => Promise.resolve(ranges) }
}

/** Looks up a receipt. */
export const receiptOf = (
  transport: Transport,
  name: string,
  signal?: AbortSignal,
): Promise<Receipt> => transport.json(`/v1/receipts/${encodeURIComponent(name)}`, { signal })

async function committed(
  transport: Transport,
  name: string,
  signal?: AbortSignal,
): Promise<readonly Range[]> {
  for (let polls = 0; ; polls++) {
    const receipt = await receiptOf(transport, name, signal)
    if (receipt.state === 'committed') return receipt.partitions
    if (receipt.state === 'rejected') {
      const { why: detail, kafkaError } = receipt
      throw new StratalogError(200, { type: REJECTED, detail, kafkaError })
    }
    await backOff(polls, signal)
    signal?.throwIfAborted()
  }
}
