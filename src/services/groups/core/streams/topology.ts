// The topology of a Streams application (KIP-1071). `topologyFault` refuses one that can never run.
// `layoutOf` derives the tasks and the partition counts of internal topics from the source topics.
// The counts equal those of Kafka's classic Streams assignor, so an application can change its
// protocol and keep its topics. Topic names are checked by the broker.
import { must } from '../../../../base/assert.ts'
import type {
  Status,
  Subtopology,
  TopicInfo,
  Topology,
} from '../../../../wire/messages/88-streams-group-heartbeat.ts'

/** The conditions that a heartbeat response reports. */
export const StatusCode = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
} as const

/** Maximum tasks of a group. One member's assignment then fits in a record. */
const TASKS_MAX = 50_000
const SUBTOPOLOGIES_MAX = 1000
const SUBTOPOLOGY_ID_LENGTH_MAX = 32
const TOPICS_MAX = 10_000
const NAMES_SHOWN_MAX = 3

/** The tasks of one subtopology. Task N reads partition N of each input topic. */
export interface TaskSet {
  readonly count: number
  readonly isStateful: boolean
  readonly inputs: readonly string[]
}

/** A topology applied to the topics that exist. */
export interface Layout {
  /** The reason why no task can run, or null. */
  readonly status: Status | null
  /** By subtopology id. Empty if there is a status. */
  readonly tasks: ReadonlyMap<string, TaskSet>
  /** The partition counts of internal topics. Empty if there is a status. */
  readonly partitions: ReadonlyMap<string, number>
  /** The internal topics to create, with their partition counts. */
  readonly missing: readonly TopicInfo[]
}

/** Returns the partition count of a topic, or undefined if it does not exist. */
export type PartitionsOf = (topic: string) => number | undefined

const namesOf = (topics: readonly TopicInfo[]): string[] => topics.map(({ name }) => name)

const internalTopicsOf = (subtopology: Subtopology): TopicInfo[] =>
  subtopology.repartitionSourceTopics.concat(subtopology.stateChangelogTopics)

/** The topics that a subtopology reads. */
export const inputsOf = (subtopology: Subtopology): string[] =>
  subtopology.sourceTopics.concat(namesOf(subtopology.repartitionSourceTopics))

/** Every topic that a topology names, once. */
export function topicsOf({ subtopologies }: Topology): string[] {
  const names = subtopologies.flatMap((each) =>
    each.sourceTopics.concat(each.repartitionSinkTopics, namesOf(internalTopicsOf(each))),
  )
  return [...new Set(names)]
}

/** Joins the first few items and counts the others. */
export function summary(items: readonly string[]): string {
  const others = items.length - NAMES_SHOWN_MAX
  const shown = items.slice(0, NAMES_SHOWN_MAX).join(', ')
  return others > 0 ? `${shown} and ${others} additional topics` : shown
}

/** Returns the message for STREAMS_INVALID_TOPOLOGY, or null. The other functions require null. */
export function topologyFault(topology: Topology): string | null {
  const { epoch, subtopologies } = topology
  if (epoch < 0) return 'The topology epoch must not be negative.'
  if (subtopologies.length > SUBTOPOLOGIES_MAX) {
    return `A topology may have at most ${SUBTOPOLOGIES_MAX} subtopologies.`
  }
  if (subtopologies.reduce((sum, each) => sum + referencesOf(each), 0) > TOPICS_MAX) {
    return `A topology may refer to topics at most ${TOPICS_MAX} times.`
  }
  if (new Set(subtopologies.map((each) => each.subtopologyId)).size < subtopologies.length) {
    return 'Two subtopologies have the same id.'
  }
  for (const subtopology of subtopologies) {
    const fault = subtopologyFault(subtopology)
    if (fault !== null) return fault
  }
  // Offsets are per partition, so two readers would overwrite each other's. The rule also keeps a
  // small request from multiplying a few partitions into many tasks.
  const inputs = subtopologies.flatMap(inputsOf).sort()
  const shared = inputs.find((name, at) => name === inputs[at + 1])
  if (shared !== undefined) return `Topic ${shared} is read twice.`
  const counts = repartitionCounts(topology, () => 1)
  const unknown = subtopologies
    .flatMap((each) => namesOf(each.repartitionSourceTopics).concat(each.repartitionSinkTopics))
    .find((name) => !counts.has(name))
  if (unknown === undefined) return null
  return `No source topic leads to repartition topic ${unknown}: it has no writer, or is in a loop.`
}

