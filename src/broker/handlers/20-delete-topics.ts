// DeleteTopics removes topics from the metadata. Their names are reusable immediately, and their
// data is deleted in the background.
// v3 TOPIC_DELETION_DISABLED · v4 flexible · v5 error messages · v6 by name or id.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { TopicReference } from '../../cluster/decide/topics.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import type { Access } from '../../security/acl/guard.ts'
import type {
  DeletableTopicResult,
  DeleteTopicsRequest,
  DeleteTopicsResponse,
} from '../../wire/messages/20-delete-topics.ts'
import { deleteTopicsRequest, deleteTopicsResponse } from '../../wire/messages/20-delete-topics.ts'
import type { Input } from '../../wire/schema.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import { perResource, splitByAccess, topicOrClusterDenial } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Dependencies of the DeleteTopics handler. */
export interface DeleteTopicsDeps {
  readonly controller: Pick<ControllerApi, 'deleteTopics'>
  readonly image: () => ClusterImage
  /** Current value of `delete.topic.enable`. */
  readonly allowsDeletion: () => boolean
}

type Result = Input<DeletableTopicResult>

const failed = (topic: TopicReference, errorCode: number, errorMessage: string): Result => ({
  name: topic.name,
  topicId: topic.topicId ?? ZERO_UUID,
  errorCode,
  errorMessage,
})

const referencesOf = (request: DeleteTopicsRequest, version: number): readonly TopicReference[] =>
  version >= 6
    ? request.topics.map(({ name, topicId }) => ({
        name,
        topicId: topicId === ZERO_UUID ? null : topicId,
      }))
    : request.topicNames.map((name) => ({ name, topicId: null }))

/** Returns an error unless the reference has exactly one of name and id. */
const referenceError = (topic: TopicReference): Result | null => {
  const { name, topicId } = topic
  const fault = (text: string): Result => failed(topic, ErrorCode.INVALID_REQUEST, text)
  if (name !== null && topicId !== null) {
    return fault('You may not specify both topic name and topic id.')
  }
  if (name !== null || topicId !== null) return null
  return fault('Neither topic name nor id were specified.')
}

/** Returns an error unless the client may delete the topic. Only Describe reveals its name. */
function accessError(image: ClusterImage, access: Access, topic: TopicReference): Result | null {
  const deletesAll = access.allows(Operation.DELETE, ResourceType.CLUSTER)
  const name = topic.name ?? image.topicById(topic.topicId ?? '')?.name
  if (name === undefined) {
    // The controller may already know this id and would delete the topic unchecked.
    return deletesAll
      ? null
      : failed(topic, ErrorCode.UNKNOWN_TOPIC_ID, 'The topic id is not known.')
  }
  const isVisible = deletesAll || access.allows(Operation.DESCRIBE, ResourceType.TOPIC, name)
  const denial =
    topicOrClusterDenial(access, Operation.DELETE, name) ??
    (isVisible || topic.name === null
      ? null
      : access.denial(Operation.DESCRIBE, ResourceType.TOPIC, name))
  if (denial === null) return null
  if (isVisible && image.topicByName(name) === undefined) {
    return failed(topic, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist.')
  }
  return failed(isVisible ? { ...topic, name } : topic, denial.errorCode, denial.errorMessage)
}

/** Handles DeleteTopics. */
export const deleteTopics =
  (deps: DeleteTopicsDeps): Handler<DeleteTopicsRequest, Input<DeleteTopicsResponse>> =>
  async (request, { version, access }) => {
    const topics = referencesOf(request, version)
    if (!deps.allowsDeletion()) {
      const code = version < 3 ? ErrorCode.INVALID_REQUEST : ErrorCode.TOPIC_DELETION_DISABLED
      const text = 'Topic deletion is disabled: see setting delete.topic.enable.'
      return { responses: topics.map((topic) => failed(topic, code, text)) }
    }
    const faults = topics.map(referenceError)
    const { allowed: valid, refused } = splitByAccess(
      topics.filter((_, at) => faults[at] === null),
      (topic) => accessError(deps.image(), access, topic),
    )
    const deleted =
      valid.length === 0 ? [] : await orKafkaError(deps.controller.deleteTopics(valid))
    const results =
      deleted instanceof KafkaError
        ? valid.map((topic) => failed(topic, deleted.code, deleted.message))
        : deleted.map(({ name, topicId, code, message }) => ({
            name,
            topicId: topicId ?? ZERO_UUID,
            errorCode: code,
            errorMessage: message,
          }))
    return { responses: [...faults.filter((fault) => fault !== null), ...refused, ...results] }
  }

/** The DeleteTopics API. */
export const deleteTopicsApi: Api = defineApi({
  key: 20,
  minVersion: 1,
  maxVersion: 6,
  request: deleteTopicsRequest,
  response: deleteTopicsResponse,
  access: perResource('Delete on each topic or on the cluster'),
  handler: ({ controller, image, settings }) =>
    deleteTopics({ controller, image, allowsDeletion: () => settings.broker.allowsTopicDeletion }),
})
