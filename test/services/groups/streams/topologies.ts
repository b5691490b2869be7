// Builders of Streams topologies for tests.
import type {
  Subtopology,
  TopicInfo,
  Topology,
} from '../../../../src/wire/messages/88-streams-group-heartbeat.ts'

/** Returns an internal topic. */
export const internal = (name: string, partitions = 0): TopicInfo => ({
  name,
  partitions,
  replicationFactor: 0,
  topicConfigs: [],
})

/** Returns a topology whose subtopologies have the ids 0, 1 and so on. */
export const topologyOf = (...parts: readonly Partial<Subtopology>[]): Topology => ({
  epoch: 0,
  subtopologies: parts.map((part, index) => ({
    subtopologyId: String(index),
    sourceTopics: [],
    sourceTopicRegex: [],
    stateChangelogTopics: [],
    repartitionSinkTopics: [],
    repartitionSourceTopics: [],
    copartitionGroups: [],
    ...part,
  })),
})

/** Reads `lines`, repartitions through `words` and keeps a store in `counts`. */
export const WORD_COUNT: Topology = topologyOf(
  { sourceTopics: ['lines'], repartitionSinkTopics: ['words'] },
  {
    repartitionSourceTopics: [internal('words')],
    stateChangelogTopics: [
      { ...internal('counts'), topicConfigs: [{ key: 'cleanup.policy', value: 'compact' }] },
    ],
  },
)
