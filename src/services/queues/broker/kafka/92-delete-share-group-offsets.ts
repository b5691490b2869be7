// DeleteShareGroupOffsets deletes the state that a share group without members has in some topics
// (KIP-932).
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
} from '../../../../wire/messages/92-delete-share-group-offsets.ts'

/** The DeleteShareGroupOffsets API. */
export const deleteShareGroupOffsetsApi: Api = defineAdminApi({
  key: 92,
  minVersion: 0,
  maxVersion: 0,
  request: deleteShareGroupOffsetsRequest,
  response: deleteShareGroupOffsetsResponse,
  async handle(admin, { groupId, topics }) {
    const names = topics.map(({ topicName }) => topicName)
    const results = await admin.queueGroups.deleteOffsets(groupId, names)
    return {
      responses: results.map((one) => ({ ...one, topicName: one.name, errorCode: one.code })),
    }
  },
  failure: (_, error) => error,
})
