// The entrance to the state of queue partitions, and the only part of it that every broker loads.
// It loads the service once the coordinators' topic exists or a caller needs it.
import { OPTIONAL } from '../../../../broker/assembly/optional.ts'
import { QUEUE_FEATURE } from '../../../../cluster/decide/features.ts'
import type { ImageDelta } from '../../../../cluster/image-delta.ts'
import { QUEUE_STATE_TOPIC } from '../../../../cluster/topic-name.ts'
import type { KeyValue } from '../../../../coordinator/batches.ts'
import type { QueuePartitionKey, QueueState, QueueStateStore } from '../../ports/state.ts'
import type { QueueStateDeps } from './context.ts'
import type { QueueStateService } from './service.ts'

/** The queue coordinators of the cluster, as one broker sees them. */
export class QueueStates implements QueueStateStore {
  readonly #deps: QueueStateDeps
  #onReset: (key: QueuePartitionKey) => void = () => undefined
  #loading: Promise<QueueStateService> | null = null
  #service: QueueStateService | null = null
  #isClosed = false

  constructor(deps: QueueStateDeps) {
    this.#deps = deps
  }

  get #isInUse(): boolean {
    return this.#deps.member.image().topicByName(QUEUE_STATE_TOPIC) !== undefined
  }

  async start(): Promise<void> {
    if (this.#isInUse) await this.service()
  }

  onMetadata({ removedTopics }: ImageDelta): void {
    this.#service?.coordinator.follow(removedTopics.length > 0)
    if (this.#loading !== null || !this.#isInUse) return
    this.#deps.supervisor.watch('load the share coordinator', this.service())
  }

  close(): void {
    this.#isClosed = true
    this.#service?.coordinator.runtime.close()
  }

  /** Returns the service. Loading it stores nothing. */
  service(): Promise<QueueStateService> {
    return (this.#loading ??= OPTIONAL.queueState().then(({ startQueueState }) => {
      this.#service = startQueueState(this.#deps, (key) => this.#onReset(key))
      if (this.#isClosed) this.close()
      return this.#service
    }))
  }

  /** Like `service`, but throws UNSUPPORTED_VERSION while the cluster lacks queue groups. */
  async offered(): Promise<QueueStateService> {
    const { gates } = this.#deps
    if (gates.level(QUEUE_FEATURE) === 0) await gates.open(QUEUE_FEATURE)
    return this.service()
  }

  /** Returns the states for a snapshot. See `QueueCoordinator.archive`. */
  async archive(previous: () => Promise<readonly KeyValue[]>): Promise<KeyValue[]> {
    return this.#isInUse ? (await this.service()).coordinator.archive(previous) : []
  }

  async read(key: QueuePartitionKey, leaderEpoch: number): Promise<QueueState | number> {
    return (await this.service()).read(key, leaderEpoch)
  }

  async write(key: QueuePartitionKey, change: QueueState): Promise<number> {
    return (await this.service()).write(key, change)
  }

  async attach(groupId: string, topicId: string): Promise<number> {
    return (await this.service()).attach(groupId, topicId)
  }

  /** Yields the start offsets that this broker coordinates. */
  *starts(): Generator<readonly [QueuePartitionKey, number], void, undefined> {
    for (const shard of this.#service?.coordinator.runtime.states() ?? []) yield* shard.starts()
  }

  onReset(listener: (key: QueuePartitionKey) => void): void {
    this.#onReset = listener
  }
}
