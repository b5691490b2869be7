// AlterClientQuotas (KIP-546) sets and removes the quotas of users and client ids.
// v1 flexible.
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from '../../wire/messages/49-alter-client-quotas.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The AlterClientQuotas API. */
export const alterClientQuotasApi: Api = defineAdminApi({
  key: 49,
  minVersion: 0,
  maxVersion: 1,
  request: alterClientQuotasRequest,
  response: alterClientQuotasResponse,
  handle: async (admin, { entries, validateOnly }) => ({
    entries: (await admin.quotas.alter(entries, validateOnly)).map(coded),
  }),
  failure: ({ entries }, error) => ({
    entries: entries.map(({ entity }) => ({ ...error, entity })),
  }),
})
