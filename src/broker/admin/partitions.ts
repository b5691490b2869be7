// Truncates, measures and moves partitions, and elects their leaders. Moves and elections go to the
// controller. Truncation needs this broker to be the leader, and sizes are those of its replicas.
import { ErrorCode } from '../../base/error-codes.ts'
import { KafkaError } from '../../base/errors.ts'
import { offset } from '../../base/units.ts'
import type { PartitionName, Reassignment } from '../../cluster/decide/moves/assignments.ts'
import { errorOutcome, OK, type Outcome } from '../../cluster/decision.ts'
import { holdersOf, type ClusterImage } from '../../cluster/image.ts'
import { isInternalTopic } from '../../cluster/topic-name.ts'
import { sleep } from '../../flow/backoff.ts'
import { Operation, ResourceType } from '../../security/acl/acl.ts'
import {
  distinctPartitions,
  mapPartitions,
  type NamedPartitions,
} from '../partitions/named-partitions.ts'
import { attempt, CLUSTER, demand, record, takeBy, type Actor, type Change } from './actor.ts'

/** Entries by topic. Each names its partition. */
export type ByTopic<Entry> = readonly NamedPartitions<Entry & { readonly index: number }>[]

/** The indexes of partitions by topic. Null selects all partitions of the cluster. */
export type Selection = readonly NamedPartitions<number>[] | null

/** The state of a reassignment. `replicas` has the old and the new brokers. */
export type Moving = Record<'replicas' | 'addingReplicas' | 'removingReplicas', readonly number[]>

/** The data directory of a broker, its volume and its replicas. */
export interface Sizes extends Awaited<ReturnType<Actor['volume']>> {
  readonly directory: string
  readonly topics: ByTopic<{ readonly sizeBytes: number }>
}

/** Election types by Kafka's code. */
const ELECTION_TYPES = ['preferred', 'unclean'] as const
const POLL_MS = 20
const WAIT_MS_MAX = 60_000
/** The offset that selects the high watermark. */
const HIGH_WATERMARK = -1

const TIMED_OUT = errorOutcome(
  ErrorCode.REQUEST_TIMED_OUT,
  'The preferred replica will lead once it has caught up.',
)
const ABANDONED = errorOutcome(
  ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE,
  'The preferred replica became unavailable during the handover.',
)

const allPartitions = (image: ClusterImage): NamedPartitions<number>[] =>
  [...image.allTopics()].map(({ name, partitions }) => ({
    name,
    partitions: [...partitions.keys()],
  }))

/** The operations on partitions. */
export class PartitionAdmin {
  readonly #actor: Actor

  constructor(actor: Actor) {
    this.#actor = actor
  }

