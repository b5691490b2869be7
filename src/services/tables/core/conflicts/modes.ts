// The rules that a table's conflict mode adds to a change. The leader applies them, and a gateway
// applies the same ones before it acknowledges a write for the intake.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import type { Change, TableSpec } from '../../ports/tables.ts'
import { decodeContext } from './context.ts'

/** A table with its topic id. */
export interface Mode extends Pick<TableSpec, 'conflicts'> {
  readonly id: string
}

/** Whether a change is a put or a delete without a condition. */
export const isUnconditional = ({ kind, ifRevision }: Change): boolean =>
  (kind === 'put' || kind === 'delete') && ifRevision === undefined

/** Whether the condition proves that the writer has seen all siblings. */
export const namesRevision = ({ ifRevision = -1 }: Change): boolean => ifRevision >= 0

/** Throws INVALID_RECORD if the table's mode rules a change out. */
export function checkMode({ id, conflicts }: Mode, change: Change): void {
  const { kind, key, context } = change
  let fault: string | null = null
  if (conflicts !== 'siblings') {
    if (context !== undefined) fault = 'Only a table with siblings takes a context: omit it'
  } else if (kind === 'increment') fault = 'A table with siblings has no increments'
  else if (context !== undefined) decodeContext(id, key, context)
  else if (kind === 'delete' && !namesRevision(change)) {
    fault = 'A delete removes only the siblings that it has seen: get the key and send its context'
  }
  if (fault !== null) throw new KafkaError(ErrorCode.INVALID_RECORD, fault)
}
