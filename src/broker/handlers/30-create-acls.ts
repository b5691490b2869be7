// CreateAcls adds ACLs and responds once this broker enforces them.
// v2 flexible · v3 user resources (KIP-373).
import { createdAclsResponse } from '../../wire/access.ts'
import { createAclsRequest } from '../../wire/messages/30-create-acls.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The CreateAcls API. */
export const createAclsApi: Api = defineAdminApi({
  key: 30,
  minVersion: 1,
  maxVersion: 3,
  request: createAclsRequest,
  response: createdAclsResponse,
  async handle(admin, { creations }) {
    const acls = creations.map(({ resourcePatternType, permissionType, ...rest }) => ({
      ...rest,
      patternType: resourcePatternType,
      permission: permissionType,
    }))
    const { results, unconfirmed } = await admin.acls.create(acls)
    return { results: results.map(coded), unconfirmed }
  },
  failure: ({ creations }, error) => ({ results: creations.map(() => error) }),
})
