// Keeps a group's topology applied to the cluster's current topics. Every heartbeat asks for the
// plan, so it is computed again only if one of the topology's own topics has changed.
import type { Topology } from '../../../../wire/messages/88-streams-group-heartbeat.ts'
import { hashTopics } from '../modern/members.ts'
import type { TopicCatalog } from '../modern/types.ts'
import { keyOf, Role } from './tasks.ts'
import { inputsOf, layoutOf, topicsOf, type Layout } from './topology.ts'

/** A topology with everything that follows from it and from the topics that exist. */
export interface Plan {
  readonly topology: Topology
  readonly layout: Layout
  readonly metadataHash: number
  /** The keys of all subtopologies, in both roles. */
  readonly keys: ReadonlySet<string>
  readonly inputs: ReadonlySet<string>
  /** The key of the active tasks that read each input. */
  readonly readers: ReadonlyMap<string, string>
}

/** The cache of one group's plan. */
export class Planner {
  readonly #topics: TopicCatalog
  #plan: Plan | null = null
  #topicsVersion = -1

  constructor(topics: TopicCatalog) {
    this.#topics = topics
  }

  /** Returns the same object until the topology or one of its topics changes. */
  planOf(topology: Topology): Plan {
    const topics = this.#topics
    const version = topics.version()
    const old = this.#plan?.topology === topology ? this.#plan : null
    if (old !== null && version === this.#topicsVersion) return old
    this.#topicsVersion = version
    const metadataHash = hashTopics(topicsOf(topology).flatMap((name) => topics.byName(name) ?? []))
    if (old?.metadataHash === metadataHash) return old
    const keys = new Set<string>()
    const readers = new Map<string, string>()
    for (const subtopology of topology.subtopologies) {
      const id = subtopology.subtopologyId
      for (const role of Object.values(Role)) keys.add(keyOf(role, id))
      for (const topic of inputsOf(subtopology)) readers.set(topic, keyOf(Role.ACTIVE, id))
    }
    const layout = layoutOf(topology, (name) => topics.byName(name)?.partitions)
    const inputs = new Set(readers.keys())
    return (this.#plan = { topology, layout, metadataHash, keys, inputs, readers })
  }
}
