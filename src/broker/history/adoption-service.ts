// Serves `tier adopt` in every broker, and loads its code on first use.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { Outcome } from '../../cluster/decision.ts'
import { lazy } from '../../flow/lazy.ts'
import type { Shared } from '../assembly/declaration.ts'
import { COMPARE_WITH_BUCKET } from './adoption-method.ts'

const code = lazy(() => import('./adoption.ts'))

/** Returns the function that runs an adoption. That throws a KafkaError if a store fails. */
export function serveAdoption(
  broker: Shared,
): (isDryRun: boolean, controller: ControllerApi) => Promise<Outcome[]> {
  broker.member.peers.handle(COMPARE_WITH_BUCKET, async ({ ahead }) => ({
    partitions: await (await code()).compareAll(broker, ahead),
  }))
  return async (isDryRun, controller) =>
    (await code()).adopt(broker, isDryRun, controller).catch((error: unknown) => {
      if (!(error instanceof OperatingError)) throw error
      throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, error.message)
    })
}
