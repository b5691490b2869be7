// Requests to share groups and their state, for tests on a simulated cluster.
import { must } from '../../../../src/base/assert.ts'
import type { QueueState, QueueStateStore } from '../../../../src/services/queues/ports/state.ts'
import type { QueuePartitionKey } from '../../../../src/services/queues/ports/state.ts'
import type * as m76 from '../../../../src/wire/messages/76-share-group-heartbeat.ts'
import type { Input } from '../../../../src/wire/schema.ts'
import type { Pair } from '../../../broker/fixture.ts'
import { Api } from '../../../broker/requests.ts'
import { errorOf, RETRIABLE, succeeded } from '../../../simulator/client.ts'
import type { SimCluster } from '../../../simulator/cluster.ts'
import { atCoordinator } from '../sim-groups.ts'

/** The id of the group. Kafka once failed to parse its colons. */
export const GROUP = 'team:jobs:1'

/** The port of a running broker. */
export const storeOf = (c: SimCluster, at = 0): QueueStateStore =>
  must(c.running[at], 'The broker runs').broker.queueStates

/** Reads a state that must exist. */
export const stateOf = (c: SimCluster, key: QueuePartitionKey, epoch = -1): Promise<QueueState> =>
  c.client.retry(async () => {
    const state = await storeOf(c).read(key, epoch)
    if (typeof state === 'number') throw errorOf({ errorCode: state })
    return state
  })

/** Sends a request about GROUP until its coordinator gives a final response. */
export const ask = <Q, R extends { readonly errorCode: number }>(
  c: SimCluster,
  api: Pair<Q, R>,
  body: Omit<Input<Q>, 'groupId'>,
): Promise<R> =>
  atCoordinator(c, GROUP, async (broker) => {
    const request = { groupId: GROUP, ...body } as Input<Q>
    const response = await c.client.call(broker, api, api.request.max, request)
    return RETRIABLE.has(response.errorCode) ? succeeded(response) : response
  })

/** Sends a heartbeat. By default it joins with the topic `jobs`. */
export const beat = (
  c: SimCluster,
  memberId: string,
  fields?: Input<m76.ShareGroupHeartbeatRequest>,
) =>
  ask(c, Api.shareGroupHeartbeat, {
    memberId,
    subscribedTopicNames: fields?.memberEpoch === undefined ? ['jobs'] : null,
    ...fields,
  })

/** Describes GROUP. */
export const describe = (c: SimCluster) =>
  atCoordinator(c, GROUP, async (broker) => {
    const { groups } = await c.client.call(broker, Api.shareGroupDescribe, 1, { groupIds: [GROUP] })
    const group = must(groups[0], 'A response covers its request')
    return RETRIABLE.has(group.errorCode) ? succeeded(group) : group
  })

/** Returns the start offset and the lag of GROUP's partitions, as `TOPIC-PARTITION START LAG`. */
export const offsets = (c: SimCluster): Promise<string[]> =>
  atCoordinator(c, GROUP, async (broker) => {
    const body = { groups: [{ groupId: GROUP, topics: null }] }
    const { groups } = await c.client.call(broker, Api.describeShareGroupOffsets, 1, body)
    return succeeded(groups[0]).topics.flatMap(({ topicName, partitions }) =>
      partitions.map((one) => `${topicName}-${one.partitionIndex} ${one.startOffset} ${one.lag}`),
    )
  })

/** Sets the start offset of a partition. */
export const alter = (c: SimCluster, startOffset: number, partitionIndex = 0, topicName = 'jobs') =>
  ask(c, Api.alterShareGroupOffsets, {
    topics: [{ topicName, partitions: [{ partitionIndex, startOffset }] }],
  })

/** Deletes GROUP and returns the error code. */
export const deleteGroup = (c: SimCluster): Promise<number> =>
  atCoordinator(c, GROUP, async (broker) => {
    const { results } = await c.client.call(broker, Api.deleteGroups, 2, { groupsNames: [GROUP] })
    const errorCode = results[0]?.errorCode ?? -1
    return RETRIABLE.has(errorCode) ? succeeded({ errorCode }).errorCode : errorCode
  })

/** Counts the states in all share coordinators. */
export const stateCount = (c: SimCluster): Promise<number> =>
  c.client.retry(async () => {
    const { queueStates } = must(c.running[0], 'A broker runs').broker
    const collected = await (await queueStates.service()).coordinator.collect()
    if (collected.includes(null)) throw errorOf({ errorCode: 15 })
    return collected.flat().length
  })
