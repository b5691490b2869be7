// A cluster id does not tell whether a source is the one that a link has followed. An emptied
// cluster, a restore and a backup all keep it. The link therefore stores a proof before it acts on
// a list of topics, and each of its connections checks that proof.
//
//   A source without the proof changes nothing here: no record, topic, group, ACL or cut.
//
// Stratalog gives a mark, which it has recorded after it created the listed topics. A later list
// with that mark lacks a topic only if it was deleted. Kafka has no marks, so some of its topics
// are witnesses by their ids. They show an emptied cluster, but prove no single deletion.
import { OperatingError } from '../../../base/errors.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import type { Link } from '../../../cluster/links/state.ts'
import type { Mark } from '../ports/source.ts'

/** A topic of the source. */
export interface Witness {
  readonly name: string
  readonly id: string
}

/** The evidence of the source that a link has followed. */
export interface Proof {
  readonly linkId: number
  readonly mark?: Mark | undefined
  readonly witnesses: readonly Witness[]
}

const WITNESSES_MAX = 8

/** The source has the link's cluster id, but another history. */
export class ReplacedSourceError extends OperatingError {
  constructor(evidence: string) {
    super('refused', `The source is not the one that the link has followed: ${evidence}`)
  }
}

/** The property with a link's proof. No bucket keeps the properties of histories. */
export const proofProperty = (link: string): string => `history.link.${link}`

/** Returns the stored proof of a link, or null before its first contact. */
export function proofOf(image: ClusterImage, { name, id }: Link): Proof | null {
  const proof = JSON.parse(image.property(proofProperty(name)) ?? 'null') as Proof | null
  return proof?.linkId === id ? proof : null
}

const isAmong = (topics: readonly Witness[], { name, id }: Witness): boolean =>
  topics.some((topic) => topic.id === id && topic.name === name)

/** Throws unless one of the witnesses is among the source's topics. */
export function checkWitnesses({ witnesses }: Proof, topics: readonly Witness[]): void {
  if (witnesses.length > 0 && !witnesses.some((one) => isAmong(topics, one)))
    throw new ReplacedSourceError('it shows none of the topics by which the link knows it')
}

/** Replaces the witnesses that are gone. Nobody deletes Kafka's own topics, so they come first. */
export function nextWitnesses(known: readonly Witness[], topics: readonly Witness[]): Witness[] {
  const kept = known.filter((one) => isAmong(topics, one))
  const added = topics.filter((one) => !isAmong(kept, one))
  const rank = ({ name }: Witness): number => Number(!name.startsWith('__'))
  const all = [...kept, ...added].sort((a, b) => rank(a) - rank(b))
  return all.splice(0, WITNESSES_MAX).map(({ name, id }) => ({ name, id }))
}
