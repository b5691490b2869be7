// DescribeAcls (29), versions 1-3. v2 flexible · v3 user resources (KIP-373). Without an authorizer
// there are no ACLs to tell of, which is an error of its own, as in Kafka: an empty list would read
// as "nobody may do anything".
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  DescribeAclsRequest,
  DescribeAclsResponse,
} from '../../wire/messages/29-describe-acls.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Why all three ACL APIs refuse. */
export const NO_AUTHORIZER = {
  errorCode: ErrorCode.SECURITY_DISABLED,
  errorMessage: 'No authorizer is configured on this broker.',
} as const

/** Answers DescribeAcls. */
export const describeAcls: Handler<DescribeAclsRequest, Input<DescribeAclsResponse>> = () =>
  NO_AUTHORIZER
