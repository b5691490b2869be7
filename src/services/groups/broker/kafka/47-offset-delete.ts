// OffsetDelete deletes a group's committed offsets (KIP-496).
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { mapPartitions } from '../../../../broker/partitions/named-partitions.ts'
import {
  offsetDeleteRequest,
  offsetDeleteResponse,
} from '../../../../wire/messages/47-offset-delete.ts'

/** The OffsetDelete API. */
export const offsetDeleteApi: Api = defineAdminApi({
  key: 47,
  minVersion: 0,
  maxVersion: 0,
  request: offsetDeleteRequest,
  response: offsetDeleteResponse,
  async handle(admin, { groupId, topics }) {
    const asked = mapPartitions(topics, ({ partitionIndex }) => partitionIndex)
    const results = await admin.groups.deleteOffsets(groupId, asked)
    return {
      topics: mapPartitions(results, (one) => ({ partitionIndex: one.index, errorCode: one.code })),
    }
  },
  failure: (_, { errorCode }) => ({ errorCode }),
})
