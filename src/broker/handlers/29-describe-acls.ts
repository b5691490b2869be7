// DescribeAcls fails with SECURITY_DISABLED, as in Kafka without an authorizer. An empty list would
// suggest that all access is denied.
// v2 flexible · v3 user resources (KIP-373).
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeAclsRequest,
  DescribeAclsResponse,
} from '../../wire/messages/29-describe-acls.ts'
import { describeAclsRequest, describeAclsResponse } from '../../wire/messages/29-describe-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The error that all three ACL APIs return. */
export const NO_AUTHORIZER = {
  errorCode: ErrorCode.SECURITY_DISABLED,
  errorMessage: 'No authorizer is configured on this broker.',
} as const

/** Handles DescribeAcls. */
const describeAcls: Handler<DescribeAclsRequest, Input<DescribeAclsResponse>> = () => NO_AUTHORIZER

/** The DescribeAcls API. */
export const describeAclsApi: Api = defineApi({
  key: 29,
  minVersion: 1,
  maxVersion: 3,
  request: describeAclsRequest,
  response: describeAclsResponse,
  handler: () => describeAcls,
})
