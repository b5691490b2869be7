// Group requests for tests on a simulated cluster. They find the coordinator and retry.
import { Api } from '../../broker/requests.ts'
import { succeeded } from '../../simulator/client.ts'
import type { SimCluster } from '../../simulator/cluster.ts'

/** Enough groups to reach every coordinator. */
export const GROUPS: readonly string[] = ['a', 'b', 'c', 'd', 'e', 'f']

/** Sends a request to a group's coordinator until it succeeds. */
export const atCoordinator = <T>(
  { client }: SimCluster,
  groupId: string,
  send: (broker: number) => Promise<T>,
): Promise<T> => client.retry(async () => send(await client.coordinatorOf(groupId)))

/** Sends one commit for partition 0 of `orders` and returns its error code. */
export async function commitAt(
  { client }: SimCluster,
  broker: number,
  groupId: string,
  committedOffset: number,
): Promise<number> {
  const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset }] }]
  const response = await client.call(broker, Api.offsetCommit, 8, { groupId, topics })
  return response.topics[0]?.partitions[0]?.errorCode ?? -1
}

/** Commits an offset for partition 0 of `orders`. */
export const commit = (c: SimCluster, groupId: string, offset: number): Promise<unknown> =>
  atCoordinator(c, groupId, async (broker) =>
    succeeded({ errorCode: await commitAt(c, broker, groupId, offset) }),
  )

/** Returns all committed offsets of a group. */
export const committed = (c: SimCluster, groupId: string): Promise<number[]> =>
  atCoordinator(c, groupId, async (broker) => {
    const response = await c.client.call(broker, Api.offsetFetch, 7, { groupId, topics: null })
    const partitions = succeeded(response).topics.flatMap((topic) => topic.partitions)
    return partitions.map(({ committedOffset }) => committedOffset)
  })
