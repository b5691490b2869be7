// The tier's view of the cluster, and the assignment of bucket work that no partition owns. The
// controller writes snapshots, removes the archives of deleted topics and expires receipts. An
// intake object can span partitions, so the leader of a topic's first partition drains it.
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { Peers } from '../../peer/peers.ts'

/** The parts of a cluster member that the tier uses. */
export interface TierMember {
  image(): ClusterImage
  readonly peers: Pick<Peers, 'selfId' | 'handle' | 'call' | 'callHere'>
  readonly controller: Pick<ControllerApi, 'setProperty' | 'alterConfigs'>
  readonly isController: boolean
  readonly hasLease: boolean
}

/** Whether other brokers are registered, live or not. */
export const hasPeers = (member: TierMember): boolean => !member.image().isAlone

/** Starts the name of the property that gives a topic's id after a restore has replaced it. */
export const SUCCESSOR_PROPERTY = 'successor/'

/** The present id of a topic. Gateways fill the intake under the id that they know. */
export const presentId = (member: TierMember, topicId: string): string =>
  member.image().property(SUCCESSOR_PROPERTY + topicId) ?? topicId

/** Whether this broker drains a topic's intake. Only the controller knows that a topic is gone. */
export function drainsTopic(member: TierMember, topicId: string): boolean {
  if (!hasPeers(member)) return true
  const first = member.image().partition(topicId, 0)
  if (first === undefined) return member.isController
  return member.hasLease && first.leader === member.peers.selfId
}
