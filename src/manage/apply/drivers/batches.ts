// Sends many changes in few requests. Each change has its own outcome, and only those with a
// transient error are sent again.
import { ErrorCode, errorName } from '../../../base/error-codes.ts'
import { isRetriable, StratalogError } from '../../../client/error.ts'
import type { Call } from '../../client/admin/registry.ts'
import { check, isRetriableCode, retrying } from '../../client/retry.ts'
import { GROUP } from '../kinds.ts'
import type { Change, Run } from '../model.ts'
import { isAnnotated } from '../resource.ts'

const ACCEPT_LOSS = `${GROUP}/accept-loss`
const BATCH_ITEMS_MAX = 500
/** Half of what the controller creates in one request. */
const BATCH_PARTITIONS_MAX = 5000

/** The broker's verdict on one change. */
export interface Outcome {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

/** Splits a list into the parts that fit one request. */
export function* batches<T>(all: readonly T[], partitionsOf?: (one: T) => number): Generator<T[]> {
  let batch: T[] = []
  let partitions = 0
  for (const one of all) {
    const added = partitionsOf?.(one) ?? 0
    const isFull = batch.length === BATCH_ITEMS_MAX || partitions + added > BATCH_PARTITIONS_MAX
    if (isFull && batch.length > 0) {
      yield batch
      batch = []
      partitions = 0
    }
    batch.push(one)
    partitions += added
  }
  if (batch.length > 0) yield batch
}

/** Orders the results of a response like the changes of its request. */
export function inOrder<Result>(
  changes: readonly Change[],
  results: readonly Result[],
  nameOf: (result: Result) => string | null,
): (Result | undefined)[] {
  const byName = new Map(results.map((result) => [nameOf(result), result]))
  return changes.map(({ name }) => byName.get(name))
}

/** A topic without a count gets the brokers' default, which is rarely above this. */
const partitionsOf = ({ type, item }: Change): number =>
  type === 'topic' ? Number(item?.fields['partitions'] ?? 25) : 0

/**
 * Sends changes, and reports each refusal at `field` or at the field that its message names. In a
 * retry, `doneCode` means that an earlier attempt has succeeded.
 */
export async function send(
  run: Run,
  changes: readonly Change[],
  request: (batch: readonly Change[]) => Promise<readonly (Outcome | undefined)[]>,
  { doneCode, field }: { readonly doneCode?: number; readonly field?: string } = {},
): Promise<void> {
  for (let pending of batches(changes, partitionsOf)) {
    run.client.stopped.throwIfAborted()
    const { resends } = run.client
    let attempts = 0
    await retrying(run.client.stopped, async () => {
      run.demandLead?.()
      attempts += 1
      const outcomes = await request(pending)
      const isRetry = attempts > 1 || run.client.resends > resends
      const again = new Map<Change, number>()
      for (const [at, change] of pending.entries()) {
        const { errorCode = ErrorCode.UNKNOWN_SERVER_ERROR, errorMessage } = outcomes[at] ?? {}
        if (errorCode === ErrorCode.NONE || (isRetry && errorCode === doneCode)) continue
        if (run.isPreview && errorName(errorCode).endsWith('_AUTHORIZATION_FAILED')) continue
        const message = errorMessage || errorName(errorCode)
        const named = fieldNamedIn(message, change)
        const isFactor = errorCode === ErrorCode.INVALID_REPLICATION_FACTOR
        if (isRetriableCode(errorCode)) again.set(change, errorCode)
        else run.fail(change, message, field ?? (isFactor ? 'replicas' : named))
      }
      pending = [...again.keys()]
      for (const [{ type, name }, code] of again) check(code, `Cannot change ${type} ${name}`)
    })
  }
}

/** Kafka's responses name an invalid setting only in their message. */
const fieldNamedIn = (message: string, { edits }: Change): string | undefined =>
  edits.findLast(({ field }) => message.includes(field))?.field

/** Refuses the edit of a field that can delete data, unless the run or the resource allows it. */
export function refuseLoss(run: Run, change: Change, field: string, what: string): void {
  if (run.acceptsLoss || isAnnotated(change.resource?.metadata ?? {}, ACCEPT_LOSS)) return
  const remedy = `allow it with --accept-loss or the annotation ${ACCEPT_LOSS}: 'true'`
  run.fail(change, `${what} can delete data; ${remedy}`, field)
}

/** Whether the HTTP port has rejected a request for good. */
export const isRefusal = (error: unknown): error is StratalogError =>
  error instanceof StratalogError && error.status !== 401 && !isRetriable(error)

/** Sends changes to the HTTP port in order, and reports each refusal. */
export const sendEach = (
  run: Run,
  changes: readonly Change[],
  request: (call: Call, change: Change) => Promise<void>,
): Promise<void> =>
  run.http(async (call) => {
    for (const change of changes) {
      run.demandLead?.()
      await request(call, change).catch((error: unknown) => {
        if (!isRefusal(error)) throw error
        if (!run.isPreview || error.status !== 403) run.fail(change, error.message)
      })
    }
  })
