// DeleteRecords advances the log start offsets of partitions [A7].
import {
  deleteRecordsRequest,
  deleteRecordsResponse,
} from '../../wire/messages/21-delete-records.ts'
import { mapPartitions } from '../partitions/named-partitions.ts'
import { defineAdminApi, type Api } from './shared/api.ts'

/** The DeleteRecords API. */
export const deleteRecordsApi: Api = defineAdminApi({
  key: 21,
  minVersion: 0,
  maxVersion: 2,
  request: deleteRecordsRequest,
  response: deleteRecordsResponse,
  async handle(admin, { topics }) {
    const results = await admin.partitions.deleteRecords(
      mapPartitions(topics, ({ partitionIndex, offset }) => ({
        index: partitionIndex,
        before: offset,
      })),
    )
    return {
      topics: mapPartitions(results, ({ index, code, logStart }) => ({
        partitionIndex: index,
        lowWatermark: logStart,
        errorCode: code,
      })),
    }
  },
})
