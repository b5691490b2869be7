// This broker's transaction coordinator. It runs a shard on each partition of `__transaction_state`
// that the broker leads, validates requests and passes them to the shard of their id. It checks no
// rights. The leader epoch of the partition is the coordinator epoch that fences markers.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { MiB } from '../../../base/units.ts'
import { orKafkaError } from '../../../broker/admin/request-error.ts'
import { TRANSACTION_FEATURE } from '../../../cluster/decide/features.ts'
import type { TopicImage } from '../../../cluster/image.ts'
import { TRANSACTIONS_TOPIC } from '../../../cluster/topic-name.ts'
import { COORDINATOR_LIMITS } from '../../../coordinator/options.ts'
import { CoordinatorRuntime } from '../../../coordinator/runtime.ts'
import type { Writer } from '../../../coordinator/writer.ts'
import { isStorable } from '../../groups/core/records.ts'
import { Shard, type Outcome, type ShardLimits, type ShardPorts } from '../core/shard.ts'
import { holderOf, includes, topicsOf, type Branch, type TopicPartitions } from '../core/state.ts'
import { CommitGate } from './commit-gate.ts'
import type { TransactionDeps } from './context.ts'
import type { Integrity } from './integrity.ts'
import type { MarkerSender } from './marker-sender.ts'
import type { Census, Continuation, Inquiry, Membership, Session } from './methods.ts'
import type { Revocation, Revoked } from './methods.ts'

/** The limits of all shards together. The last int16 epoch is left for a marker. */
export const STATE_LIMITS: Pick<ShardLimits, 'epochMax' | 'bytesMax'> = {
  epochMax: 32_766,
  bytesMax: 256 * MiB,
}
/** Maximum wait for a load. It is below the time limit of calls between brokers. */
const LOAD_WAIT_MS = 1000

const continuation = (outcome: Outcome): Continuation =>
  typeof outcome === 'number'
    ? { code: outcome, producerId: -1, producerEpoch: -1 }
    : { code: ErrorCode.NONE, ...holderOf(outcome) }

/** The coordinator of the transactional ids that hash to this broker. */
export class TransactionCoordinator {
  readonly runtime: CoordinatorRuntime<Shard>
  readonly gate: CommitGate
  readonly #deps: TransactionDeps
  readonly #markers: MarkerSender
  readonly #integrity: Integrity
  readonly #report: ShardPorts['report']
  #topic: TopicImage | undefined

