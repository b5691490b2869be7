// ShareFetch (KIP-932) acknowledges records and locks new ones. Version 2 adds acquire modes
// (KIP-1206) and renewals (KIP-1222). broker/leader/requests.ts checks Read on each topic.
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import { shareFetchRequest, shareFetchResponse } from '../../../../wire/messages/78-share-fetch.ts'

/** The ShareFetch API. */
export const shareFetchApi: Api = defineApi({
  key: 78,
  minVersion: 1,
  maxVersion: 2,
  request: shareFetchRequest,
  response: shareFetchResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler:
    ({ queueLeader }) =>
    (request, context) =>
      queueLeader.with(({ requests }) => requests.shareFetch(request, context)),
})
