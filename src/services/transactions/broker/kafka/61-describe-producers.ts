// DescribeProducers returns the idempotent producer state of any local replica (KIP-664).
// A mirror adds a message without an error code, because its producers belong to its source.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { perResource } from '../../../../broker/handlers/shared/access-rule.ts'
import type { Api, ApiDeps } from '../../../../broker/handlers/shared/api.ts'
import { defineApi } from '../../../../broker/handlers/shared/api.ts'
import type { Handler } from '../../../../broker/handlers/shared/handler.ts'
import { isCopy, roleOf } from '../../../../cluster/links/state.ts'
import { validateTopicName } from '../../../../cluster/topic-name.ts'
import { Operation, ResourceType } from '../../../../security/acl/acl.ts'
import type {
  DescribeProducersRequest,
  DescribeProducersResponse,
  PartitionResponse,
} from '../../../../wire/messages/61-describe-producers.ts'
import {
  describeProducersRequest,
  describeProducersResponse,
} from '../../../../wire/messages/61-describe-producers.ts'
import type { Input } from '../../../../wire/schema.ts'
import { MIRRORED } from '../../core/blockers.ts'

/** Handles DescribeProducers. */
const describeProducers =
  ({
    leaders,
    partitions,
  }: Pick<ApiDeps, 'leaders' | 'partitions'>): Handler<
    DescribeProducersRequest,
    Input<DescribeProducersResponse>
  > =>
  async ({ topics }, { access }) => {
    const describe = async (
      name: string,
      partitionIndex: number,
    ): Promise<Input<PartitionResponse>> => {
      const errorMessage = validateTopicName(name)
      if (errorMessage !== null) {
        return { partitionIndex, errorCode: ErrorCode.INVALID_TOPIC_EXCEPTION, errorMessage }
      }
      if (!access.check(Operation.READ, ResourceType.TOPIC, name)) {
        return { partitionIndex, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED }
      }
      const topic = partitions.byName(name)
      const replica = topic === null ? undefined : await partitions.replica(topic, partitionIndex)
      const found = replica ?? (await leaders.byName(name, partitionIndex))
      if (typeof found === 'number') return { partitionIndex, errorCode: found }
      const activeProducers = found.log.state.producers.describe().map((producer) => ({
        ...producer,
        currentTxnStartOffset: producer.transactionStart,
      }))
      const isMirror = isCopy(roleOf(partitions.image(), found.log.identity.topicId))
      return { partitionIndex, activeProducers, errorMessage: isMirror ? MIRRORED : null }
    }
    const results = topics.map(async ({ name, partitionIndexes }) => ({
      name,
      partitions: await Promise.all(partitionIndexes.map((index) => describe(name, index))),
    }))
    return { topics: await Promise.all(results) }
  }

/** The DescribeProducers API. */
export const describeProducersApi: Api = defineApi({
  key: 61,
  minVersion: 0,
  maxVersion: 0,
  request: describeProducersRequest,
  response: describeProducersResponse,
  access: perResource('Read on each topic'),
  handler: describeProducers,
})
