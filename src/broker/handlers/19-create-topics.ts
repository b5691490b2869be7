// CreateTopics creates topics, or only validates them.
// v4 counts may be -1 (KIP-464) · v5 flexible, returns settings (KIP-525) · v7 returns topic ids.
import { ErrorCode } from '../../base/error-codes.ts'
import type { NewTopic } from '../../cluster/decide/topics.ts'
import type { CreatableTopic } from '../../wire/messages/19-create-topics.ts'
import { createTopicsRequest, createTopicsResponse } from '../../wire/messages/19-create-topics.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

const newTopic = (topic: CreatableTopic): NewTopic => ({
  name: topic.name,
  partitions: topic.numPartitions,
  replicas: topic.replicationFactor,
  assignments: topic.assignments.map(({ partitionIndex, brokerIds }) => ({
    index: partitionIndex,
    brokerIds,
  })),
  configs: topic.configs,
})

/** The CreateTopics API. */
export const createTopicsApi: Api = defineAdminApi({
  key: 19,
  minVersion: 2,
  maxVersion: 7,
  request: createTopicsRequest,
  response: createTopicsResponse,
  async handle(admin, { topics, validateOnly }) {
    const results = await admin.topics.create(topics.map(newTopic), validateOnly)
    return {
      topics: results.map(coded).map(({ details, ...topic }) => {
        if (topic.errorCode !== ErrorCode.NONE) return { ...topic, configs: null }
        if (details === undefined)
          return { ...topic, topicConfigErrorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
        const { partitions, replicas, settings } = details
        return {
          ...topic,
          numPartitions: partitions,
          replicationFactor: replicas,
          configs: settings,
        }
      }),
    }
  },
})
