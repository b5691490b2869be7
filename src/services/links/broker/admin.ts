// The handlers of the admin routes of links. The service checks the rights and audits.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import type { Area, Scope } from '../../../broker/http-admin/call.ts'
import { Operation, ResourceType } from '../../../security/acl/acl.ts'
import { lastCopies } from '../core/problems.ts'
import { checkRequest, refused } from '../core/requests.ts'
import { listed } from '../core/status.ts'
import type { LinkRoutes } from '../ports/admin.ts'
import type { LinkRequest, LinkStatus } from '../ports/links.ts'

const run = ({ broker, access }: Scope, request: LinkRequest): Promise<LinkStatus[]> =>
  broker.links.with((service) => service.run(request, access)) as Promise<LinkStatus[]>

async function statusAfter(scope: Scope, request: LinkRequest): Promise<LinkStatus> {
  const [status] = await run(scope, request)
  if (status !== undefined) return status
  throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, 'The link has just been deleted.')
}

/** The command asks before it deletes a last copy. A route cannot ask, so it needs consent. */
async function alter(scope: Scope, { acceptLoss, ...request }: LinkRequest): Promise<LinkStatus> {
  const { name, options } = checkRequest(request) as LinkRequest
  if (acceptLoss !== true) {
    const doomed = lastCopies(await statusAfter(scope, { action: 'status', name }), options)
    if (doomed.length > 0)
      throw refused(`The link would delete the last copies of ${listed(doomed)}: set acceptLoss`)
  }
  return statusAfter(scope, request)
}

/** The routes of links. */
export const LINKS: Area<LinkRoutes> = {
  routes: {
    'GET /v1/admin/links': async (call) => ({
      links: await run(call, { action: 'list', name: '' }),
      mayChange: call.access.allows(Operation.CLUSTER_ACTION, ResourceType.CLUSTER),
    }),
    'GET /v1/admin/links/{link}': (call) =>
      statusAfter(call, { action: 'status', name: call.param('link') }),
    'POST /v1/admin/links/{link}': (call) => {
      const request = { ...call.body, name: call.param('link') }
      return (request.action === 'alter' ? alter : statusAfter)(call, request)
    },
    'DELETE /v1/admin/links/{link}': async (call) => {
      await run(call, { action: 'delete', name: call.param('link') })
    },
  },
}
