// DescribeUserScramCredentials (KIP-554) finds no credentials because the Kafka listener has no
// authentication.
import { ErrorCode } from '../../base/error-codes.ts'
import { findDuplicates } from '../../cluster/decision.ts'
import type {
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse,
} from '../../wire/messages/50-describe-user-scram-credentials.ts'
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from '../../wire/messages/50-describe-user-scram-credentials.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles DescribeUserScramCredentials. */
const describeUserScramCredentials: Handler<
  DescribeUserScramCredentialsRequest,
  Input<DescribeUserScramCredentialsResponse>
> = ({ users }) => {
  const names = (users ?? []).map(({ name }) => name)
  const duplicates = findDuplicates(names)
  return {
    results: [...new Set(names)].map((user) =>
      duplicates.has(user)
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

/** The DescribeUserScramCredentials API. */
export const describeUserScramCredentialsApi: Api = defineApi({
  key: 50,
  minVersion: 0,
  maxVersion: 0,
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
  handler: () => describeUserScramCredentials,
})
