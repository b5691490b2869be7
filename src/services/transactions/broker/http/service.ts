// Runs the transactions of HTTP requests. A request's key selects a partition of
// `__http_transactions`, and the leader of that partition runs the whole transaction (runner.ts).
// All attempts with one key therefore meet in one place, whichever gateways they come through.
import { ErrorCode } from '../../../../base/error-codes.ts'
import { KafkaError } from '../../../../base/errors.ts'
import type { Target } from '../../../../broker/cluster-log/partition-lookup.ts'
import { rejectInternal } from '../../../../broker/upstream/broker-upstream.ts'
import { CONSISTENCY_LEVEL, hasLevel } from '../../../../cluster/decide/features.ts'
import type { TopicImage } from '../../../../cluster/image.ts'
import { HTTP_TRANSACTIONS_TOPIC } from '../../../../cluster/topic-name.ts'
import { murmur2 } from '../../../../record/partitioner.ts'
import type { Transaction, TransactionResult, Transactor } from '../../ports/transactor.ts'
import { HTTP_TRANSACTIONS_PARTITIONS } from '../context.ts'
import { ConditionalOffsets, type ConditionalOffsetsDeps } from './conditional-offsets.ts'
import { TRANSACT } from './methods.ts'
import { Runner } from './runner.ts'

/** Dependencies of HttpTransactions. */
export type HttpTransactionsDeps = ConditionalOffsetsDeps

/** The HTTP transactions of one broker. */
export class HttpTransactions implements Transactor {
  readonly #deps: HttpTransactionsDeps
  readonly #offsets: ConditionalOffsets
  /** One runner for each partition that this broker leads. */
  readonly #runners = new Map<number, Runner>()

  constructor(deps: HttpTransactionsDeps) {
    this.#deps = deps
    this.#offsets = new ConditionalOffsets(deps)
  }

  /** Accepts the calls of other brokers. */
  start(): void {
    this.#offsets.start()
    this.#deps.member.peers.handle(TRANSACT, (transaction) => this.#runHere(transaction))
    this.onMetadata()
  }

  /** Replaces the runners whose leader epoch has ended. */
  onMetadata(): void {
    const { member, transactions, log } = this.#deps
    const topic = transactions.level === 0 || log.waits.isClosed ? undefined : this.#topic
    for (let partition = 0; partition < HTTP_TRANSACTIONS_PARTITIONS; partition++) {
      const state = topic?.partitions.get(partition)
      const leaderEpoch = state?.leader === member.peers.selfId ? state.leaderEpoch : -1
      const known = this.#runners.get(partition)
      if (known?.term.topicId === topic?.id && known?.term.leaderEpoch === leaderEpoch) continue
      known?.close()
      this.#runners.delete(partition)
      if (topic === undefined || leaderEpoch < 0) continue
      const term = { topicId: topic.id, partition, leaderEpoch }
      this.#runners.set(partition, new Runner(this.#deps, this.#offsets, term).start())
    }
  }

  async transact(transaction: Transaction): Promise<TransactionResult> {
    for (const { topic } of transaction.batches) rejectInternal(topic)
    this.#checkSeries(transaction)
    const target = targetOf(await this.#enable(), transaction)
    return this.#deps.log.atLeader(target, TRANSACT, transaction, 'idempotent write')
  }

  /** Returns the lookup of the partition that has a key. It creates the topic if necessary. */
  async locator(): Promise<(keyed: Pick<Transaction, 'key'>) => Target> {
    const topic = await this.#enable()
    return (keyed) => targetOf(topic, keyed)
  }

  /** Picks the partition of a runner for a transaction without a key. It prefers this broker's. */
  async anyTarget(): Promise<Target> {
    const { id, partitions } = await this.#enable()
    this.onMetadata()
    const all = this.#runners.size > 0 ? [...this.#runners.keys()] : [...partitions.keys()]
    const count = Math.min(all.length, HTTP_TRANSACTIONS_PARTITIONS)
    return {
      topicId: id,
      partition: all[Math.floor(this.#deps.ports.crypto.random() * count)] ?? 0,
    }
  }

  /** Returns the runner of a partition. Throws NOT_COORDINATOR unless this broker leads it. */
  runnerOf(partition: number): Runner {
    this.onMetadata()
    const runner = this.#runners.get(partition)
    if (runner !== undefined) return runner
    throw new KafkaError(ErrorCode.NOT_COORDINATOR, 'Another broker runs this transaction: retry')
  }

  /** An earlier release would give all batches of a partition the same sequence. */
  #checkSeries({ batches }: Transaction): void {
    const image = this.#deps.member.image()
    if (image.isAlone || hasLevel(image, CONSISTENCY_LEVEL)) return
    const places = new Set(batches.map(({ topic, partition }) => `${partition} ${topic}`))
    if (places.size === batches.length) return
    const text = `Several batches for one partition need feature level ${CONSISTENCY_LEVEL}`
    throw new KafkaError(ErrorCode.UNSUPPORTED_VERSION, `${text}: finish the upgrade`)
  }

  async #enable(): Promise<TopicImage> {
    // This throws while a broker of an earlier release could become a leader.
    await this.#deps.transactions.client()
    return this.#topic ?? this.#createTopic()
  }

  get #topic(): TopicImage | undefined {
    return this.#deps.member.image().topicByName(HTTP_TRANSACTIONS_TOPIC)
  }

  async #createTopic(): Promise<TopicImage> {
    const outcome = await this.#deps.creator.createOne(HTTP_TRANSACTIONS_TOPIC)
    await this.#deps.log.fresh.catchUp()
    if (this.#topic !== undefined) return this.#topic
    const text = `Cannot create ${HTTP_TRANSACTIONS_TOPIC}: ${outcome?.message ?? 'retry later'}`
    throw new KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, text)
  }

  async #runHere(transaction: Transaction): Promise<TransactionResult> {
    const partition = this.#topic ? targetOf(this.#topic, transaction).partition : -1
    return this.runnerOf(partition).run(transaction)
  }
}

/** Partitions that an operator adds stay unused, because keys must not move. */
function targetOf({ id, partitions }: TopicImage, { key }: Pick<Transaction, 'key'>): Target {
  const count = Math.min(partitions.size, HTTP_TRANSACTIONS_PARTITIONS)
  return { topicId: id, partition: (murmur2(new TextEncoder().encode(key)) & 0x7fffffff) % count }
}
