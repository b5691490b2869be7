// ShareAcknowledge (KIP-932) accepts, releases or rejects locked records. Version 2 also renews
// their locks (KIP-1222). broker/leader/requests.ts checks Read on each topic.
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import {
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
} from '../../../../wire/messages/79-share-acknowledge.ts'

/** The ShareAcknowledge API. */
export const shareAcknowledgeApi: Api = defineApi({
  key: 79,
  minVersion: 1,
  maxVersion: 2,
  request: shareAcknowledgeRequest,
  response: shareAcknowledgeResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler:
    ({ queueLeader }) =>
    (request, context) =>
      queueLeader.with(({ requests }) => requests.shareAcknowledge(request, context)),
})
