// AlterAccess revokes or admits a user or a key. This API is Stratalog's own and not advertised.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { ACCESS_ACTIONS } from '../../ports/admin/security.ts'
import { alterAccessRequest, alterAccessResponse } from '../../wire/access.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The AlterAccess API. */
export const alterAccessApi: Api = defineAdminApi({
  key: 1006,
  minVersion: 0,
  maxVersion: 0,
  request: alterAccessRequest,
  response: alterAccessResponse,
  async handle(admin, { action: given, subject }) {
    const action = ACCESS_ACTIONS.find((known) => known === given)
    if (action === undefined) throw new KafkaError(ErrorCode.INVALID_REQUEST, 'Unknown action.')
    return admin.users.alterAccess({ action, subject })
  },
  failure: (_, error) => error,
})
