// Questions that the membership tests ask of a simulated cluster.
import { must } from '../../../src/base/assert.ts'
import type { ClusterMember } from '../../../src/cluster/member/cluster-member.ts'
import type { SimCluster } from '../../simulator/cluster.ts'
import type { Machine } from '../../simulator/machine.ts'

/** The member of a machine whose broker has started. */
export const memberOf = (machine: Machine): ClusterMember => machine.broker.member

/** The running controller. */
export const controllerOf = (cluster: SimCluster): Machine =>
  must(
    cluster.running.find((machine) => memberOf(machine).isController),
    'The cluster has a controller',
  )

/** A running broker other than the controller. */
export const followerOf = (cluster: SimCluster): Machine =>
  must(
    cluster.running.find((machine) => !memberOf(machine).isController),
    'The cluster has a follower',
  )

/** Creates a topic through a broker and returns the error code. */
export async function create(
  via: Machine,
  name: string,
  partitions = 1,
  replicas = 1,
): Promise<number | undefined> {
  const topic = { name, partitions, replicas, assignments: [], configs: [] }
  return (await memberOf(via).controller.createTopics([topic], false))[0]?.code
}

/** Waits until all running brokers agree that exactly they are live and that `voters` vote. */
export const settled = (cluster: SimCluster, voters: readonly number[]): Promise<void> =>
  cluster.until(() => {
    const live = cluster.running.map(({ id }) => id).join()
    const members = cluster.running.map(memberOf)
    return (
      members.some(({ isController }) => isController) &&
      members.every(
        (member) =>
          member.hasLease &&
          member.voters.join() === voters.join() &&
          member
            .image()
            .liveBrokers()
            .map(({ id }) => id)
            .join() === live,
      )
    )
  })
