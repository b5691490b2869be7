// The admin routes' port on a broker. It loads the handlers with the first request, so a cluster
// that nobody administers over HTTP pays nothing for them.
import type { AdminRoutes } from '../../ports/admin/routes.ts'
import type { Service } from '../assembly/services.ts'
import type { HttpAdminDeps } from './call.ts'
import { RUN_ADMIN_TASK } from './methods.ts'
import type * as loaded from './service.ts'

/** Like `OPTIONAL`. A simulation replaces it. */
export const HTTP_ADMIN = {
  load: (): Promise<typeof loaded> => import('./service.ts'),
}

/** Returns the admin routes of one broker. */
export function httpAdmin(deps: HttpAdminDeps): Service & AdminRoutes {
  let loading: Promise<loaded.AdminService> | null = null
  const service = (): Promise<loaded.AdminService> =>
    (loading ??= HTTP_ADMIN.load().then(({ AdminService }) => new AdminService(deps)))
  return {
    start: () =>
      deps.member.peers.handle(RUN_ADMIN_TASK, async (sent) => (await service()).run(sent)),
    serve: async (request) => (await service()).serve(request),
  }
}
