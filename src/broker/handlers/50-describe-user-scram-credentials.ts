// DescribeUserScramCredentials (KIP-554) lists the mechanisms and iteration counts of users. A null
// or empty list selects all users.
import { describeUsersRequest, describeUsersResponse } from '../../wire/users.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeUserScramCredentials API. */
export const describeUserScramCredentialsApi: Api = defineAdminApi({
  key: 50,
  minVersion: 0,
  maxVersion: 0,
  request: describeUsersRequest,
  response: describeUsersResponse,
  handle: (admin, { users, withStamps, withRevoked }) => {
    const found = admin.users.describe(users?.map(({ name }) => name))
    return {
      errorMessage: null,
      results: found.map((one) => ({ ...coded(one), credentialInfos: one.credentials ?? [] })),
      stamps: withStamps ? found.map(({ stamp = 0 }) => stamp) : [],
      revoked: withRevoked ? admin.users.revoked() : [],
      barred: withRevoked ? admin.users.revoked({ onlyBarred: true }) : [],
    }
  },
  failure: ({ users }, error) => ({
    ...error,
    results: (users ?? []).map(({ name }) => ({ user: name, ...error })),
  }),
})
