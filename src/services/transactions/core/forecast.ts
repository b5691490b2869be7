// Predicts the partitions that a transaction will add. Producers add them one by one, and each
// would wait for a synced record of its own. The record of an open transaction therefore also lists
// the partitions that its id has lately added late, and adding one of those needs no new record.
//
// A decision lists only the real partitions. A coordinator that loads an open transaction cannot
// tell them apart, so it checks each and writes a marker to each. Such a marker ends nothing, and
// takes one offset. Only partitions that survive what the coordinator survives are predicted, or
// an unused one would block the commit. Version 1 gets no prediction, because a late batch of an
// aborted transaction could then join the next one.
import { topicsOf, withPartitions, type TopicPartitions, type Transaction } from './state.ts'

/** How long a partition is remembered, at most. */
const WINDOW_MS = 10_000
/** The most partitions of one id, and of all ids. Further ones get their own records. */
const ID_PARTITIONS_MAX = 128
const PARTITIONS_MAX = 4096

/** Whether a partition may be listed for an id that does not use it. */
export type MayPredict = (id: string, topic: string, partition: number) => boolean

/** The recent partitions of the ids of one shard. */
export class Forecast {
  /** Each item has one partition. */
  readonly #recent = new Map<string, TopicPartitions[]>()
  #count = 0
  #untilMs = -Infinity
  readonly #mayPredict: MayPredict

  constructor(mayPredict: MayPredict) {
    this.#mayPredict = mayPredict
  }

  /** Learns from a change, and returns the state to log for it. `nowMs` is monotonic. */
  logged(
    id: string,
    before: Transaction | undefined,
    after: Transaction,
    nowMs: number,
  ): Transaction {
    if (after.status !== 'Ongoing' || after.version < 2) return after
    if (nowMs >= this.#untilMs) {
      this.#recent.clear()
      this.#count = 0
      this.#untilMs = nowMs + WINDOW_MS
    }
    if (before?.status === 'Ongoing') this.#learn(id, before, after)
    const recent = this.#recent.get(id)
    return recent === undefined ? after : { ...after, partitions: withPartitions(after, recent) }
  }

  #learn(id: string, before: Transaction, after: Transaction): void {
    const recent = this.#recent.get(id) ?? []
    const room = Math.min(ID_PARTITIONS_MAX - recent.length, PARTITIONS_MAX - this.#count)
    if (room === 0) return
    const known = withPartitions(before, recent)
    const added = topicsOf(after)
      .flatMap(({ topic, partitions }) =>
        partitions
          .filter(
            (index) => known.get(topic)?.has(index) !== true && this.#mayPredict(id, topic, index),
          )
          .map((index) => ({ topic, partitions: [index] })),
      )
      .slice(0, room)
    if (added.length > 0) this.#recent.set(id, [...recent, ...added])
    this.#count += added.length
  }
}
