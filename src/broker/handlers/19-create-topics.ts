// CreateTopics responds once the topics are in this broker's metadata image. Other brokers may see
// them slightly later.
// v4 counts may be -1 (KIP-464) · v5 flexible, returns settings (KIP-525) · v7 returns topic ids.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { CreatedTopic, NewTopic } from '../../cluster/decide/topics.ts'
import type { Settings } from '../../config/settings.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access } from '../../security/acl/guard.ts'
import type {
  CreatableTopic,
  CreatableTopicResult,
  CreateTopicsRequest,
  CreateTopicsResponse,
} from '../../wire/messages/19-create-topics.ts'
import { createTopicsRequest, createTopicsResponse } from '../../wire/messages/19-create-topics.ts'
import type { Input } from '../../wire/schema.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import { describedSetting } from '../metadata/config-view.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import { perResource, splitByAccess, topicOrClusterDenial } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the CreateTopics handler. */
export interface CreateTopicsDeps {
  readonly controller: Pick<ControllerApi, 'createTopics'>
  readonly settings: Settings
}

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

const NO_DETAILS = { readOnly: false, synonyms: false, documentation: false }

type Configs = Input<CreatableTopicResult>['configs']

/** Returns a memoised function that describes a topic's settings. */
const describer = (settings: Settings): ((topic: CreatedTopic) => Configs) => {
  const cache = new Map<string, Configs>()
  return ({ configs }) => {
    const key = JSON.stringify(configs)
    let described = cache.get(key)
    if (described === undefined) {
      described = settings.describeTopic(new Map(configs)).map((resolved) => {
        const { name, value, readOnly, configSource, isSensitive } = describedSetting(
          resolved,
          NO_DETAILS,
        )
        return { name, value, readOnly, configSource, isSensitive }
      })
      cache.set(key, described)
    }
    return described
  }
}

const resultOf = (
  describe: (topic: CreatedTopic) => Configs,
  topic: CreatedTopic,
  validateOnly: boolean,
  access: Access,
): Input<CreatableTopicResult> => {
  const { name, code: errorCode, message: errorMessage } = topic
  if (errorCode !== ErrorCode.NONE) return { name, errorCode, errorMessage, configs: null }
  const result = {
    name,
    topicId: validateOnly ? ZERO_UUID : topic.topicId,
    errorCode,
    errorMessage,
  }
  if (!access.allows(Operation.DESCRIBE_CONFIGS, ResourceType.TOPIC, name)) {
    return { ...result, topicConfigErrorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
  }
  return {
    ...result,
    numPartitions: topic.partitions,
    replicationFactor: topic.replicas,
    configs: describe(topic),
  }
}

/** Handles CreateTopics. */
export const createTopics =
  ({
    controller,
    settings,
  }: CreateTopicsDeps): Handler<CreateTopicsRequest, Input<CreateTopicsResponse>> =>
  async (request, { access }) => {
    const { validateOnly } = request
    const { allowed, refused } = splitByAccess(request.topics, ({ name }) => {
      const denial = topicOrClusterDenial(access, Operation.CREATE, name)
      return denial && { name, ...denial, configs: null }
    })
    if (allowed.length === 0) return { topics: refused }
    const created = await orKafkaError(controller.createTopics(allowed.map(newTopic), validateOnly))
    if (created instanceof KafkaError) {
      const { code: errorCode, message: errorMessage } = created
      const names = [...new Set(allowed.map(({ name }) => name))]
      const failed = names.map((name) => ({ name, errorCode, errorMessage, configs: null }))
      return { topics: [...failed, ...refused] }
    }
    const describe = describer(settings)
    const results = created.map((topic) => resultOf(describe, topic, validateOnly, access))
    return { topics: [...results, ...refused] }
  }

/** The CreateTopics API. */
export const createTopicsApi: Api = defineApi({
  key: 19,
  minVersion: 2,
  maxVersion: 7,
  request: createTopicsRequest,
  response: createTopicsResponse,
  access: perResource('Create on each topic or on the cluster; DescribeConfigs to see settings'),
  handler: createTopics,
})
