// CreateAcls rejects every ACL because the broker has no authorizer.
// v2 flexible.
import type { CreateAclsRequest, CreateAclsResponse } from '../../wire/messages/30-create-acls.ts'
import { createAclsRequest, createAclsResponse } from '../../wire/messages/30-create-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { NO_AUTHORIZER } from './29-describe-acls.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles CreateAcls. */
const createAcls: Handler<CreateAclsRequest, Input<CreateAclsResponse>> = ({ creations }) => ({
  results: creations.map(() => NO_AUTHORIZER),
})

/** The CreateAcls API. */
export const createAclsApi: Api = defineApi({
  key: 30,
  minVersion: 1,
  maxVersion: 3,
  request: createAclsRequest,
  response: createAclsResponse,
  handler: () => createAcls,
})
