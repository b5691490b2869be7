// OffsetDelete deletes a group's committed offsets (KIP-496).
import { offsetDeleteRequest, offsetDeleteResponse } from '../../wire/messages/47-offset-delete.ts'
import { mapPartitions } from '../partitions/named-partitions.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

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
