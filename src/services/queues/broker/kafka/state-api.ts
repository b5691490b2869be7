// Declares the APIs of the share coordinator, 83 to 87, which differ in one step and their fields.
// Kafka's brokers call them on each other. Stratalog's brokers use the peer protocol, so only tools
// send these requests. They need ClusterAction on the cluster.
import { onCluster } from '../../../../broker/handlers/shared/access-rule.ts'
import { defineApi, type Api } from '../../../../broker/handlers/shared/api.ts'
import { Operation } from '../../../../security/acl/acl.ts'
import * as reset from '../../../../wire/messages/83-initialize-share-group-state.ts'
import * as read from '../../../../wire/messages/84-read-share-group-state.ts'
import * as write from '../../../../wire/messages/85-write-share-group-state.ts'
import * as remove from '../../../../wire/messages/86-delete-share-group-state.ts'
import * as summary from '../../../../wire/messages/87-read-share-group-state-summary.ts'
import type { Input, Schema } from '../../../../wire/schema.ts'
import type { Step } from '../../core/state/shard.ts'
import type { QueueState } from '../../ports/state.ts'

interface Request {
  readonly groupId: string
  readonly topics: readonly {
    readonly topicId: string
    readonly partitions: readonly ({ readonly partition: number } & Partial<QueueState>)[]
  }[]
}

interface Response {
  readonly results: readonly {
    readonly topicId: string
    readonly partitions: readonly { readonly partition: number; readonly errorCode: number }[]
  }[]
}

const respond = ({ topics }: Request, next: () => object | undefined): Input<Response> => ({
  results: topics.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partition }) => ({ ...next(), partition })),
  })),
})

/** Declares the API that runs `step` on each partition of a request. */
function api(step: keyof typeof Step, request: Schema<Request>, response: Schema<Response>): Api {
  return defineApi<Request, Response>({
    key: request.key ?? -1,
    minVersion: request.min,
    maxVersion: request.max,
    request,
    response,
    access: onCluster(Operation.CLUSTER_ACTION, (body, denial) => respond(body, () => denial)),
    handler:
      ({ queueStates }) =>
      async (body) => {
        const { groupId, topics } = body
        // Kafka responds to these with no results.
        if (groupId === '' || topics.some(({ partitions }) => partitions.length === 0)) return {}
        const requests = topics.flatMap(({ topicId, partitions }) =>
          partitions.map((fields) => ({ ...fields, groupId, topicId })),
        )
        const { coordinator } = await queueStates.service()
        const results = (await coordinator.serve(step, requests)).values()
        return respond(body, () => results.next().value)
      },
  })
}

/** The APIs of KIP-932. Version 1 of 85 and 87 adds the delivery complete count (KIP-1226). */
export const shareStateApis: readonly Api[] = [
  api('RESET', reset.initializeShareGroupStateRequest, reset.initializeShareGroupStateResponse),
  api('READ', read.readShareGroupStateRequest, read.readShareGroupStateResponse),
  api('WRITE', write.writeShareGroupStateRequest, write.writeShareGroupStateResponse),
  api('DELETE', remove.deleteShareGroupStateRequest, remove.deleteShareGroupStateResponse),
  api(
    'SUMMARY',
    summary.readShareGroupStateSummaryRequest,
    summary.readShareGroupStateSummaryResponse,
  ),
]
