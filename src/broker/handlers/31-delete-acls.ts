// DeleteAcls rejects every filter because the broker has no authorizer.
// v2 flexible.
import type { DeleteAclsRequest, DeleteAclsResponse } from '../../wire/messages/31-delete-acls.ts'
import { deleteAclsRequest, deleteAclsResponse } from '../../wire/messages/31-delete-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { NO_AUTHORIZER } from './29-describe-acls.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DeleteAcls. */
const deleteAcls: Handler<DeleteAclsRequest, Input<DeleteAclsResponse>> = ({ filters }) => ({
  filterResults: filters.map(() => NO_AUTHORIZER),
})

/** The DeleteAcls API. */
export const deleteAclsApi: Api = defineApi({
  key: 31,
  minVersion: 1,
  maxVersion: 3,
  request: deleteAclsRequest,
  response: deleteAclsResponse,
  handler: () => deleteAcls,
})
