// DescribeUserScramCredentials (KIP-554) lists the mechanisms and iteration counts of users. It
// never returns salts or keys. A null or empty list selects all users.
import { ErrorCode } from '../../base/error-codes.ts'
import { findDuplicates } from '../../cluster/decision.ts'
import { Operation } from '../../security/acl/acl.ts'
import { SCRAM_MECHANISMS } from '../../security/sasl/scram.ts'
import {
  type DescribeUserScramCredentialsRequest,
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from '../../wire/messages/50-describe-user-scram-credentials.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The DescribeUserScramCredentials API. */
export const describeUserScramCredentialsApi: Api = defineApi({
  key: 50,
  minVersion: 0,
  maxVersion: 0,
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
  access: onCluster(
    Operation.DESCRIBE,
    ({ users }: DescribeUserScramCredentialsRequest, denial) => ({
      ...denial,
      results: (users ?? []).map(({ name }) => ({ user: name, ...denial })),
    }),
  ),
  handler:
    ({ image }) =>
    ({ users }) => {
      const { credentials } = image().security
      const names = users?.length ? users.map(({ name }) => name) : [...credentials.keys()].sort()
      const duplicates = findDuplicates(names)
      const results = [...new Set(names)].map((user) => {
        const own = credentials.get(user)
        if (duplicates.has(user)) {
          const errorMessage = `User ${user} is named twice.`
          return { user, errorCode: ErrorCode.DUPLICATE_RESOURCE, errorMessage }
        }
        if (own === undefined) {
          const errorMessage = `User ${user} has no SCRAM credentials.`
          return { user, errorCode: ErrorCode.RESOURCE_NOT_FOUND, errorMessage }
        }
        const credentialInfos = SCRAM_MECHANISMS.flatMap(({ name, code }) => {
          const iterations = own.get(name)?.iterations
          return iterations === undefined ? [] : [{ mechanism: code, iterations }]
        })
        return { user, errorMessage: null, credentialInfos }
      })
      return { errorMessage: null, results }
    },
})
