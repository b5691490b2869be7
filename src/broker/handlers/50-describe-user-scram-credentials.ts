// DescribeUserScramCredentials (KIP-554) lists the mechanisms and iteration counts of users. A null
// or empty list selects all users.
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from '../../wire/messages/50-describe-user-scram-credentials.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeUserScramCredentials API. */
export const describeUserScramCredentialsApi: Api = defineAdminApi({
  key: 50,
  minVersion: 0,
  maxVersion: 0,
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
  handle: (admin, { users }) => ({
    errorMessage: null,
    results: admin.users
      .describe(users?.map(({ name }) => name))
      .map((one) => ({ ...coded(one), credentialInfos: one.credentials ?? [] })),
  }),
  failure: ({ users }, error) => ({
    ...error,
    results: (users ?? []).map(({ name }) => ({ user: name, ...error })),
  }),
})
