// Auto-creates user topics and coordinators' topics in the background. Kafka clients get a
// retriable error in the meantime, while gateways await the result. Concurrent requests for a topic
// share one creation, and the number in flight is bounded.
import { assert } from '../../base/assert.ts'
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import type { ControllerApi } from '../../cluster/controller-api.ts'
import type { CreatedTopic, NewTopic } from '../../cluster/decide/topics.ts'
import { isHiddenTopic } from '../../cluster/topic-name.ts'
import type { BrokerSettings } from '../../config/broker-values.ts'

/** Maximum creations in flight. Further topics are skipped until the client retries. */
export const CREATIONS_MAX = 100

/** A hidden topic that holds a service's state. */
export interface InternalTopic {
  /** It needs a row in TOPIC_ROLES, because controllers and gateways must know it too. */
  readonly name: string
  /** Only its service creates it, with `createOne`, once its feature is finalized. */
  readonly isGated?: boolean
  /** The differences from the size that `offsets.topic.*` gives. */
  readonly size?: (
    settings: BrokerSettings,
  ) => Partial<Record<'partitions' | 'replicas' | 'segmentBytes' | 'quorum', number>>
  /** Replaces the settings of a compacted topic. */
  readonly configs?: NewTopic['configs']
}

/** Dependencies of TopicCreator. */
export interface TopicCreatorDeps {
  readonly controller: Pick<ControllerApi, 'createTopics'>
  readonly settings: () => BrokerSettings
  readonly brokerCount: () => number
  /** Supervises a promise. A failure is logged under `name` and is not fatal. */
  readonly background: (name: string, work: Promise<unknown>) => void
}

/** A cluster without a controller reports that itself, and the client asks again. */
function unlessRetried(error: unknown): void {
  const code = error instanceof KafkaError ? error.code : null
  if (code !== ErrorCode.REQUEST_TIMED_OUT && code !== ErrorCode.NOT_CONTROLLER) throw error
}

/** Creates topics in the background. */
export class TopicCreator {
  readonly #deps: TopicCreatorDeps
  readonly #internal = new Map<string, InternalTopic>()
  readonly #pending = new Map<string, Promise<readonly CreatedTopic[]>>()

  constructor(deps: TopicCreatorDeps) {
    this.#deps = deps
  }

  /** Adds the topics of a service. */
  declare(topics: readonly InternalTopic[]): void {
    for (const topic of topics) {
      assert(isHiddenTopic(topic.name), "Clients cannot write a service's topic")
      this.#internal.set(topic.name, topic)
    }
  }

  /** Starts creating the topics that are neither pending nor gated. Names must be valid. */
  create(names: readonly string[]): void {
    this.#start(names.filter((name) => this.#internal.get(name)?.isGated !== true))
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
    this.#deps.background('auto-create topics', work.catch(unlessRetried))
  }

  /** Creates one topic and returns the result, or null if too many creations are in flight. */
  async createOne(name: string): Promise<CreatedTopic | null> {
    this.#start([name])
    const created = await this.#pending.get(name)
    return created?.find((topic) => topic.name === name) ?? null
  }

  #spec(name: string): NewTopic {
    const defaults = { name, partitions: -1, replicas: -1, assignments: [], configs: [] }
    const topic = this.#internal.get(name)
    if (topic === undefined) return defaults
    const settings = this.#deps.settings()
    const {
      partitions = settings.offsetsPartitions,
      replicas: factor = settings.offsetsReplicas,
      segmentBytes = settings.offsetsSegmentBytes,
      quorum = 1,
    } = topic.size?.(settings) ?? {}
    const replicas = Math.max(1, Math.min(factor, this.#deps.brokerCount()))
    const isAboveMajority = quorum <= replicas && quorum > Math.floor(replicas / 2) + 1
    return {
      ...defaults,
      partitions,
      replicas,
      configs: topic.configs ?? [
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
