// DeleteAcls deletes the ACLs that match its filters and returns them.
// v2 flexible · v3 user resources (KIP-373).
import { KafkaError } from '../../base/errors.ts'
import { Operation } from '../../security/acl/acl.ts'
import type { DeleteAclsRequest, DeleteAclsResponse } from '../../wire/messages/31-delete-acls.ts'
import { deleteAclsRequest, deleteAclsResponse } from '../../wire/messages/31-delete-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { filterOf, onAcls } from './shared/acl-admin.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'
import { orKafkaError } from './shared/request-error.ts'

/** Handles DeleteAcls. */
const deleteAcls =
  ({ controller }: ApiDeps): Handler<DeleteAclsRequest, Input<DeleteAclsResponse>> =>
  async ({ filters }) => {
    const deleted = await orKafkaError(controller.deleteAcls(filters.map(filterOf)))
    if (deleted instanceof KafkaError) {
      const error = { errorCode: deleted.code, errorMessage: deleted.message }
      return { filterResults: filters.map(() => error) }
    }
    return {
      filterResults: deleted.map(({ code, message, acls }) => ({
        errorCode: code,
        errorMessage: message,
        matchingAcls: acls.map(({ permission, ...rest }) => ({
          ...rest,
          permissionType: permission,
          errorMessage: null,
        })),
      })),
    }
  }

/** The DeleteAcls API. */
export const deleteAclsApi: Api = defineApi({
  key: 31,
  minVersion: 1,
  maxVersion: 3,
  request: deleteAclsRequest,
  response: deleteAclsResponse,
  access: onAcls(Operation.ALTER, ({ filters }: DeleteAclsRequest, denial) => ({
    filterResults: filters.map(() => denial),
  })),
  handler: deleteAcls,
})
