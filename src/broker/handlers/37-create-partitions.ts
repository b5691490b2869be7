// CreatePartitions adds partitions to existing topics and returns one result per topic.
// v2 flexible.
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type {
  CreatePartitionsRequest,
  CreatePartitionsResponse,
} from '../../wire/messages/37-create-partitions.ts'
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from '../../wire/messages/37-create-partitions.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles CreatePartitions. */
export const createPartitions =
  (deps: {
    readonly controller: Pick<ControllerApi, 'createPartitions'>
  }): Handler<CreatePartitionsRequest, Input<CreatePartitionsResponse>> =>
  async ({ topics, validateOnly }) => {
    const changes = topics.map(({ name, count, assignments }) => ({
      name,
      count,
      assignments: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    }))
    const outcome = await orKafkaError(deps.controller.createPartitions(changes, validateOnly))
    if (outcome instanceof KafkaError) {
      const { code: errorCode, message: errorMessage } = outcome
      const names = [...new Set(topics.map(({ name }) => name))]
      return { results: names.map((name) => ({ name, errorCode, errorMessage })) }
    }
    return {
      results: outcome.map(({ name, code, message }) => ({
        name,
        errorCode: code,
        errorMessage: message,
      })),
    }
  }

/** The CreatePartitions API. */
export const createPartitionsApi: Api = defineApi({
  key: 37,
  minVersion: 0,
  maxVersion: 3,
  request: createPartitionsRequest,
  response: createPartitionsResponse,
  handler: createPartitions,
})
