// DescribeUserScramCredentials (50), version 0: which users have SCRAM credentials (KIP-554). There
// is no authentication, so none has any.
import { ErrorCode } from '../../base/error-codes.ts'
import { repeated } from '../../cluster/decision.ts'
import type {
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse,
} from '../../wire/messages/50-describe-user-scram-credentials.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers DescribeUserScramCredentials. */
export const describeUserScramCredentials: Handler<
  DescribeUserScramCredentialsRequest,
  Input<DescribeUserScramCredentialsResponse>
> = ({ users }) => {
  const names = (users ?? []).map(({ name }) => name)
  const twice = repeated(names)
  return {
    results: [...new Set(names)].map((user) =>
      twice.has(user)
        ? {
            user,
            errorCode: ErrorCode.DUPLICATE_RESOURCE,
            errorMessage: `User ${user} is named twice.`,
          }
        : {
            user,
            errorCode: ErrorCode.RESOURCE_NOT_FOUND,
            errorMessage: `User ${user} has no SCRAM credentials.`,
          },
    ),
  }
}
