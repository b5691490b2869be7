// Makes a read linearizable. The leader notes its high watermark, and a write quorum confirms that
// no newer epoch has opened. One round serves all reads that arrived before it began.
import { ErrorCode } from '../../../base/error-codes.ts'
import { KafkaError } from '../../../base/errors.ts'
import { nextTurn } from '../../../base/slices.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { Replica } from '../../../replication/replica.ts'
import type { Applier } from './applier.ts'

/** Builds the error that sends the router to the partition's next leader. */
export const notLeading = (): KafkaError =>
  new KafkaError(
    ErrorCode.NOT_LEADER_OR_FOLLOWER,
    'The partition has no leader that reaches its replicas: retry, and start any that are down',
  )

/** Returns the leader of an open epoch. Throws NOT_LEADER_OR_FOLLOWER. */
export function openLeader({ leader }: Replica): Partition {
  if (leader?.isOpen !== true) throw notLeading()
  return leader
}

/** The confirmation rounds of one replica. At most one is in flight. */
export class Barrier {
  readonly #clock: Clock
  readonly #replica: Replica
  readonly #applier: Applier
  #running: Promise<unknown> = Promise.resolve()
  #next: Promise<number> | null = null

  constructor(clock: Clock, replica: Replica, applier: Applier) {
    this.#clock = clock
    this.#replica = replica
    this.#applier = applier
  }

  /** Resolves to the end of all writes that had completed. Throws NOT_LEADER_OR_FOLLOWER. */
  confirmedEnd(): Promise<number> {
    if (this.#next === null) {
      this.#next = this.#round(this.#running)
      this.#running = this.#next.catch(() => undefined)
    }
    return this.#next
  }

  async #round(previous: Promise<unknown>): Promise<number> {
    await previous
    await nextTurn(this.#clock)
    this.#next = null
    // A handover ends with a new epoch, which would fail the round.
    await this.#replica.leader?.pending
    const leader = openLeader(this.#replica)
    // A Kafka producer with acks=1 gets its response before the commit.
    await leader.readable()
    const end = leader.offsets.highWatermark
    if (this.#applier.offset < end) this.#applier.urge()
    if (!(await leader.confirmEpoch())) throw notLeading()
    return end
  }
}