  constructor(
    deps: TransactionDeps,
    markers: MarkerSender,
    integrity: Integrity,
    report: ShardPorts['report'],
  ) {
    this.#integrity = integrity
    this.#deps = deps
    this.#markers = markers
    this.#report = report
    this.runtime = new CoordinatorRuntime(
      { ...deps.ports, log: deps.log.forCoordinator(TRANSACTIONS_TOPIC) },
      COORDINATOR_LIMITS,
      { name: 'transaction', create: (writer, index) => this.#createShard(writer, index) },
    )
    this.gate = new CommitGate(deps.ports.clock, this.runtime)
  }

  /** The coordinators' topic. One that a client created counts only with the feature. */
  get topic(): TopicImage | undefined {
    return this.#topic
  }

  /** Loads and unloads shards to match the metadata. */
  follow(): void {
    const { member } = this.#deps
    const image = member.image()
    const isOn = image.state.features.has(TRANSACTION_FEATURE.name)
    this.#topic = isOn ? image.topicByName(TRANSACTIONS_TOPIC) : undefined
    this.runtime.follow(this.#topic, member.peers.selfId)
  }

  /** The broker that coordinates an id, or -1. */
  brokerOf(transactionalId: string): number {
    return this.#topic?.partitions.get(this.runtime.partitionFor(transactionalId))?.leader ?? -1
  }

  /** Runs `use` on the shard of an id, after a short wait for its load. */
  async with<T>(id: string, use: (shard: Shard) => T | Promise<T>): Promise<T | number> {
    if (id === '' || !isStorable(id)) return ErrorCode.INVALID_REQUEST
    const index = this.runtime.partitionFor(id)
    if (this.runtime.at(index) === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS) {
      await this.runtime.awaitLoad([index], undefined, LOAD_WAIT_MS)
    }
    const shard = this.runtime.at(index)
    return typeof shard === 'number' ? shard : use(shard)
  }

  /** Starts a producer. Its id and epoch are -1, unless a live producer asks for a new epoch. */
  async init(session: Session, timeoutMs: number): Promise<Continuation> {
    const id = session.transactionalId
    if (timeoutMs <= 0 || timeoutMs > this.#deps.settings.broker.transactionTimeoutMaxMs) {
      return continuation(ErrorCode.INVALID_TRANSACTION_TIMEOUT)
    }
    const current = session.producerId === -1 ? null : session
    return continuation(await this.with(id, (shard) => shard.init(id, { timeoutMs, current })))
  }

  /** Adds partitions to a transaction, and returns an error code. */
  async add(
    session: Session,
    topics: readonly TopicPartitions[],
    version: number,
  ): Promise<number> {
    return continuation(await this.#add(session, topics, version)).code
  }

  async #add(
    session: Session,
    topics: readonly TopicPartitions[],
    version: number,
  ): Promise<Outcome> {
    const { member, log } = this.#deps
    const exists = ({ topic, partitions }: TopicPartitions): boolean =>
      partitions.every((index) => member.image().topicByName(topic)?.partitions.has(index))
    // Markers skip a topic that the image lacks. That must mean deleted, and never not yet known.
    if (!topics.every(exists)) await orKafkaError(log.fresh.catchUp())
    if (!topics.every(exists)) return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    const id = session.transactionalId
    return this.with(id, (shard) => shard.add(id, { ...session, topics, version }))
  }

  /** Returns the producer's open transaction, or an error code. */
  verify(session: Session): Promise<Outcome> {
    const id = session.transactionalId
    return this.with(id, (shard) => shard.verify(id, session))
  }

  /** Responds to a partition leader. A verification lists all partitions, to save further ones. */
  async inquire(inquiry: Inquiry): Promise<Membership> {
    const { adds, topics } = inquiry
    const outcome = await (adds ? this.#add(inquiry, topics, 2) : this.verify(inquiry))
    if (typeof outcome === 'number') return { code: outcome, stamp: -1, topics: [] }
    // A successor may have added the missing partitions.
    const code = includes(outcome, topics)
      ? ErrorCode.NONE
      : await this.with(inquiry.transactionalId, (shard) => shard.confirm())
    if (code !== ErrorCode.NONE) return { code, stamp: -1, topics: [] }
    return { code: 0, stamp: outcome.updatedMs, topics: adds ? topics : topicsOf(outcome) }
  }

  /** Decides a transaction, and resolves once the decision is durable. */
  async end(session: Session, commit: boolean, version: number): Promise<Continuation> {
    const id = session.transactionalId
    const request = { ...session, commit, version }
    const decide = (): Promise<Outcome> => this.with(id, (shard) => shard.end(id, request))
    return continuation(await (commit ? this.gate.pass(decide) : decide()))
  }

  /** Finds the branches that belong to a transaction of this coordinator. */
  async census(branches: readonly Branch[], confirms: boolean): Promise<Census> {
    const indexes = [...this.runtime.loaded().keys()]
    const searches = indexes.map(async (index) => {
      const shard = this.runtime.at(index)
      if (typeof shard === 'number') return []
      const active = shard.active()
      return confirms && (await shard.confirm()) !== 0 ? [] : [{ index, active }]
    })
    const found = (await Promise.all(searches)).flat()
    const states = new Map(
      found.flatMap(({ active }) => active.map((one) => [one.producerId, one])),
    )
    const known = branches.flatMap(({ producerId, topic, partition }, at) =>
      states.get(producerId)?.partitions.get(topic)?.has(partition) === true ? [at] : [],
    )
    return { searched: found.map(({ index }) => index), known }
  }

  /** Fences the producers of branches that their leader aborts. */
  async revoke({ branches }: Revocation): Promise<Revoked> {
    const byProducer = Map.groupBy(branches, ({ producerId }) => producerId)
    const fencing: Promise<Outcome>[] = []
    let hasCommitted = false
    for (const shard of this.runtime.states()) {
      const found = [...shard.all()].filter(([, { producerId }]) => byProducer.has(producerId))
      for (const [id, { producerId, status, partitions }] of found) {
        for (const branch of byProducer.get(producerId) ?? []) {
          const isPart = partitions.get(branch.topic)?.has(branch.partition) === true
          hasCommitted ||= isPart && status === 'PrepareCommit'
          fencing.push(shard.revoke(id, branch))
        }
      }
    }
    await Promise.all(fencing)
    return { hasCommitted }
  }

  #createShard(writer: Writer, index: number): Shard {
    const { ports, settings, supervisor, producerIds } = this.#deps
    const epoch = (): number => this.#topic?.partitions.get(index)?.leaderEpoch ?? -1
    const shardPorts: ShardPorts = {
      clock: ports.clock,
      async nextProducerId() {
        const id = await orKafkaError(producerIds.next())
        return id instanceof KafkaError ? -1 : id
      },
      checkParts: (state) => this.#integrity.check(state),
      writeMarkers: (state, isOver) => this.#markers.send(state, epoch, isOver),
      background: (work) => supervisor.watch('end a transaction', work),
      report: this.#report,
      reportLoss: (loss) => ports.telemetry.log('warn', 'transaction.incomplete', { ...loss }),
    }
    return new Shard(writer, shardPorts, {
      epochMax: STATE_LIMITS.epochMax,
      bytesMax: STATE_LIMITS.bytesMax / (this.#topic?.partitions.size ?? 1),
      expirationMs: settings.broker.transactionalIdExpirationMs,
      expirationCheckMs: settings.broker.transactionalIdCheckMs,
    })
  }
}
