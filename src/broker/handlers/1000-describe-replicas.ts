// DescribeReplicas returns the state of this broker's replicas and, on request, its metadata. It
// contacts no other broker, so it works during any outage. Settings are left out because they may
// hold secrets. This is Stratalog's own API and is not advertised.
import { encodeEntry } from '../../cluster/records.ts'
import { imageRecords } from '../../cluster/snapshot.ts'
import { describeReplicasRequest, describeReplicasResponse } from '../../wire/cluster-admin.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** The DescribeReplicas API. */
export const describeReplicasApi: Api = defineApi({
  key: 1000,
  minVersion: 0,
  maxVersion: 0,
  request: describeReplicasRequest,
  response: describeReplicasResponse,
  handler:
    ({ image, partitions, settings }) =>
    ({ includeMetadata }) => {
      const replicas = partitions.status()
      if (!includeMetadata) return { replicas }
      const records = [...imageRecords(image())].filter(({ kind }) => kind !== 'config')
      const topics = [...image().allTopics()].map(({ id, configs }) => {
        const { replicationMode, minInsyncReplicas, ackAfter } = settings.topic(configs)
        return { topicId: id, replicationMode, minInsyncReplicas, ackAfter }
      })
      return { metadata: encodeEntry(records), topics, replicas }
    },
})