const referencesOf = (subtopology: Subtopology): number =>
  subtopology.copartitionGroups.reduce(
    (sum, group) => sum + 1 + group.sourceTopics.length + group.repartitionSourceTopics.length,
    subtopology.sourceTopics.length +
      subtopology.repartitionSinkTopics.length +
      internalTopicsOf(subtopology).length,
  )

function subtopologyFault(subtopology: Subtopology): string | null {
  const { subtopologyId: id, sourceTopics, repartitionSourceTopics } = subtopology
  if (id.length > SUBTOPOLOGY_ID_LENGTH_MAX) {
    return `A subtopology id may have at most ${SUBTOPOLOGY_ID_LENGTH_MAX} characters.`
  }
  for (const { name, partitions } of subtopology.stateChangelogTopics) {
    if (partitions === 0) continue
    const rule = `Changelog topic ${name} must have an undefined partition count`
    return `${rule}, but it is set to ${partitions}.`
  }
  for (const { name, partitions } of repartitionSourceTopics) {
    if (partitions >= 0 && partitions <= TASKS_MAX) continue
    return `Repartition topic ${name} cannot have ${partitions} partitions.`
  }
  if (inputsOf(subtopology).length === 0) return `No source topics found for subtopology ${id}`
  const isInRange = subtopology.copartitionGroups.every(
    (group) =>
      group.sourceTopics.every((at) => at in sourceTopics) &&
      group.repartitionSourceTopics.every((at) => at in repartitionSourceTopics),
  )
  return isInRange ? null : `A copartition group of subtopology ${id} refers to no topic.`
}

const largest = (topics: readonly string[], partitionsOf: PartitionsOf): number =>
  topics.reduce((count, topic) => Math.max(count, partitionsOf(topic) ?? 0), 0)

/**
 * A repartition topic without a count of its own is as wide as the widest known input of its first
 * writer. The order of the writers matters, and ids are decimal numbers.
 */
function repartitionCounts(topology: Topology, partitionsOf: PartitionsOf): Map<string, number> {
  const counts = new Map<string, number>()
  for (const { repartitionSourceTopics } of topology.subtopologies) {
    for (const { name, partitions } of repartitionSourceTopics) {
      if (partitions > 0) counts.set(name, partitions)
    }
  }
  const writers = topology.subtopologies
    .toSorted((a, b) => Number(a.subtopologyId) - Number(b.subtopologyId))
    .map(({ sourceTopics, repartitionSourceTopics, repartitionSinkTopics: sinks }) => {
      const inputs = namesOf(repartitionSourceTopics)
      const fixed = largest(inputs, (name) => counts.get(name))
      return { inputs, sinks, width: Math.max(fixed, largest(sourceTopics, partitionsOf)) }
    })
  const readers = new Map(writers.flatMap((one) => one.inputs.map((name) => [name, one] as const)))
  const waiting = new Set(writers)
  for (let before = Infinity; waiting.size < before;) {
    before = waiting.size
    for (const writer of waiting) {
      const { sinks, width } = writer
      if (width === 0) continue
      waiting.delete(writer)
      for (const sink of sinks) {
        if (counts.has(sink)) continue
        counts.set(sink, width)
        const reader = readers.get(sink)
        if (reader !== undefined) reader.width = Math.max(reader.width, width)
      }
    }
  }
  return counts
}

