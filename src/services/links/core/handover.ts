// A link that ends records whose each topic and ACL is, and its reversal reads that record. A drill
// has two reversals. The first leads away from home, and the second one back:
//
//   east ──▶ west   the first link. West has topics and ACLs of its own
//   east ◀── west   away: they are left out, and all that had followed now follows west
//   east ──▶ west   home: the patterns select as at first, and west's own ACLs stay
import type { Parting } from '../../../cluster/links/state.ts'
import { aclKey, type Acl } from '../../../security/acl/acl.ts'
import type { Mark } from '../ports/source.ts'
import type { Values } from './followed.ts'
import type { SourceTopic } from './plan.ts'

/** A mirror that has become writable. */
export interface Taken {
  readonly id: string
  /** Its id in the former source. */
  readonly sourceId: string
  readonly parting: Parting
}

/** The ACLs of the source as a link has last followed them. */
export interface SeenAcls {
  /** Those that apply here as they are. */
  readonly seen: readonly Acl[]
  /** Those that stand here for a wider one of the source. */
  readonly narrowed: readonly Acl[]
  /** Those wider ones. A Handover omits them. */
  readonly wide?: readonly Acl[] | undefined
}

/** Settings of groups. */
export type GroupValues = readonly (readonly [group: string, Values])[]

/** The state of a target when its link ended. */
export interface Ownership {
  readonly linkId: number
  /** The ids of the topics that were not the link's. */
  readonly ownTopics: readonly string[]
  readonly ownAcls: readonly Acl[]
  /** The settings of groups that the link had not copied. */
  readonly ownGroups?: GroupValues | undefined
  /** The revoked subjects. */
  readonly ownRevoked?: readonly string[] | undefined
  readonly taken: readonly Taken[]
}

/** The response to a reversal. */
export interface Handover extends Omit<Ownership, 'linkId' | 'taken'>, SeenAcls {
  /** Whether the link that has ended led away from home. */
  readonly wasAway: boolean
  /** The last mark of the source that it has followed, if that gave any. */
  readonly mark?: Mark | undefined
  readonly startMs: number | null
  /** The topics that the cluster has taken over, and deleted since. */
  readonly deleted: readonly Taken[]
  /** The settings of groups, as the link has last copied them. */
  readonly groups?: GroupValues | undefined
}

/** The part of a handover that lasts as long as the reversed link. ACLs are named by `aclKey`. */
export interface Inheritance {
  readonly linkId: number
  readonly isAway: boolean
  /** Whether this is the history that the other cluster had followed. Absent if unknown. */
  readonly isFollowed?: boolean | undefined
  /** Set if the other cluster had no record of the link that has ended. */
  readonly isUninformed?: boolean
  /** The start time of the first link. It skips nothing here. */
  readonly startMs: number | null
  /** The source's own topics by id, and its own ACLs. */
  readonly ownTopics: readonly string[]
  readonly ownAcls: readonly string[]
  /** Its own settings of groups. One follows once a user has changed it there. */
  readonly ownGroups?: GroupValues | undefined
  /** The subjects that it had revoked before it took over. They do not follow. */
  readonly ownRevoked?: readonly string[] | undefined
  /** The ACLs that both clusters had. They are not narrowed away from home. */
  readonly sharedAcls: readonly string[]
  /** The ACLs that were revoked here, and that the source has kept ever since. */
  readonly revoked: readonly string[]
  /** The source's stand-ins for wider ACLs of this cluster. */
  readonly narrowed: readonly Acl[]
}

/** The warning of a reversal without a Handover. */
export const UNINFORMED =
  'The new source has deleted its link, or runs an older version. Topics that it has deleted and ' +
  'ACLs that it has revoked since it took over stay here, and would return on the way home. ' +
  "A deleted link's flags are lost too: until 'stratalog link alter', this link and its " +
  'reversals copy all groups, but no new topics, ACLs or deletions'

/** A cluster that the other has not followed may have other records at the shared offsets. */
export const partingFor = (parting: Parting, isFollowed: boolean | undefined): Parting =>
  isFollowed === false ? { ...parting, isUnproven: true } : parting

/** A source's topic as a reversed link must take it. */
export function asInherited(topic: SourceTopic, isFollowed: boolean | undefined): SourceTopic {
  const { role } = topic
  if (role?.parting === undefined) return topic
  return { ...topic, role: { ...role, parting: partingFor(role.parting, isFollowed) } }
}

/** The facts of the former source at a reversal. */
export interface Heir {
  readonly linkId: number
  readonly isFollowed: boolean | undefined
  readonly acls: readonly Acl[]
  /** Its own records from the time when it was last a target. */
  readonly ownAcls: readonly Acl[]
  readonly narrowed: readonly Acl[]
  readonly wide: SeenAcls['wide']
}

/**
 * Returns the inheritance of a reversed link, the ACLs that follow its source from now on, and the
 * stand-ins that go on following. A cluster that was emptied or set back has granted and revoked
 * nothing, so all its ACLs follow.
 */
export function inherit(
  handover: Handover | null,
  heir: Heir,
): { readonly inheritance: Inheritance } & Record<'following' | 'standIns', readonly Acl[]> {
  const { seen = [], ownAcls = [], ownTopics = [], startMs = null } = handover ?? {}
  const { linkId, isFollowed } = heir
  const isAway = handover?.wasAway !== true
  const present = new Set(heir.acls.map(aclKey))
  const has = (acl: Acl): boolean => present.has(aclKey(acl))
  const {
    narrowed = [],
    shared = [],
    revoked = [],
  } = isFollowed === false
    ? { shared: heir.acls }
    : { ...handover, ...Object.groupBy(seen, (acl) => (has(acl) ? 'shared' : 'revoked')) }
  // The wide ACLs that have followed in an earlier drill follow again, or their stand-ins here
  // would outlast them.
  const standIns = !isAway || (heir.wide && handover) ? heir.narrowed : []
  const followed = new Set([...seen, ...(heir.wide ?? [])].map(aclKey))
  const theirs = (isAway ? ownAcls : []).map(aclKey).filter((key) => !followed.has(key))
  const ours = new Set((isAway ? [] : heir.ownAcls).map(aclKey))
  const withdrawn = standIns.filter((acl) => !has(acl))
  const inheritance = {
    linkId,
    isAway,
    isFollowed,
    isUninformed: handover === null,
    startMs,
    ownTopics: isAway ? ownTopics : [],
    ownGroups: isAway ? handover?.ownGroups : [],
    ownRevoked: isAway && isFollowed !== false ? handover?.ownRevoked : [],
    ownAcls: [...theirs, ...narrowed.map(aclKey)],
    sharedAcls: isAway ? shared.map(aclKey) : [],
    revoked: [...revoked, ...withdrawn].map(aclKey),
    narrowed,
  }
  const following = shared.filter((acl) => !ours.has(aclKey(acl)))
  return { inheritance, following, standIns }
}
