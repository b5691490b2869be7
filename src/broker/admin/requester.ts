// A broker admits a request under its own metadata, which is old if the broker is isolated. So a
// request remembers the rights that it has used, and they are judged again under confirmed metadata
// before it changes anything.
import { KafkaError } from '../../base/errors.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { authorOf, demandAuthor } from '../../cluster/security/revoked.ts'
import type { Requester } from '../../ports/upstream.ts'
import { CLUSTER_NAME } from '../../security/acl/acl.ts'
import { denialOf, type Rights } from '../../security/acl/guard.ts'

type Right = Parameters<Rights['allows']>

/** The rights of a request that may change the metadata. */
export type UsedRights = Rights & Required<Requester>

/** Returns the same rights. Their `verify` throws if one that they have allowed is gone. */
export function remembering(access: Rights): UsedRights {
  const used: Right[] = []
  const { identity, action, isEnabled } = access
  const noted = (right: Right, isAllowed: boolean): boolean => {
    if (isAllowed && isEnabled) used.push(right)
    return isAllowed
  }
  const verify = (): void => {
    const lost = used.find((right) => !access.allows(...right))
    if (lost === undefined) return
    const [operation, resourceType, name = CLUSTER_NAME] = lost
    access.record({ operation, resourceType, name }, false)
    const { errorCode, errorMessage } = denialOf(identity, operation, resourceType)
    throw new KafkaError(errorCode, errorMessage)
  }
  return {
    identity,
    action,
    isEnabled,
    allows: (...right) => noted(right, access.allows(...right)),
    check: (...right) => noted(right, access.check(...right)),
    denial(...right) {
      const denial = access.denial(...right)
      noted(right, denial === null)
      return denial
    },
    record: (attempt, isAllowed) => access.record(attempt, isAllowed),
    verify: isEnabled ? verify : undefined,
  }
}

/** Catches up with the metadata, and throws if that has ended the request's login or a right. */
export async function catchUpAs(
  by: Requester,
  {
    member,
    log,
  }: {
    readonly member: { image(): ClusterImage }
    readonly log: { readonly fresh: { catchUp(): Promise<void> } }
  },
): Promise<void> {
  const author = authorOf(member.image().security, by.identity)
  await log.fresh.catchUp()
  demandAuthor(member.image().security, author)
  by.verify?.()
}
