// A cluster id does not tell whether a source is the one that a link has followed. An emptied
// cluster, a restore and a backup all keep it. The link therefore stores a proof before it acts on
// a list of topics, and each of its connections checks that proof.
//
//   A source without the proof changes nothing here: no record, topic, group, ACL or cut.
//
// Stratalog gives a mark, which it has recorded after its topics, settings and ACLs. A later list
// with that mark lacks a topic only if it was deleted. Kafka has no marks, so some of its topics
// are witnesses by their ids. They show an emptied cluster, but prove no single deletion.
//
// A new proof says nothing about the mirrors that exist. Each is stranded until its log is found in
// that source. Until then it takes no deletion, no setting and no cut from there.
import { OperatingError } from '../../../base/errors.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import type { TopicChange } from '../../../cluster/links/decide.ts'
import type { Link, Role } from '../../../cluster/links/state.ts'
import { erasOf } from '../../../cluster/links/writers.ts'
import type { Proof, Witness } from '../ports/source.ts'
import { copiesOf } from './plan.ts'

const WITNESSES_MAX = 8

/** The source has the link's cluster id, but another history. */
export class ReplacedSourceError extends OperatingError {
  constructor(evidence: string) {
    super('refused', `The source is not the one that the link has followed: ${evidence}`)
  }
}

/** The property with a link's proof. No bucket keeps the properties of histories. */
export const proofProperty = (link: string): string => `history.link.${link}`

/** The value of that property. */
export type StoredProof = Proof & Pick<Link, 'acceptances'> & { readonly linkId: number }

/** Returns the latest proof of a link, or null if it will take any source. */
export function proofOf(image: ClusterImage, link: Link): Proof | null {
  const text = image.property(proofProperty(link.name)) ?? 'null'
  const stored = JSON.parse(text) as StoredProof | null
  const isCurrent = stored?.linkId === link.id && stored.acceptances === link.acceptances
  return isCurrent ? stored : (link.proof ?? null)
}

/**
 * Renames a cluster among the writers of a topic that has `role` in the cluster `hostId`. Another
 * history of that cluster has another registry, whose ids must not decode these records.
 */
export function withFormerWriter(role: Role, hostId: string, clusterId: string): Role {
  const eras = erasOf(role, hostId).map((era) => {
    const clusterIds = era.clusterIds.map((id) => (id === clusterId ? `${id}.former` : id))
    return { ...era, clusterIds }
  })
  return { ...role, writers: { generation: role.generation, eras } }
}

/** Strands the copies of a link. `replacedId` names a source that may have another history now. */
export const stranding = (image: ClusterImage, link: string, replacedId = ''): TopicChange[] =>
  copiesOf(image, link).map(({ topic: { name, id }, role: before }) => {
    const role = {
      ...withFormerWriter(before, image.clusterId, replacedId),
      isStranded: true,
    } as const
    return { name, id, before, role }
  })

const isAmong = (topics: readonly Witness[], { name, id }: Witness): boolean =>
  topics.some((topic) => topic.id === id && topic.name === name)

/** Throws unless one of the witnesses is among the source's topics. */
export function checkWitnesses({ witnesses }: Proof, topics: readonly Witness[]): void {
  if (witnesses.length > 0 && !witnesses.some((one) => isAmong(topics, one)))
    throw new ReplacedSourceError('it shows none of the topics by which the link knows it')
}

/** Replaces the witnesses that are gone. Kafka's own topics last longest, so they come first. */
export function nextWitnesses(known: readonly Witness[], topics: readonly Witness[]): Witness[] {
  const kept = known.filter((one) => isAmong(topics, one))
  const added = topics.filter((one) => !isAmong(kept, one))
  const rank = ({ name }: Witness): number => Number(!name.startsWith('__'))
  const all = [...kept, ...added].sort((a, b) => rank(a) - rank(b))
  return all.splice(0, WITNESSES_MAX).map(({ name, id }) => ({ name, id }))
}
