// AlterShareGroupOffsets moves the start offsets of a share group without members (KIP-932).
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
} from '../../../../wire/messages/91-alter-share-group-offsets.ts'

/** The AlterShareGroupOffsets API. */
export const alterShareGroupOffsetsApi: Api = defineAdminApi({
  key: 91,
  minVersion: 0,
  maxVersion: 0,
  request: alterShareGroupOffsetsRequest,
  response: alterShareGroupOffsetsResponse,
  async handle(admin, { groupId, topics }) {
    const asked = topics.map(({ topicName, partitions }) => ({
      name: topicName,
      partitions: partitions.map((one) => ({ ...one, index: one.partitionIndex })),
    }))
    const results = await admin.queueGroups.alterOffsets(groupId, asked)
    return {
      responses: results.map(({ name, topicId, partitions }) => ({
        topicName: name,
        topicId,
        partitions: partitions.map((one) => ({ partitionIndex: one.index, errorCode: one.code })),
      })),
    }
  },
  failure: (_, error) => error,
})
