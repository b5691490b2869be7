// Connects this broker's group coordinator to the cluster. It loads and unloads groups as the
// leadership of `__consumer_offsets` moves. It also reaches the coordinators of other brokers, for
// FindCoordinator and for the snapshots in the bucket.
import { ErrorCode } from '../../../base/error-codes.ts'
import type { ImageDelta } from '../../../cluster/image-delta.ts'
import type { ClusterImage } from '../../../cluster/image.ts'
import { OFFSETS_TOPIC } from '../../../cluster/topic-name.ts'
import type { KeyValue } from '../../../coordinator/batches.ts'
import { sleep } from '../../../flow/backoff.ts'
import type { Calls } from '../../../peer/calls.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { GroupCoordinator } from '../core/coordinator.ts'
import { AWAIT_GROUPS, READ_GROUPS } from './peer-methods.ts'

/** Time limit of a call to another coordinator. */
const CALL_MS = 2_000
/** Reading a partition with this many records ends the turn. */
const TURN_RECORDS = 100

/** Dependencies of Coordinators. */
export interface CoordinatorsDeps {
  readonly groups: GroupCoordinator
  readonly peers: Calls
  readonly clock: Clock
  image(): ClusterImage
}

/** The records of each offsets partition, or null where its coordinator is unavailable. */
export type CollectedGroups = readonly (readonly KeyValue[] | null)[]

/** Whether an offset's topic is gone from `image`, or was replaced by one of the same name. */
export function isDeletedTopic(image: ClusterImage, name: string, topicId: string | null): boolean {
  const topic = image.topicByName(name)
  return topic === undefined || (topicId !== null && topic.id !== topicId)
}

/** The group coordinators of the cluster, as one broker sees them. */
export class Coordinators {
  readonly #deps: CoordinatorsDeps

  constructor(deps: CoordinatorsDeps) {
    this.#deps = deps
  }

  /** Loads the groups that this broker coordinates, and serves the other brokers. */
  start(): void {
    const { groups, peers } = this.#deps
    groups.start()
    peers.handle(READ_GROUPS, ({ partition }) => ({ records: this.#records(partition) }))
    peers.handle(AWAIT_GROUPS, async ({ partitions }, _from, signal) => {
      // The caller's metadata may be ahead, so NOT_COORDINATOR is pending too.
      const isPending = (code: unknown): boolean =>
        !signal.aborted &&
        (code === ErrorCode.NOT_COORDINATOR || code === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
      await groups.runtime.awaitLoad(partitions, isPending, CALL_MS / 2)
      return {}
    })
    groups.runtime.follow(this.#deps.image().topicByName(OFFSETS_TOPIC), peers.selfId)
  }

  /** Follows a change of the metadata. The partitions must have seen it first. */
  onMetadata({ image, removedTopics }: ImageDelta): void {
    const { groups, peers } = this.#deps
    groups.runtime.follow(image.topicByName(OFFSETS_TOPIC), peers.selfId)
    const deleted = new Set(removedTopics.map(({ name }) => name))
    if (deleted.size > 0) groups.topicsDeleted(deleted)
  }

  close(): void {
    this.#deps.groups.close()
  }

  /** Waits, for a few seconds at most, until the coordinators of these groups have loaded them. */
  async awaitLoad(groupIds: readonly string[]): Promise<void> {
    const { groups, peers } = this.#deps
    const indexes = new Set(groupIds.map((groupId) => groups.runtime.partitionFor(groupId)))
    await Promise.all(
      Array.from(this.#byLeader(indexes), ([leader, partitions]) =>
        leader === peers.selfId
          ? groups.runtime.awaitLoad(partitions)
          : peers.tryCall(AWAIT_GROUPS, leader, { partitions }, { timeoutMs: CALL_MS }),
      ),
    )
  }

  /** Reads the groups of all brokers. */
  async collect(): Promise<CollectedGroups> {
    const { peers, clock } = this.#deps
    const limits = { timeoutMs: CALL_MS }
    const length = this.#deps.image().topicByName(OFFSETS_TOPIC)?.partitions.size ?? 0
    const collected = Array.from({ length }, (): CollectedGroups[number] => null)
    await Promise.all(
      Array.from(this.#byLeader(collected.keys()), async ([leader, partitions]) => {
        for (const partition of partitions) {
          const response = await peers.tryCall(READ_GROUPS, leader, { partition }, limits)
          if (response === null) return
          collected[partition] = response.records
          // A call to this broker gives its clients no turn.
          if (leader === peers.selfId && (response.records?.length ?? 0) >= TURN_RECORDS)
            await sleep(clock, 0)
        }
      }),
    )
    return collected
  }

  #records(index: number): KeyValue[] | null {
    const found = this.#deps.groups.runtime.at(index)
    return typeof found === 'number' ? null : found.portableRecords()
  }

  /** Groups partitions by their leader. Omits those without one. */
  #byLeader(indexes: Iterable<number>): Map<number, number[]> {
    const partitions = this.#deps.image().topicByName(OFFSETS_TOPIC)?.partitions
    const byLeader = Map.groupBy(indexes, (index) => partitions?.get(index)?.leader ?? -1)
    byLeader.delete(-1)
    return byLeader
  }
}
