// ShareFetch (KIP-932) acknowledges records and locks new ones. Version 2 adds acquire modes
// (KIP-1206) and renewals (KIP-1222). delivery/requests.ts checks Read on each topic.
import { shareFetchRequest, shareFetchResponse } from '../../wire/messages/78-share-fetch.ts'
import { Operation } from '../../security/acl/acl.ts'
import { onGroup } from './shared/access-rule.ts'
import { defineApi, type Api } from './shared/api.ts'

/** The ShareFetch API. */
export const shareFetchApi: Api = defineApi({
  key: 78,
  minVersion: 1,
  maxVersion: 2,
  request: shareFetchRequest,
  response: shareFetchResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler:
    ({ deliveries }) =>
    (request, context) =>
      deliveries.with(({ requests }) => requests.shareFetch(request, context)),
})
