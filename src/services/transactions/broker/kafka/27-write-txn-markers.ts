// WriteTxnMarkers writes markers to partitions that this broker leads. Operators use it to abort a
// transaction (KIP-664). Coordinators use a call between brokers instead.
// v1 flexible · v2 transaction version (KIP-1228).
import { ErrorCode } from '../../../../base/error-codes.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { isInternalTopic, OFFSETS_TOPIC } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type { WritableTxnMarker } from '../../../../wire/messages/27-write-txn-markers.ts'
import {
  writeTxnMarkersRequest,
  writeTxnMarkersResponse,
} from '../../../../wire/messages/27-write-txn-markers.ts'
import { NOT_ENABLED } from '../transactions.ts'

/** The WriteTxnMarkers API. */
export const writeTxnMarkersApi: Api = defineApi({
  key: 27,
  minVersion: 1,
  maxVersion: 2,
  request: writeTxnMarkersRequest,
  response: writeTxnMarkersResponse,
  access: perResource('Alter or ClusterAction on the cluster'),
  handler:
    ({ transactions }) =>
    async ({ markers }, { access }) => {
      const isAdmin = access.allows(Operation.ALTER, ResourceType.CLUSTER)
      const operation = isAdmin ? Operation.ALTER : Operation.CLUSTER_ACTION
      const denial = access.denial(operation, ResourceType.CLUSTER)
      const write = async (marker: WritableTxnMarker, topic: string, partition: number) => {
        const { producerId, producerEpoch, coordinatorEpoch } = marker
        if (denial !== null) return denial.errorCode
        if (transactions.level === 0) return NOT_ENABLED.code
        if (producerId < 0 || producerEpoch < 0) return ErrorCode.INVALID_PRODUCER_EPOCH
        if (isInternalTopic(topic) && topic !== OFFSETS_TOPIC) {
          return ErrorCode.INVALID_TOPIC_EXCEPTION
        }
        return (await transactions.service()).markers.write({
          producerId,
          producerEpoch,
          coordinatorEpoch,
          commit: marker.transactionResult,
          version: marker.transactionVersion,
          stamp: Infinity,
          topic,
          partition,
        })
      }
      const results = markers.map(async (marker) => {
        const topics = marker.topics.map(async ({ name, partitionIndexes }) => {
          const partitions = partitionIndexes.map(async (partitionIndex) => {
            return { partitionIndex, errorCode: await write(marker, name, partitionIndex) }
          })
          return { name, partitions: await Promise.all(partitions) }
        })
        return { producerId: marker.producerId, topics: await Promise.all(topics) }
      })
      return { markers: await Promise.all(results) }
    },
})
