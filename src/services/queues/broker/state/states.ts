// The entrance to the state of share partitions, and the only part of it that every broker loads.
// It loads the service once the coordinators' topic exists or a caller needs it.
import { OPTIONAL } from '../../../../broker/assembly/optional.ts'
import { SHARE_FEATURE } from '../../../../cluster/decide/features.ts'
import type { ImageDelta } from '../../../../cluster/image-delta.ts'
import { SHARE_STATE_TOPIC } from '../../../../cluster/topic-name.ts'
import type { KeyValue } from '../../../../coordinator/batches.ts'
import type { SharePartitionKey, ShareState, ShareStateStore } from '../../ports/state.ts'
import type { ShareStateDeps } from './context.ts'
import type { ShareStateService } from './service.ts'

/** The share coordinators of the cluster, as one broker sees them. */
export class ShareStates implements ShareStateStore {
  readonly #deps: ShareStateDeps
  #onReset: (key: SharePartitionKey) => void = () => undefined
  #loading: Promise<ShareStateService> | null = null
  #service: ShareStateService | null = null
  #isClosed = false

  constructor(deps: ShareStateDeps) {
    this.#deps = deps
  }

  get #isInUse(): boolean {
    return this.#deps.member.image().topicByName(SHARE_STATE_TOPIC) !== undefined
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
  service(): Promise<ShareStateService> {
    return (this.#loading ??= OPTIONAL.shareState().then(({ startShareState }) => {
      this.#service = startShareState(this.#deps, (key) => this.#onReset(key))
      if (this.#isClosed) this.close()
      return this.#service
    }))
  }

  /** Like `service`, but throws UNSUPPORTED_VERSION while the cluster lacks share groups. */
  async offered(): Promise<ShareStateService> {
    const { gates } = this.#deps
    if (gates.level(SHARE_FEATURE) === 0) await gates.open(SHARE_FEATURE)
    return this.service()
  }

  /** Returns the states for a snapshot. See `ShareCoordinator.archive`. */
  async archive(previous: () => Promise<readonly KeyValue[]>): Promise<KeyValue[]> {
    return this.#isInUse ? (await this.service()).coordinator.archive(previous) : []
  }

  async read(key: SharePartitionKey, leaderEpoch: number): Promise<ShareState | number> {
    return (await this.service()).read(key, leaderEpoch)
  }

  async write(key: SharePartitionKey, change: ShareState): Promise<number> {
    return (await this.service()).write(key, change)
  }

  async attach(groupId: string, topicId: string): Promise<number> {
    return (await this.service()).attach(groupId, topicId)
  }

  /** Yields the start offsets that this broker coordinates. */
  *starts(): Generator<readonly [SharePartitionKey, number], void, undefined> {
    for (const shard of this.#service?.coordinator.runtime.states() ?? []) yield* shard.starts()
  }

  onReset(listener: (key: SharePartitionKey) => void): void {
    this.#onReset = listener
  }
}
