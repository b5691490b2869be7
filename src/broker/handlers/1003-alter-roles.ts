// AlterRoles adds users to roles and removes them. A role needs no creation: it exists while it has
// a member or an ACL. This is Stratalog's own API and is not advertised.
import { Operation } from '../../security/acl/acl.ts'
import type { AlterRolesRequest } from '../../wire/roles.ts'
import { alterRolesRequest, alterRolesResponse } from '../../wire/roles.ts'
import { onAcls, resultsOf } from './shared/acl-admin.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The AlterRoles API. */
export const alterRolesApi: Api = defineApi({
  key: 1003,
  minVersion: 0,
  maxVersion: 0,
  request: alterRolesRequest,
  response: alterRolesResponse,
  access: onAcls(Operation.ALTER, ({ changes }: AlterRolesRequest, denial) => ({
    results: changes.map(() => denial),
  })),
  handler:
    ({ controller }) =>
    async ({ changes }) => ({ results: await resultsOf(changes, controller.alterRoles(changes)) }),
})
