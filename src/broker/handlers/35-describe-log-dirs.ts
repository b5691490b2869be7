// DescribeLogDirs returns the local size of each partition in the broker's single directory.
// v2 flexible · v3 top-level error · v4 volume capacity · v5 cordoned directories (never set).
import {
  describeLogDirsRequest,
  describeLogDirsResponse,
} from '../../wire/messages/35-describe-log-dirs.ts'
import { mapPartitions } from '../partitions/named-partitions.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DescribeLogDirs API. */
export const describeLogDirsApi: Api = defineAdminApi({
  key: 35,
  minVersion: 1,
  maxVersion: 5,
  request: describeLogDirsRequest,
  response: describeLogDirsResponse,
  async handle(admin, request) {
    const selection = request.topics?.map(({ topic, partitions }) => ({ name: topic, partitions }))
    const { directory, topics, ...volume } = await admin.partitions.sizes(selection)
    const sizes = mapPartitions(topics, ({ index, sizeBytes }) => ({
      partitionIndex: index,
      partitionSize: sizeBytes,
    }))
    return { results: [{ logDir: directory, topics: sizes, ...volume }] }
  },
  failure: (_, { errorCode }) => ({ errorCode }),
})
