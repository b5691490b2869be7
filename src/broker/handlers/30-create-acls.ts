// CreateAcls (30), versions 1-3. v2 flexible. Refused without an authorizer, each ACL for itself.
import type { CreateAclsRequest, CreateAclsResponse } from '../../wire/messages/30-create-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { NO_AUTHORIZER } from './29-describe-acls.ts'

/** Answers CreateAcls. */
export const createAcls: Handler<CreateAclsRequest, Input<CreateAclsResponse>> = ({
  creations,
}) => ({ results: creations.map(() => NO_AUTHORIZER) })
