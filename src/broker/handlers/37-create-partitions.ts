// CreatePartitions adds partitions to existing topics and returns one result per topic.
// v2 flexible.
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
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
import { perResource, splitByAccess } from './shared/access-rule.ts'
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles CreatePartitions. */
export const createPartitions =
  (deps: {
    readonly controller: Pick<ControllerApi, 'createPartitions'>
  }): Handler<CreatePartitionsRequest, Input<CreatePartitionsResponse>> =>
  async ({ topics, validateOnly }, { access }) => {
    const { allowed, refused } = splitByAccess(topics, ({ name }) => {
      const denial = access.denial(Operation.ALTER, ResourceType.TOPIC, name)
      return denial && { name, ...denial }
    })
    if (allowed.length === 0) return { results: refused }
    const changes = allowed.map(({ name, count, assignments }) => ({
      name,
      count,
      assignments: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    }))
    const outcome = await orKafkaError(deps.controller.createPartitions(changes, validateOnly))
    if (outcome instanceof KafkaError) {
      const { code: errorCode, message: errorMessage } = outcome
      const names = [...new Set(allowed.map(({ name }) => name))]
      return { results: [...names.map((name) => ({ name, errorCode, errorMessage })), ...refused] }
    }
    const results = outcome.map(({ name, code, message }) => ({
      name,
      errorCode: code,
      errorMessage: message,
    }))
    return { results: [...results, ...refused] }
  }

/** The CreatePartitions API. */
export const createPartitionsApi: Api = defineApi({
  key: 37,
  minVersion: 0,
  maxVersion: 3,
  request: createPartitionsRequest,
  response: createPartitionsResponse,
  access: perResource('Alter on each topic'),
  handler: createPartitions,
})
