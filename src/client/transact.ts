// Sends a transaction and retries it under one idempotency key. A gateway reports the outcome of
// one attempt, so the client must remember whether an earlier attempt may have committed.
import { checkConditions } from './conditions.ts'
import { StratalogError } from './error.ts'
import type { IntakeOrder } from './intake-order.ts'
import type { Range } from './receipts.ts'
import { bodyOf, type NewRecord } from './records.ts'
import type { Transport } from './transport.ts'

/** A group's position in a partition. */
export interface GroupOffset {
  readonly topic: string
  readonly partition: number
  /** The next offset that the group will read. */
  readonly offset: number
  readonly metadata?: string
}

/** An offset to commit. */
export interface NewOffset extends GroupOffset {
  /** The transaction aborts unless this is the group's current offset. Null stands for none. */
  readonly expected?: number | null
}

/** Records and offsets that are committed together. */
export interface Transaction {
  /** The records by topic. */
  readonly records?: Readonly<Record<string, readonly NewRecord[]>>
  /** The group of `offsets`. */
  readonly group?: string
  readonly offsets?: readonly NewOffset[]
}

/** The result of a transaction. */
export interface Committed {
  /** Whether an earlier attempt with the same key had committed it. */
  readonly duplicate: boolean
  readonly partitions: readonly (Range & { readonly topic: string })[]
}

/** See `Log.transact`. */
export async function transact(
  transport: Transport,
  order: IntakeOrder | null,
  { records = {}, ...rest }: Transaction,
  key: string,
  signal?: AbortSignal,
): Promise<Committed> {
  rest.offsets?.forEach(checkConditions)
  const lists = Object.entries(records).map(([topic, list]) => [
    topic,
    JSON.parse(bodyOf(list)) as unknown,
  ])
  const body = JSON.stringify({ ...rest, records: Object.fromEntries(lists) as object })
  const headers = { 'content-type': 'application/json', 'idempotency-key': key }
  for (const topic of Object.keys(records)) await order?.drained(`${topic}/`, signal)
  const attempts: StratalogError[] = []
  const onRetry = (error: StratalogError): void => void attempts.push(error)
  try {
    return await transport.json('/v1/transactions', {
      method: 'POST',
      headers,
      body,
      signal,
      onRetry,
    })
  } catch (error) {
    if (!(error instanceof StratalogError)) throw error
    // A broker reports changed offsets only if the key has not committed.
    const isAborted = 'offsets' in error.problem || [...attempts, error].every(hasAborted)
    const problem = { ...error.problem, outcome: isAborted ? 'aborted' : 'unknown' }
    throw new StratalogError(error.status, problem, error)
  }
}

const hasAborted = ({ status, problem }: StratalogError): boolean =>
  problem['outcome'] === 'aborted' || (status >= 400 && status < 500 && status !== 408)