  /**
   * Advances log start offsets durably. The offset -1 selects the high watermark. Compact-only
   * and internal topics refuse. Needs Delete on each topic.
   */
  async deleteRecords(
    topics: ByTopic<{ before: number }>,
  ): Promise<ByTopic<{ code: number; logStart: number }>> {
    const { access, leaders } = this.#actor
    const truncating = distinctPartitions(topics, ({ index }) => index).map(async (topic) => {
      const { name } = topic
      const isAllowed = access.check(Operation.DELETE, ResourceType.TOPIC, name)
      const partitions = topic.partitions.map(async ({ index, before }) => {
        const failed = (code: number) => ({ index, code, logStart: -1 })
        if (!isAllowed) return failed(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        if (isInternalTopic(name)) return failed(ErrorCode.INVALID_TOPIC_EXCEPTION)
        const leader = await leaders.byName(name, index)
        if (typeof leader === 'number') return failed(leader)
        if (!leader.log.settings.deletes) return failed(ErrorCode.POLICY_VIOLATION)
        if (leader.rules.readOnly?.isCopy === true) return failed(leader.rules.readOnly.code)
        await leader.readable()
        const to = before === HIGH_WATERMARK ? leader.offsets.highWatermark : offset(before)
        return { index, ...(await leader.deleteRecords(to)) }
      })
      return { name, partitions: await Promise.all(partitions) }
    })
    return this.#audited(await Promise.all(truncating), ({ index, logStart }) => ({
      partitionIndex: index,
      lowWatermark: logStart,
    }))
  }

  /** Returns the sizes of this broker's replicas and its volume. Needs Describe on the cluster. */
  async sizes(selection: Selection = null): Promise<Sizes> {
    demand(this.#actor, Operation.DESCRIBE)
    const { directory, partitions: local } = this.#actor
    const volume = await this.#actor.volume()
    const image = this.#actor.image()
    const all = () => allPartitions(image).sort((a, b) => (a.name < b.name ? -1 : 1))
    const wanted = distinctPartitions(selection ?? all(), (index) => index)
    const topics = []
    for (const { name, partitions: indexes } of wanted) {
      const partitions = []
      for (const index of indexes.toSorted((a, b) => a - b)) {
        const topic = local.byId(image.topicByName(name)?.id ?? '')
        // This opens a replica that has not been used since startup.
        const replica = topic === null ? undefined : await local.replica(topic, index)
        if (replica !== undefined) partitions.push({ index, sizeBytes: replica.log.sizeBytes })
      }
      if (partitions.length > 0) topics.push({ name, partitions })
    }
    return { directory, ...volume, topics }
  }

  /**
   * Lists the moves in progress, including the controller's own. Unknown partitions are ignored, as
   * in Kafka. Needs Describe on the cluster.
   */
  reassignments(selection: Selection = null): ByTopic<Moving> {
    demand(this.#actor, Operation.DESCRIBE)
    const image = this.#actor.image()
    return (selection ?? allPartitions(image)).flatMap(({ name, partitions: indexes }) => {
      const partitions = indexes.flatMap((index) => {
        const partition = image.topicByName(name)?.partitions.get(index)
        const previous = partition?.previousReplicas ?? null
        if (partition === undefined || previous === null) return []
        const replicas = holdersOf(partition)
        const addingReplicas = partition.replicas.filter((id) => !previous.includes(id))
        const removingReplicas = replicas.filter((id) => !partition.replicas.includes(id))
        return { index, replicas, addingReplicas, removingReplicas }
      })
      return partitions.length === 0 ? [] : { name, partitions }
    })
  }

  /** Starts moves without waiting. Null replicas cancel one. Needs Alter on the cluster. */
  async reassign(
    topics: ByTopic<Pick<Reassignment, 'replicas'>>,
    allowsFactorChange = true,
  ): Promise<ByTopic<Outcome>> {
    demand(this.#actor, Operation.ALTER)
    const items = topics.flatMap(({ name, partitions }) =>
      partitions.map(({ index, replicas }) => ({ topic: name, index, replicas })),
    )
    const shown = ({ index, replicas }: Omit<Reassignment, 'topic'>) => ({
      partitionIndex: index,
      replicas,
    })
    const deciding = this.#actor.controller.reassign(items, allowsFactorChange)
    const outcomes = await attempt(this.#actor, deciding, CLUSTER, mapPartitions(topics, shown))
    let at = 0
    const results = mapPartitions(topics, ({ index }) => ({ index, ...(outcomes[at++] ?? OK) }))
    const asked = takeBy(items, ({ topic, index }) => `${topic}/${index}`)
    return this.#audited(results, ({ index }, name) =>
      asked(`${name}/${index}`).map((item) => ({ name, ...shown(item) })),
    )
  }

  /**
   * Returns leadership to preferred replicas (type 0), or continues partitions that lack a quorum
   * (type 1). A leader hands over only after its successor has caught up. The call waits for that
   * until the timeout, and the handover continues afterwards. Needs Alter on the cluster.
   */
  async elect(
    electionType: number,
    selection: Selection,
    timeoutMs: number,
  ): Promise<ByTopic<Outcome>> {
    demand(this.#actor, Operation.ALTER)
    const topics = selection ?? allPartitions(this.#actor.image())
    const items = topics.flatMap(({ name, partitions }) =>
      partitions.map((index) => ({ topic: name, index })),
    )
    const electing = this.#elect(electionType, items, timeoutMs)
    const outcomes = await attempt(this.#actor, electing, CLUSTER, { electionType })
    let at = 0
    const results = topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions
        .map((index) => ({ index, ...(outcomes[at++] ?? OK) }))
        // A request for all partitions omits those that need no election.
        .filter(({ code }) => selection !== null || code !== ErrorCode.ELECTION_NOT_NEEDED),
    }))
    return this.#audited(results, ({ index }) => ({ partitionId: index, electionType }))
  }

  async #elect(
    code: number,
    items: readonly PartitionName[],
    timeoutMs: number,
  ): Promise<readonly Outcome[]> {
    const { clock, controller, image, selfId } = this.#actor
    const type = ELECTION_TYPES[code]
    if (type === undefined)
      throw new KafkaError(ErrorCode.INVALID_REQUEST, `Unknown election type ${code}.`)
    const deadlineMs = clock.monotonicMs() + Math.min(timeoutMs, WAIT_MS_MAX)
    const accepted = await controller.electLeaders(type, items)
    if (type === 'unclean') return accepted
    for (;;) {
      const current = image()
      const outcomes = items.map(({ topic, index }, at) => {
        const outcome = accepted[at] ?? OK
        const partition = current.topicByName(topic)?.partitions.get(index)
        if (outcome.code !== ErrorCode.NONE || partition === undefined) return outcome
        if (partition.leader === partition.replicas[0]) return OK
        return partition.wantedLeader === -1 ? ABANDONED : TIMED_OUT
      })
      // A broker that shuts down is fenced first and then sees no more changes.
      if (!outcomes.includes(TIMED_OUT) || !current.isLive(selfId)) return outcomes
      while (image() === current && clock.monotonicMs() < deadlineMs) await sleep(clock, POLL_MS)
      if (clock.monotonicMs() >= deadlineMs) return outcomes
    }
  }

  /** Audits one change per partition. */
  async #audited<Result extends { readonly code: number }>(
    results: readonly NamedPartitions<Result>[],
    contentOf: (result: Result, topic: string) => object,
  ): Promise<readonly NamedPartitions<Result>[]> {
    await record(this.#actor, () =>
      results.flatMap(({ name, partitions }) =>
        partitions.map((one): Change => [`Topic:${name}`, one.code, contentOf(one, name)]),
      ),
    )
    return results
  }
}
