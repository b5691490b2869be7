// Lists the source's topics for a steward. It first records all that later steps rely on: the proof
// of that source (core/lineage.ts), and the inheritance of a reversal (core/handover.ts).
import { updateProperty } from '../../../../broker/tier/membership.ts'
import { linksOf, type Link } from '../../../../cluster/links/state.ts'
import { asInherited, type Inheritance } from '../../core/handover.ts'
import { nextWitnesses, proofProperty, stranding, withFormerWriter } from '../../core/lineage.ts'
import type { StoredProof } from '../../core/lineage.ts'
import { asIn, isReserved, isSelected, withoutOwn, type SourceTopic } from '../../core/plan.ts'
import { linkProblem } from '../../core/problems.ts'
import { CHOSEN, about } from '../../core/status.ts'
import type { Problem } from '../../ports/links.ts'
import type { SourceCluster } from '../source/cluster.ts'
import type { Listing, Survey } from '../source/survey.ts'
import { commitAll, later } from '../tasks.ts'
import { inheritanceOf } from './handover.ts'
import type { StewardDeps } from './tracker.ts'

type Named = Pick<SourceTopic, 'name' | 'id'>

/** The lists of one revision of a link. */
export class Lister {
  /** Sentences on the topics that do not follow. */
  notes: readonly string[] = []
  /** Set while the source has handed topics over to a third cluster. */
  moved: Problem | null = null
  readonly #deps: StewardDeps
  readonly #link: Link
  readonly #source: SourceCluster
  readonly #survey: Survey
  #inheritance: Inheritance | null = null

  constructor(deps: StewardDeps, link: Link, source: SourceCluster, survey: Survey) {
    this.#deps = deps
    this.#link = link
    this.#source = source
    this.#survey = survey
  }

  /** Lists the topics, without the source's own. */
  async list(): Promise<Listing> {
    const { name: link, options } = this.#link
    const listing = await this.#survey.topics()
    await this.#noteProof(listing)
    this.#inheritance ??= await inheritanceOf(this.#deps, this.#source, this.#link)
    const { kept, leftOut } = this.withoutOwn(listing.topics)
    const reserved = kept.flatMap(({ name }) => (isReserved(options, name) ? name : []))
    this.notes = about(CHOSEN.leftOut, [...leftOut, ...reserved])
    const { clusterId } = this.#deps.member.image()
    const moved = kept.filter(
      ({ name, role }) =>
        role?.state === 'fenced' &&
        role.fence?.clusterId !== clusterId &&
        isSelected(options, name),
    )
    const heir = moved[0]?.role?.fence?.clusterId
    const names = moved.map(({ name }) => name)
    const [cause] = about(`The source has handed these topics to the cluster ${heir}`, names)
    this.moved = cause === undefined ? null : linkProblem('moved', link, cause)
    const topics = kept.map((topic) => asInherited(topic, this.#inheritance?.isFollowed))
    return { ...listing, topics: topics.map((topic) => this.#withWriters(topic)) }
  }

  /** An emptied or restored cluster has its old id, but is not the writer of the old records. */
  #withWriters(topic: SourceTopic): SourceTopic {
    const image = this.#deps.member.image()
    const { id, before } = asIn(image, topic.name)
    const isHeir = id === topic.role?.sourceId || before?.parting !== undefined
    if (topic.role === undefined || (this.#inheritance?.isFollowed ?? isHeir)) return topic
    const role = withFormerWriter(topic.role, this.#link.source.clusterId, image.clusterId)
    return { ...topic, role }
  }

  /** Separates the source's own topics, as of the last list. */
  withoutOwn<Topic extends Named>(topics: readonly Topic[]): ReturnType<typeof withoutOwn<Topic>> {
    return withoutOwn(this.#deps.member.image(), this.#link, topics, this.#inheritance?.ownTopics)
  }

  /** The ids of the topics to which the start time applies, or null for all. */
  async earlier(sources: readonly Named[]): Promise<readonly string[] | null> {
    const { notebook, ports } = this.#deps
    const { name, id: linkId, options } = this.#link
    const { startMs } = options
    if (startMs === null || startMs === this.#inheritance?.startMs) return []
    const known = notebook.of('earlier', this.#link)
    if (known?.startMs === startMs) return known.ids
    if (ports.clock.wallMs() < startMs) return null
    const ids = sources.map(({ id }) => id)
    await notebook.write('earlier', name, { linkId, startMs, ids })
    return ids
  }

  async #noteProof({ mark, topics: sources }: Listing): Promise<void> {
    const { member } = this.#deps
    const { name, revision, id: linkId, acceptances } = this.#link
    const known = this.#source.proof
    const topics = known === null ? stranding(member.image(), name) : []
    if (topics.length > 0) await commitAll(this.#deps, { name, revision, topics })
    const witnesses = nextWitnesses(known?.witnesses ?? [], sources)
    const proof: StoredProof = { linkId, acceptances, mark: mark ?? known?.mark, witnesses }
    if (linksOf(member.image()).get(name)?.revision !== revision)
      throw later('The link has changed')
    await updateProperty(member, proofProperty(name), () => JSON.stringify(proof))
  }
}
