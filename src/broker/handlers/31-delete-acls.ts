// DeleteAcls (31), versions 1-3. v2 flexible. Refused without an authorizer, each filter for
// itself.
import type { DeleteAclsRequest, DeleteAclsResponse } from '../../wire/messages/31-delete-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { NO_AUTHORIZER } from './29-describe-acls.ts'

/** Answers DeleteAcls. */
export const deleteAcls: Handler<DeleteAclsRequest, Input<DeleteAclsResponse>> = ({ filters }) => ({
  filterResults: filters.map(() => NO_AUTHORIZER),
})
