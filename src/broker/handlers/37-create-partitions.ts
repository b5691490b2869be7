// CreatePartitions adds partitions to existing topics and returns one result per topic.
// v2 flexible.
import {
  createPartitionsRequest,
  createPartitionsResponse,
} from '../../wire/messages/37-create-partitions.ts'
import { coded, defineAdminApi, type Api } from './shared/api.ts'

/** The CreatePartitions API. */
export const createPartitionsApi: Api = defineAdminApi({
  key: 37,
  minVersion: 0,
  maxVersion: 3,
  request: createPartitionsRequest,
  response: createPartitionsResponse,
  async handle(admin, { topics, validateOnly }) {
    const changes = topics.map(({ assignments, ...topic }) => ({
      ...topic,
      assignments: assignments?.map(({ brokerIds }) => brokerIds) ?? null,
    }))
    return { results: (await admin.topics.grow(changes, validateOnly)).map(coded) }
  },
})
