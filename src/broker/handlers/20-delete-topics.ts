// DeleteTopics removes topics.
// v3 TOPIC_DELETION_DISABLED · v4 flexible · v5 error messages · v6 by name or id.
import { ErrorCode } from '../../base/error-codes.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import { deleteTopicsRequest, deleteTopicsResponse } from '../../wire/messages/20-delete-topics.ts'
import { DELETION_DISABLED } from '../admin/topics.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The DeleteTopics API. */
export const deleteTopicsApi: Api = defineAdminApi({
  key: 20,
  minVersion: 1,
  maxVersion: 6,
  request: deleteTopicsRequest,
  response: deleteTopicsResponse,
  async handle(admin, { topics, topicNames }, { version }) {
    const references =
      version >= 6
        ? topics.map(({ name, topicId }) => ({
            name,
            topicId: topicId === ZERO_UUID ? null : topicId,
          }))
        : topicNames.map((name) => ({ name, topicId: null }))
    const code = version < 3 ? ErrorCode.INVALID_REQUEST : DELETION_DISABLED.code
    const results = await admin.topics.delete(references, { ...DELETION_DISABLED, code })
    return {
      responses: results.map((one) => ({ ...coded(one), topicId: one.topicId ?? ZERO_UUID })),
    }
  },
})
