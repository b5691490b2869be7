// UpdateFeatures (57), versions 0-2: agrees on a level of a feature for the whole cluster
// (KIP-584). v1 kinds of upgrade, validation only · v2 no results of single features. This build
// has no such features, which ApiVersions tells, so every update is one of a feature that it does
// not know; one fails the request, as in Kafka.
import { ErrorCode } from '../../base/error-codes.ts'
import type {
  UpdateFeaturesRequest,
  UpdateFeaturesResponse,
} from '../../wire/messages/57-update-features.ts'
import type { Input } from '../../wire/schema.ts'
import type { Handler } from './shared/handler.ts'

/** Answers UpdateFeatures. */
export const updateFeatures: Handler<UpdateFeaturesRequest, Input<UpdateFeaturesResponse>> = ({
  featureUpdates,
}) => {
  const [first] = featureUpdates
  if (first === undefined) return { errorCode: ErrorCode.NONE, errorMessage: null }
  return {
    errorCode: ErrorCode.INVALID_UPDATE_VERSION,
    errorMessage: `No feature was updated: this broker does not know the feature ${first.feature}.`,
  }
}
