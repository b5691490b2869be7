// StreamsGroupTopologyDescriptionUpdate uploads the graph of a topology (KIP-1331). Like Kafka
// without a plugin, the broker never asks for one and stores none.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { onGroup } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import * as wire from '../../../../wire/messages/93-streams-group-topology-description-update.ts'

/** The StreamsGroupTopologyDescriptionUpdate API. */
export const topologyDescriptionApi: Api = defineApi({
  key: 93,
  minVersion: 0,
  maxVersion: 0,
  request: wire.streamsGroupTopologyDescriptionUpdateRequest,
  response: wire.streamsGroupTopologyDescriptionUpdateResponse,
  access: onGroup(Operation.READ, (_, denial) => denial),
  handler: () => () => ({
    errorCode: ErrorCode.UNSUPPORTED_VERSION,
    errorMessage: 'The broker stores no descriptions of topologies.',
  }),
})
