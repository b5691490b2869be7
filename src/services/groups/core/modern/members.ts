// The rules that the members of all modern groups share: member epochs, and the changes of topics
// that need a new assignment. Each type of group keeps its own members and assignments.
import { crc32c } from '../../../../base/crc32c.ts'
import { ErrorCode } from '../../../../base/error-codes.ts'
import type { Instant, MemberIdentity } from '../classic/types.ts'
import type { CommitScope, KnownTopic, Refusal } from './types.ts'

/** The member epoch of a heartbeat that joins [N1]. */
export const JOIN_EPOCH = 0
/** The member epoch of a heartbeat that leaves. */
export const LEAVE_EPOCH = -1
/** The member epoch of a static member that leaves and will return. */
export const STATIC_LEAVE_EPOCH = -2

/** Builds a refusal. */
export const refusal = (errorCode: number, errorMessage: string): Refusal => ({
  errorCode,
  errorMessage,
})

/**
 * Checks the epoch of a heartbeat [N2]. The previous epoch is valid if the member owns only
 * partitions that it still has, because the response with the new epoch may have been lost.
 */
export function checkEpoch(
  member: { readonly epoch: number; readonly previousEpoch: number },
  received: number,
  ownsOnlyAssigned: () => boolean,
): Refusal | null {
  if (received === member.epoch || received === JOIN_EPOCH) return null
  const isRetry = received < member.epoch && received === member.previousEpoch
  if (isRetry && ownsOnlyAssigned()) return null
  return refusal(
    ErrorCode.FENCED_MEMBER_EPOCH,
    `The member sent epoch ${received}, but its epoch is ${member.epoch}. ` +
      'It must give up its partitions and rejoin.',
  )
}

/** The ownership of a partition or an active task. */
export interface Holding {
  readonly memberId: string
  readonly epoch: number
}

/** An offset commit as `checkMemberCommit` needs it. */
export interface MemberCommit {
  readonly identity: MemberIdentity
  readonly epoch: number
  readonly isTransactional: boolean
  readonly scope: CommitScope
  readonly isGroupEmpty: boolean
  /** The member's current epoch, or undefined if the group lacks the member. */
  readonly memberEpoch: number | undefined
  /** Returns a partition's owner, and the epoch in which the owner got it. */
  readonly holdingOf: (item: CommitScope['items'][number]) => Holding | undefined
}

/** Checks a commit [N7]. An older epoch is valid for partitions held since then (KIP-1251). */
export function checkMemberCommit(commit: MemberCommit): number {
  const { identity, epoch, isTransactional, scope, memberEpoch } = commit
  if (epoch < 0 && commit.isGroupEmpty) return ErrorCode.NONE
  const isAnonymous = epoch === -1 && identity.memberId === '' && identity.instanceId === null
  if (isTransactional && isAnonymous) return ErrorCode.NONE
  if (memberEpoch === undefined) return ErrorCode.UNKNOWN_MEMBER_ID
  if (scope.isBeforeEpochs === true) return ErrorCode.UNSUPPORTED_VERSION
  const isValid = (item: CommitScope['items'][number]): boolean => {
    const holding = commit.holdingOf(item)
    // A member can lose a partition and keep its epoch while an assignment is delayed.
    if (holding !== undefined && holding.epoch > epoch) return false
    return epoch === memberEpoch || holding?.memberId === identity.memberId
  }
  if (epoch <= memberEpoch && scope.items.every(isValid)) return ErrorCode.NONE
  return ErrorCode.STALE_MEMBER_EPOCH
}

/** Whether the assignment interval has passed since wall time `lastMs`, which is 0 for never. */
export const isAssignmentDue = (lastMs: number, intervalMs: number, at: Instant): boolean =>
  at.wallMs >= lastMs + intervalMs || at.wallMs < lastMs

const utf8 = new TextEncoder()

/** The `metadataHash` of a group's topics, in any order. It is 0 for none, and below 2^53. */
export function hashTopics(topics: Iterable<KnownTopic>): number {
  let hash = 0
  for (const { topicId, partitions } of topics) {
    // A CRC is linear, so equal changes of two topics could cancel out in a plain sum.
    const crc = crc32c(utf8.encode(`${topicId}:${partitions}`)) >>> 0
    hash = (hash + crc * 2 ** 20 + (Math.imul(crc, crc | 1) >>> 12) + 1) % 2 ** 52
  }
  return hash
}
