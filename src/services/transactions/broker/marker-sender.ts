// Sends the markers of decided transactions to the leaders of their partitions. The markers of one
// turn share one call for each broker. A marker is retried until it is durable, its topic is
// deleted or its coordinator is unloaded.
import { ErrorCode } from '../../../base/error-codes.ts'
import { backoffMs, sleep } from '../../../flow/backoff.ts'
import { FAILOVER_RETRY } from '../../../flow/retry-policies.ts'
import type { Transaction } from '../core/state.ts'
import type { TransactionDeps } from './context.ts'
import { WRITE_MARKERS, type MarkerWrite } from './methods.ts'

/** Maximum markers in one call. */
const CALL_MARKERS_MAX = 1000

/** A call that still takes markers. */
interface Parcel {
  readonly markers: MarkerWrite[]
  readonly response: Promise<{ readonly codes: readonly number[] } | null>
}

/** The coordinator's side of the marker path. */
export class MarkerSender {
  readonly #deps: TransactionDeps
  readonly #parcels = new Map<number, Parcel>()

  constructor(deps: TransactionDeps) {
    this.#deps = deps
  }

  /** Implements `ShardPorts.writeMarkers`. `epoch` returns the coordinator's current epoch. */
  async send(state: Transaction, epoch: () => number, isOver: () => boolean): Promise<void> {
    const { member, ports } = this.#deps
    const { producerId, producerEpoch, version, updatedMs: stamp } = state
    const commit = state.status === 'PrepareCommit'
    const deliver = async (topic: string, partition: number): Promise<void> => {
      for (let attempt = 1; !isOver(); attempt++) {
        const leader = member.image().topicByName(topic)?.partitions.get(partition)?.leader
        if (leader === undefined) return
        const marker = { producerId, producerEpoch, commit, coordinatorEpoch: epoch() }
        const code = await this.#post(leader, { ...marker, topic, partition, version, stamp })
        // A partition that has seen a later epoch has ended this transaction.
        if (code === ErrorCode.NONE || code === ErrorCode.INVALID_PRODUCER_EPOCH) return
        if (!isOver()) await sleep(ports.clock, backoffMs(attempt, FAILOVER_RETRY))
      }
    }
    await Promise.all(
      [...state.partitions].flatMap(([topic, all]) => [...all].map((one) => deliver(topic, one))),
    )
  }

  async #post(leader: number, marker: MarkerWrite): Promise<number | undefined> {
    let parcel = this.#parcels.get(leader)
    if (parcel === undefined || parcel.markers.length >= CALL_MARKERS_MAX) {
      const markers: MarkerWrite[] = []
      // The decisions of one batch become durable together, so a microtask collects them all.
      const response = Promise.resolve().then(() => {
        this.#parcels.delete(leader)
        return this.#deps.member.peers.tryCall(WRITE_MARKERS, leader, { markers })
      })
      parcel = { markers, response }
      this.#parcels.set(leader, parcel)
    }
    const at = parcel.markers.push(marker) - 1
    return (await parcel.response)?.codes[at]
  }
}
