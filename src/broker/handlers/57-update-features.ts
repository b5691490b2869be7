// UpdateFeatures sets cluster-wide feature levels (KIP-584). This build supports no features. As in
// Kafka, one unknown feature fails the whole request.
// v1 upgrade types, validate-only · v2 no per-feature results.
import { ErrorCode } from '../../base/error-codes.ts'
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
import type { Api } from './shared/api.ts'
import { defineApi } from './shared/api.ts'

/** Handles UpdateFeatures. */
const updateFeatures: Handler<UpdateFeaturesRequest, Input<UpdateFeaturesResponse>> = ({
  featureUpdates,
}) => {
  const [first] = featureUpdates
  if (first === undefined) return { errorCode: ErrorCode.NONE, errorMessage: null }
  return {
    errorCode: ErrorCode.INVALID_UPDATE_VERSION,
    errorMessage: `No feature was updated: this broker does not know the feature ${first.feature}.`,
  }
}

/** The UpdateFeatures API. */
export const updateFeaturesApi: Api = defineApi({
  key: 57,
  minVersion: 0,
  maxVersion: 2,
  request: updateFeaturesRequest,
  response: updateFeaturesResponse,
  handler: () => updateFeatures,
})
