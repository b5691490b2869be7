// Connects this broker's group coordinator to the cluster. It loads and unloads groups as the
// leadership of `__consumer_offsets` moves. It also reaches the coordinators of other brokers, for
// FindCoordinator and for the snapshots in the bucket.
import { ErrorCode } from '../../base/error-codes.ts'
import { OperatingError } from '../../base/errors.ts'
import type { ImageDelta } from '../../cluster/image-delta.ts'
import type { ClusterImage } from '../../cluster/image.ts'
import { sleep } from '../../flow/backoff.ts'
import type { GroupCoordinator } from '../../group/coordinator.ts'
import { encodeRecord, type KeyValue } from '../../group/records.ts'
import type { PeerMethod, Peers } from '../../peer/peers.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Input } from '../../wire/schema.ts'
import { OFFSETS_TOPIC } from '../metadata/topic-creator.ts'
import { AWAIT_GROUPS, READ_GROUPS } from './peer-methods.ts'

/** Time limit of a call to another coordinator. */
const CALL_MS = 2_000
const POLL_MS = 10

/** Dependencies of Coordinators. */
export interface CoordinatorsDeps {
  readonly groups: GroupCoordinator
  readonly peers: Pick<Peers, 'selfId' | 'handle' | 'call'>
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
      await this.#awaitPartitions(partitions, signal)
      return {}
    })
    this.#follow(this.#deps.image())
  }

  /** Follows a change of the metadata. The partitions must have seen it first. */
  onMetadata({ before, image, removedTopics }: ImageDelta): void {
    const { groups } = this.#deps
    const deleted = new Set(removedTopics.map(({ name }) => name))
    if (deleted.has(OFFSETS_TOPIC)) groups.resize(0)
    if (image.topicByName(OFFSETS_TOPIC) !== before.topicByName(OFFSETS_TOPIC)) this.#follow(image)
    if (deleted.size > 0) groups.topicsDeleted(deleted)
  }

  close(): void {
    this.#deps.groups.close()
  }

  /** Waits, for a few seconds at most, until the coordinators of these groups have loaded them. */
  async awaitLoad(groupIds: readonly string[]): Promise<void> {
    const { groups, peers } = this.#deps
    const indexes = new Set(groupIds.map((groupId) => groups.partitionFor(groupId)))
    await Promise.all(
      Array.from(this.#byLeader(indexes), ([leader, partitions]) =>
        leader === peers.selfId
          ? groups.awaitLoad(groupIds)
          : this.#call(AWAIT_GROUPS, leader, { partitions }),
      ),
    )
  }

  /** Reads the groups of all brokers. */
  async collect(): Promise<CollectedGroups> {
    const length = this.#deps.image().topicByName(OFFSETS_TOPIC)?.partitions.size ?? 0
    const collected = Array.from({ length }, (): CollectedGroups[number] => null)
    await Promise.all(
      Array.from(this.#byLeader(collected.keys()), async ([leader, partitions]) => {
        for (const partition of partitions) {
          const response =
            leader === this.#deps.peers.selfId
              ? { records: this.#records(partition) }
              : await this.#call(READ_GROUPS, leader, { partition })
          if (response === null) return
          collected[partition] = response.records
        }
      }),
    )
    return collected
  }

  #follow(image: ClusterImage): void {
    const { groups, peers } = this.#deps
    const partitions = image.topicByName(OFFSETS_TOPIC)?.partitions
    groups.resize(partitions?.size ?? 0)
    for (const { index, leader, leaderEpoch } of partitions?.values() ?? []) {
      if (leader === peers.selfId) groups.lead(index, leaderEpoch)
      else groups.resign(index)
    }
  }

  #records(index: number): KeyValue[] | null {
    const found = this.#deps.groups.partitionAt(index)
    return typeof found === 'number' ? null : Array.from(found.shard.records(), encodeRecord)
  }

  /** Also waits through NOT_COORDINATOR, because the caller's metadata may be ahead. */
  async #awaitPartitions(indexes: readonly number[], signal: AbortSignal): Promise<void> {
    const { groups, clock } = this.#deps
    const deadlineMs = clock.monotonicMs() + CALL_MS / 2
    const isPending = (index: number): boolean => {
      const found = groups.partitionAt(index)
      return found === ErrorCode.NOT_COORDINATOR || found === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    }
    while (indexes.some(isPending) && !signal.aborted && clock.monotonicMs() < deadlineMs) {
      await sleep(clock, POLL_MS)
    }
  }

  /** Groups partitions by their leader. Omits those without one. */
  #byLeader(indexes: Iterable<number>): Map<number, number[]> {
    const partitions = this.#deps.image().topicByName(OFFSETS_TOPIC)?.partitions
    const byLeader = Map.groupBy(indexes, (index) => partitions?.get(index)?.leader ?? -1)
    byLeader.delete(-1)
    return byLeader
  }

  /** Returns null if the broker is unreachable. */
  async #call<Q, R>(method: PeerMethod<Q, R>, to: number, request: Input<Q>): Promise<R | null> {
    const { peers, clock } = this.#deps
    try {
      return await peers.call(method, to, request, { deadlineMs: clock.monotonicMs() + CALL_MS })
    } catch (error) {
      if (error instanceof OperatingError) return null
      throw error
    }
  }
}
