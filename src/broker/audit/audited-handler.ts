// Records the changes of an admin request, and holds its response until the entries are durable.
import { ErrorCode, errorName } from '../../base/error-codes.ts'
import type { Audit } from '../../security/audit/audit-event.ts'
import { NO_AUDIT } from '../../security/audit/audit-event.ts'
import type { Handler } from '../handlers/shared/handler.ts'
import { ADMIN_CHANGES } from './admin-changes.ts'

/** A request that timed out may still take effect, so it counts as a change. */
const APPLIED: readonly number[] = [ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT]

/** Wraps the handler of an API that changes the cluster. Returns any other handler as it is. */
export function audited<Request, Response>(
  audit: Audit,
  { key, action }: { readonly key: number; readonly action: string },
  handle: Handler<Request, Response>,
): Handler<Request, Response> {
  const describe = ADMIN_CHANGES[key]
  if (describe === undefined || audit === NO_AUDIT) return handle
  return async (request, context) => {
    const response = await handle(request, context)
    if ((request as { readonly validateOnly?: boolean }).validateOnly === true) return response
    for (const { resource, errorCode, content } of describe(request, response)) {
      const text = typeof content === 'string' ? content : JSON.stringify(content)
      audit.record({
        identity: context.identity,
        action,
        resource,
        outcome: APPLIED.includes(errorCode) ? 'allowed' : 'refused',
        detail: errorCode === ErrorCode.NONE ? text : `${errorName(errorCode)} ${text}`,
        isChange: true,
      })
    }
    await audit.flush?.()
    return response
  }
}
