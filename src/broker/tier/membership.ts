// The tier's view of the cluster, and the assignment of bucket work that no partition owns. The
// controller writes snapshots, removes the archives of deleted topics and expires receipts. An
// intake object can span partitions, so the leader of a topic's first partition drains it.
import { KafkaError, OperatingError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import type { Calls } from '../../peer/calls.ts'

/** The parts of a cluster member that the tier uses. */
export interface TierMember {
  image(): ClusterImage
  readonly peers: Calls
  readonly controller: Pick<ControllerApi, 'setProperty' | 'alterConfigs'>
  readonly incarnation: string
  readonly isController: boolean
  readonly hasLease: boolean
  catchUp(deadlineMs: number): Promise<void>
}

const UPDATES_MAX = 16

/** Changes a property. `change` runs again after another broker's change. Throws `retry`. */
export async function updateProperty(
  member: TierMember,
  name: string,
  change: (value: string | null) => string | null,
): Promise<void> {
  let known = member.image().property(name) ?? null
  for (let attempt = 0; attempt < UPDATES_MAX; attempt++) {
    const value = change(known)
    if (value === known) return
    known = await member.controller.setProperty(name, known, value).catch((error: unknown) => {
      // The controller is away or this broker is stopping. Neither needs an operator.
      throw error instanceof KafkaError ? new OperatingError('retry', error.message, error) : error
    })
    if (known === value) return
  }
  throw new OperatingError('retry', `Cannot change ${name}: other brokers keep changing it`)
}

/** Whether other brokers are registered, live or not. */
export const hasPeers = (member: TierMember): boolean => !member.image().isAlone

/** Whether this broker drains a topic's intake. Only the controller knows that a topic is gone. */
export function drainsTopic(member: TierMember, topicId: string): boolean {
  if (!hasPeers(member)) return true
  const first = member.image().partition(topicId, 0)
  if (first === undefined) return member.isController
  return member.hasLease && first.leader === member.peers.selfId
}
