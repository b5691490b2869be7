// The effects of links on partitions. They follow from the metadata, so they hold from a broker's
// start on, before the service has loaded.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { Shared } from '../../../broker/assembly/declaration.ts'
import type { WritePolicy } from '../../../broker/policies/appends.ts'
import type { Hold } from '../../../broker/policies/holds.ts'
import { topicsAmong } from '../../../cluster/json-values.ts'
import { Owner, isCopy, roleOf, unsettledFrom, writeRefusal } from '../../../cluster/links/state.ts'

/** Closes mirrors, and the topics that a link has moved to another cluster. */
export const LINK_WRITES: WritePolicy = {
  rulesOf(image, topicId) {
    const role = roleOf(image, topicId)
    if (role === undefined) return null
    const message = writeRefusal(image, topicId)
    if (message === null) return { copied: role.parting }
    const isDraining = role.state === 'fenced' && role.isDraining === true
    const code = ErrorCode.POLICY_VIOLATION
    return { readOnly: { code, message, isCopy: isCopy(role), isDraining } }
  },
  changedBy: ({ scopedConfigs }) => topicsAmong(scopedConfigs, Owner.role),
}

/** A failover may take a mirror's records back, so it waits until its link has reported the cut. */
export const linkHold = (
  { member }: Shared,
  loaded: () => Required<Pick<Hold, 'compactionLimit'>> | null,
): Hold => ({
  compactionLimit: (replica) =>
    loaded()?.compactionLimit(replica) ??
    (isCopy(roleOf(member.image(), replica.identity.topicId)) ? 0 : Infinity),
  purgeLimit: ({ identity: { topicId, index } }) => unsettledFrom(member.image(), topicId, index),
})
