// The APIs of the transaction coordinator share the gate, the rights and the error codes of
// older versions.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { Access } from '../../../../security/acl/guard.ts'
import type { TransactionCoordinator } from '../coordinator.ts'
import { NOT_ENABLED, type Transactions } from '../transactions.ts'

/** Returns the coordinator for a client that may write with the id, or else an error code. */
export async function coordinatorFor(
  transactions: Transactions,
  access: Access,
  transactionalId: string | null,
): Promise<TransactionCoordinator | number> {
  const denial =
    transactionalId === null
      ? null
      : access.denial(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, transactionalId)
  if (denial !== null) return denial.errorCode
  return transactions.level === 0 ? NOT_ENABLED.code : (await transactions.service()).coordinator
}

/** Replaces PRODUCER_FENCED for a client that does not know it (KIP-588). */
export const fencedAs = (code: number, isKnown: boolean): number =>
  code === ErrorCode.PRODUCER_FENCED && !isKnown ? ErrorCode.INVALID_PRODUCER_EPOCH : code
