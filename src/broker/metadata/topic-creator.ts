// Auto-creates user topics and coordinators' topics in the background. Kafka clients get a
// retriable error in the meantime, while gateways await the result. Concurrent requests for a topic
// share one creation, and the number in flight is bounded.
import { MiB } from '../../base/units.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { CreatedTopic, NewTopic } from '../../cluster/decide/topics.ts'
import {
  HTTP_TRANSACTIONS_TOPIC,
  OFFSETS_TOPIC,
  QUEUE_STATE_TOPIC,
  TOPIC_ROLES,
  TRANSACTIONS_TOPIC,
} from '../../cluster/topic-name.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'

export { OFFSETS_TOPIC }

/** Maximum creations in flight. Further topics are skipped until the client retries. */
export const CREATIONS_MAX = 100

/** Their services create these topics with `createOne`, once their feature is finalized. */
const GATED = [TRANSACTIONS_TOPIC, HTTP_TRANSACTIONS_TOPIC, QUEUE_STATE_TOPIC]

/** The number of brokers that can run HTTP transactions at the same time. */
export const HTTP_TRANSACTIONS_PARTITIONS = 8
const RECEIPTS_SETTINGS = Object.entries({
  'cleanup.policy': 'delete',
  'retention.ms': 86_400_000,
  'retention.bytes': 32 * MiB,
  'segment.bytes': 8 * MiB,
  'remote.storage.enable': false,
}).map(([name, value]) => ({ name, value: String(value) }))

/** Dependencies of TopicCreator. */
export interface TopicCreatorDeps {
  readonly controller: Pick<ControllerApi, 'createTopics'>
  readonly settings: () => BrokerSettings
  readonly brokerCount: () => number
  /** Supervises a promise. A failure is logged under `name` and is not fatal. */
  readonly background: (name: string, work: Promise<unknown>) => void
}

/** Creates topics in the background. */
export class TopicCreator {
  readonly #deps: TopicCreatorDeps
  readonly #pending = new Map<string, Promise<readonly CreatedTopic[]>>()

  constructor(deps: TopicCreatorDeps) {
    this.#deps = deps
  }

  /** Starts creating the topics that are neither pending nor gated. Names must be valid. */
  create(names: readonly string[]): void {
    this.#start(names.filter((name) => !GATED.includes(name)))
  }

  #start(names: readonly string[]): void {
    const wanted = names.filter((name) => !this.#pending.has(name))
    const started = wanted.slice(0, Math.max(0, CREATIONS_MAX - this.#pending.size))
    if (started.length === 0) return
    const topics = started.map((name) => this.#spec(name))
    const work = this.#deps.controller.createTopics(topics, false).finally(() => {
      for (const name of started) this.#pending.delete(name)
    })
    for (const name of started) this.#pending.set(name, work)
    this.#deps.background('auto-create topics', work)
  }

  /** Creates one topic and returns the result, or null if too many creations are in flight. */
  async createOne(name: string): Promise<CreatedTopic | null> {
    this.#start([name])
    const created = await this.#pending.get(name)
    return created?.find((topic) => topic.name === name) ?? null
  }

  #spec(name: string): NewTopic {
    const defaults = { name, partitions: -1, replicas: -1, assignments: [], configs: [] }
    if (name === HTTP_TRANSACTIONS_TOPIC) {
      const partitions = HTTP_TRANSACTIONS_PARTITIONS
      return { ...this.#spec(TRANSACTIONS_TOPIC), name, partitions, configs: RECEIPTS_SETTINGS }
    }
    if (TOPIC_ROLES.get(name) !== 'coordinator') return defaults
    const settings = this.#deps.settings()
    const [partitions, factor, segmentBytes, quorum] =
      name === TRANSACTIONS_TOPIC
        ? [
            settings.transactionsPartitions,
            settings.transactionsReplicas,
            settings.transactionsSegmentBytes,
            settings.transactionsQuorum,
          ]
        : [settings.offsetsPartitions, settings.offsetsReplicas, settings.offsetsSegmentBytes, 1]
    const replicas = Math.max(1, Math.min(factor, this.#deps.brokerCount()))
    const isAboveMajority = quorum <= replicas && quorum > Math.floor(replicas / 2) + 1
    return {
      ...defaults,
      partitions,
      replicas,
      configs: [
        { name: 'cleanup.policy', value: 'compact' },
        { name: 'compression.type', value: 'producer' },
        { name: 'segment.bytes', value: String(segmentBytes) },
        ...(isAboveMajority ? [{ name: 'min.insync.replicas', value: String(quorum) }] : []),
        // A controller of an earlier version does not add this itself.
        { name: 'ack.after', value: 'fsync' },
      ],
    }
  }
}
