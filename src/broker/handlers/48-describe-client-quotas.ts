// DescribeClientQuotas (KIP-546) returns the quotas of the entities that match a filter.
// v1 flexible.
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from '../../wire/messages/48-describe-client-quotas.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeClientQuotas API. */
export const describeClientQuotasApi: Api = defineAdminApi({
  key: 48,
  minVersion: 0,
  maxVersion: 1,
  request: describeClientQuotasRequest,
  response: describeClientQuotasResponse,
  handle: (admin, { components, strict }) => ({
    errorMessage: null,
    entries: admin.quotas.list(components, strict),
  }),
  failure: (_, error) => ({ ...error, entries: null }),
})
