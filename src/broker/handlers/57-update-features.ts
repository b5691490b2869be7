// UpdateFeatures raises cluster-wide feature levels (KIP-584).
// v1 upgrade types, validate-only · v2 no per-feature results.
import {
  updateFeaturesRequest,
  updateFeaturesResponse,
} from '../../wire/messages/57-update-features.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The UpdateFeatures API. */
export const updateFeaturesApi: Api = defineAdminApi({
  key: 57,
  minVersion: 0,
  maxVersion: 2,
  request: updateFeaturesRequest,
  response: updateFeaturesResponse,
  async handle(admin, { featureUpdates, validateOnly }) {
    await admin.cluster.updateFeatures(featureUpdates, validateOnly)
    const results = featureUpdates.map(({ feature }) => ({ feature, errorMessage: null }))
    return { errorMessage: null, results }
  },
  failure: (_, error) => error,
})
