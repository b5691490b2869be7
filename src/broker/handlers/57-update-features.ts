// UpdateFeatures sets cluster-wide feature levels (KIP-584). Levels can only rise. As in Kafka,
// one invalid update fails the whole request.
// v1 upgrade types, validate-only · v2 no per-feature results.
import { KafkaError } from '../../base/errors.ts'
import { Operation } from '../../security/acl/acl.ts'
import type {
  UpdateFeaturesRequest,
  UpdateFeaturesResponse,
} from '../../wire/messages/57-update-features.ts'
import {
  updateFeaturesRequest,
  updateFeaturesResponse,
} from '../../wire/messages/57-update-features.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'
import { orKafkaError } from './shared/request-error.ts'
import { onCluster } from './shared/access-rule.ts'
import type { Api, ApiDeps } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles UpdateFeatures. */
export const updateFeatures =
  ({
    controller,
  }: Pick<ApiDeps, 'controller'>): Handler<UpdateFeaturesRequest, Input<UpdateFeaturesResponse>> =>
  async ({ featureUpdates, validateOnly }) => {
    const updates = featureUpdates.map(({ feature, maxVersionLevel }) => ({
      name: feature,
      level: maxVersionLevel,
    }))
    const result = await orKafkaError(controller.updateFeatures(updates, validateOnly))
    if (result instanceof KafkaError)
      return { errorCode: result.code, errorMessage: result.message }
    return {
      errorMessage: null,
      results: updates.map(({ name }) => ({ feature: name, errorMessage: null })),
    }
  }

/** The UpdateFeatures API. */
export const updateFeaturesApi: Api = defineApi({
  key: 57,
  minVersion: 0,
  maxVersion: 2,
  request: updateFeaturesRequest,
  response: updateFeaturesResponse,
  access: onCluster(Operation.ALTER, (_, denial) => denial),
  handler: updateFeatures,
})
