// The admin routes' port on a broker. It loads the handlers with the first request, so a cluster
// that nobody administers over HTTP pays nothing for them.
import { lazy } from '../../flow/lazy.ts'
import type { AdminRoutes } from '../../ports/admin/routes.ts'
import { onDemand } from '../assembly/on-demand.ts'
import type { Service } from '../assembly/services.ts'
import type { HttpAdminDeps } from './call.ts'
import { RUN_ADMIN_TASK } from './methods.ts'

const code = lazy(() => import('./service.ts'))

/** Returns the admin routes of one broker. */
export function httpAdmin(deps: HttpAdminDeps): Service & AdminRoutes {
  const admin = onDemand(deps.supervisor, {
    name: 'the admin routes',
    code,
    open: ({ AdminService }) => new AdminService(deps),
  })
  const { run, serve } = admin.methods('run', 'serve')
  return { start: () => deps.member.peers.handle(RUN_ADMIN_TASK, run), serve }
}
