// AlterRoles adds users to roles and removes them. This API is Stratalog's own and not advertised.
import { alterRolesRequest, alterRolesResponse } from '../../wire/roles.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The AlterRoles API. */
export const alterRolesApi: Api = defineAdminApi({
  key: 1003,
  minVersion: 0,
  maxVersion: 0,
  request: alterRolesRequest,
  response: alterRolesResponse,
  async handle(admin, { changes }) {
    const { results, unconfirmed } = await admin.acls.alterRoles(changes)
    return { results: results.map(coded), unconfirmed }
  },
  failure: ({ changes }, error) => ({ results: changes.map(() => error) }),
})
