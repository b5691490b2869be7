// DescribeShareGroupOffsets returns the start offsets of share groups (KIP-932).
// v1 lag (KIP-1226).
import { KafkaError } from '../../../../base/errors.ts'
import { orKafkaError } from '../../../../broker/admin/request-error.ts'
import { defineAdminApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import {
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from '../../../../wire/messages/90-describe-share-group-offsets.ts'

/** The DescribeShareGroupOffsets API. */
export const describeShareGroupOffsetsApi: Api = defineAdminApi({
  key: 90,
  minVersion: 0,
  maxVersion: 1,
  request: describeShareGroupOffsetsRequest,
  response: describeShareGroupOffsetsResponse,
  async handle(admin, request) {
    const groups = []
    for (const { groupId, topics: asked } of new Map(
      request.groups.map((one) => [one.groupId, one]),
    ).values()) {
      const named = asked?.map(({ topicName: name, partitions }) => ({ name, partitions })) ?? null
      const found = await orKafkaError(admin.queueGroups.offsets(groupId, named))
      if (found instanceof KafkaError) {
        groups.push({ groupId, errorCode: found.code, errorMessage: found.message })
        continue
      }
      const topics = found.map(({ name, topicId, partitions }) => ({
        topicName: name,
        topicId,
        partitions: partitions.map((one) => ({
          ...one,
          partitionIndex: one.index,
          errorCode: one.code,
        })),
      }))
      groups.push({ groupId, topics })
    }
    return { groups }
  },
})
