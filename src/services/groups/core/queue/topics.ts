// The topics for which a queue group has state in the queue coordinators. The group records each
// intent before the broker acts on it, so a successor can finish the work and no state is orphaned.
//
//   absent ──claim──▶ initializing ──created──▶ initialized ──claim of new partitions──▶ …
//   any state ──release──▶ deleting ──deleted──▶ absent, or initializing if claimed meanwhile
import * as records from '../../../../wire/messages/internal/share-group.ts'
import type { GroupHost, KnownTopic } from '../modern/types.ts'

const RECORD = 15
const schema = records.shareGroupStatePartitionMetadataValue

interface Entry {
  readonly topicName: string
  /** Partitions [0, ready) have state, and [ready, claimed) may have it. */
  ready: number
  claimed: number
  isDeleting: boolean
}

/** A step for the queue coordinators: to delete or to create the state of partitions [from, to). */
export interface StateWork {
  readonly topicId: string
  readonly deletes: boolean
  readonly from: number
  readonly to: number
  /** The partitions from here on are new to the group. */
  readonly ready: number
}

const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, at) => from + at)

/** The topics of one queue group. Each change writes the group's record of them. */
export class StateTopics {
  /** Changes with every change. */
  version = 0
  readonly #host: GroupHost
  readonly #entries = new Map<string, Entry>()
  readonly #doubted = new Set<string>()
  #isSettled = false

  constructor(host: GroupHost) {
    this.#host = host
    const stored = host.read(RECORD, schema).get('')
    for (const topic of stored?.initializedTopics ?? []) {
      const entry = this.#entry(topic.topicId, topic.topicName)
      entry.ready = entry.claimed = topic.partitions.length
    }
    for (const topic of stored?.initializingTopics ?? []) {
      this.#entry(topic.topicId, topic.topicName).claimed += topic.partitions.length
    }
    for (const topic of stored?.deletingTopics ?? []) {
      this.#entry(topic.topicId, topic.topicName).isDeleting = true
    }
  }

  /** The ids of the topics that have or may have state. */
  ids(): string[] {
    return [...this.#entries.keys()]
  }

  /** The number of a topic's partitions that have state, and so may be assigned. */
  readyCount(topicId: string): number {
    return this.#entries.get(topicId)?.ready ?? 0
  }

  /** Asks for state in all partitions of the topics. */
  claim(topics: readonly KnownTopic[]): void {
    const wanted = topics.filter(
      ({ topicId, partitions }) => partitions > (this.#entries.get(topicId)?.claimed ?? 0),
    )
    for (const { topicId, topic, partitions } of wanted) {
      this.#entry(topicId, topic).claimed = partitions
    }
    if (wanted.length > 0 || this.ids().some((id) => this.#isDeleted(id))) this.#store()
  }

  /** Asks for the deletion of the topics' state. */
  release(topicIds: readonly string[]): void {
    for (const topicId of topicIds) {
      const entry = this.#entries.get(topicId)
      if (entry !== undefined) Object.assign(entry, { ready: 0, claimed: 0, isDeleting: true })
    }
    this.#store()
  }

  /** Asks to create the topics' state where it has gone missing, as it may in a restore. */
  doubt(topicIds: readonly string[]): void {
    for (const topicId of topicIds) if (this.readyCount(topicId) > 0) this.#doubted.add(topicId)
    this.#isSettled = false
  }

  /** Returns the next step of each topic that has one. */
  work(): StateWork[] {
    if (this.#isSettled) return []
    const work = [...this.#entries].flatMap(([topicId, { ready, claimed, isDeleting }]) => {
      const to = isDeleting ? (this.#host.topics.byId(topicId)?.partitions ?? 0) : claimed
      const from = this.#doubted.has(topicId) ? 0 : ready
      return isDeleting || from < to ? { topicId, deletes: isDeleting, from, to, ready } : []
    })
    this.#isSettled = work.length === 0
    return work
  }

  /** Records that the queue coordinators have made steps durable. */
  finish(done: readonly StateWork[]): void {
    for (const { topicId, deletes, from, to } of done) {
      if (from === 0) this.#doubted.delete(topicId)
      const entry = this.#entries.get(topicId)
      if (entry?.isDeleting !== deletes) continue
      if (deletes) entry.isDeleting = false
      else entry.ready = Math.min(Math.max(entry.ready, to), entry.claimed)
    }
    this.#store()
  }

  #entry(topicId: string, topicName: string): Entry {
    const entry = this.#entries.get(topicId) ?? {
      topicName,
      ready: 0,
      claimed: 0,
      isDeleting: false,
    }
    this.#entries.set(topicId, entry)
    return entry
  }

  #isDeleted(topicId: string): boolean {
    return this.#host.topics.byId(topicId) === undefined
  }

  #store(): void {
    // The queue coordinators drop the state of a deleted topic by themselves.
    for (const [topicId, { claimed, isDeleting }] of this.#entries) {
      if (this.#isDeleted(topicId) || (claimed === 0 && !isDeleting)) this.#entries.delete(topicId)
    }
    const topics = Array.from(this.#entries, ([topicId, entry]) => ({ topicId, ...entry }))
    const listed = (partitionsOf: (entry: Entry) => number[]) =>
      topics
        .map((topic) => ({ ...topic, partitions: partitionsOf(topic) }))
        .filter(({ partitions }) => partitions.length > 0)
    this.#host.put(RECORD, null, schema, {
      initializingTopics: listed(({ ready, claimed }) => range(ready, claimed)),
      initializedTopics: listed(({ ready }) => range(0, ready)),
      deletingTopics: topics.filter(({ isDeleting }) => isDeleting),
    })
    this.#isSettled = false
    this.version++
  }
}