/** Gives the topics of each copartition group one count. Returns the conflict, or null. */
function copartition(
  { subtopologies }: Topology,
  counts: Map<string, number>,
  countOf: PartitionsOf,
): string | null {
  for (const { copartitionGroups, sourceTopics, repartitionSourceTopics } of subtopologies) {
    for (const group of copartitionGroups) {
      const internal = group.repartitionSourceTopics.flatMap(
        (at) => repartitionSourceTopics[at] ?? [],
      )
      const fixed = group.sourceTopics
        .flatMap((at) => sourceTopics[at] ?? [])
        .concat(namesOf(internal.filter(({ partitions }) => partitions > 0)))
      const count = largest(fixed.length > 0 ? fixed : namesOf(internal), countOf)
      const odd = fixed.find((name) => countOf(name) !== count)
      if (odd !== undefined) {
        const widest = fixed.find((name) => countOf(name) === count) ?? odd
        const pair = [odd, widest].sort().map((name) => `${name}=${countOf(name) ?? 0}`)
        return `Following topics do not have the same number of partitions: [{${pair.join(', ')}}]`
      }
      for (const { name, partitions } of internal) if (partitions === 0) counts.set(name, count)
    }
  }
  return null
}

const blocked = (statusCode: number, statusDetail: string, missing: TopicInfo[] = []): Layout => ({
  status: { statusCode, statusDetail },
  tasks: new Map(),
  partitions: new Map(),
  missing,
})

const mispartitioned = (detail: string): Layout =>
  blocked(StatusCode.INCORRECTLY_PARTITIONED_TOPICS, detail)

/** Applies a topology to the topics that exist. */
export function layoutOf(topology: Topology, partitionsOf: PartitionsOf): Layout {
  const { subtopologies } = topology
  const sources = new Set(subtopologies.flatMap((each) => each.sourceTopics))
  const absent = [...sources].filter((name) => partitionsOf(name) === undefined).sort()
  if (absent.length > 0) {
    const detail = `Source topics ${summary(absent)} are missing.`
    return blocked(StatusCode.MISSING_SOURCE_TOPICS, detail)
  }
  const partitions = repartitionCounts(topology, partitionsOf)
  const countOf: PartitionsOf = (name) => partitionsOf(name) ?? partitions.get(name)
  const conflict = copartition(topology, partitions, countOf)
  if (conflict !== null) return mispartitioned(conflict)

  const tasks = new Map<string, TaskSet>()
  let total = 0
  for (const subtopology of subtopologies) {
    const { subtopologyId, stateChangelogTopics } = subtopology
    const inputs = inputsOf(subtopology)
    const count = largest(inputs, countOf)
    tasks.set(subtopologyId, { count, isStateful: stateChangelogTopics.length > 0, inputs })
    for (const { name } of stateChangelogTopics) partitions.set(name, count)
    total += count
  }
  if (total > TASKS_MAX) {
    return mispartitioned(`The topology has ${total} tasks, and at most ${TASKS_MAX} are allowed.`)
  }

  const missing = new Map<string, TopicInfo>()
  for (const topic of subtopologies.flatMap(internalTopicsOf)) {
    const { name } = topic
    const expected = must(partitions.get(name), 'An internal topic has no partition count')
    const found = partitionsOf(name)
    if (found === undefined) missing.set(name, { ...topic, partitions: expected })
    else if (found !== expected) {
      const problem = `Existing topic ${name} has different number of partitions`
      return mispartitioned(`${problem}: expected ${expected}, found ${found}`)
    }
  }
  if (missing.size === 0) return { status: null, tasks, partitions, missing: [] }
  const detail = `Internal topics are missing: ${summary([...missing.keys()])}`
  return blocked(StatusCode.MISSING_INTERNAL_TOPICS, detail, [...missing.values()])
}
