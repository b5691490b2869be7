// Writes markers to the partitions that this broker leads, for coordinators, for operators and for
// hanging transactions. A marker counts as written once the write quorum holds it.
import { ErrorCode } from '../../base/error-codes.ts'
import { OFFSETS_TOPIC } from '../../cluster/topic-name.ts'
import type { ProducerMarker } from '../../log/state/producers.ts'
import type { Partition } from '../../replication/partition.ts'
import { leaderLookup } from '../partitions/leader-lookup.ts'
import type { TransactionDeps } from './context.ts'
import type { Grants } from './grants.ts'
import type { MarkerWrite } from './methods.ts'

/** Maximum wait for the write quorum. */
const ACKNOWLEDGE_MS = 2000

/** The leader's side of the marker path. */
export class MarkerWriter {
  readonly #deps: TransactionDeps
  readonly #grants: Grants

  constructor(deps: TransactionDeps, grants: Grants) {
    this.#deps = deps
    this.#grants = grants
  }

  /** Writes one marker, and resolves to an error code. */
  async write(marker: MarkerWrite): Promise<number> {
    const { producerId, producerEpoch, version } = marker
    const leader = await leaderLookup(this.#deps.partitions).byName(marker.topic, marker.partition)
    if (typeof leader === 'number') return leader
    if (marker.commit) {
      const epoch = version >= 2 ? producerEpoch - 1 : producerEpoch
      const aborting = this.abortOlder(leader, producerId, epoch)
      const code = aborting === null ? ErrorCode.NONE : await aborting
      if (code !== ErrorCode.NONE) return code
    }
    if (!this.#grants.end(producerId, marker.stamp)) return ErrorCode.NONE
    return this.#append(leader, marker, version)
  }

  /**
   * Aborts the producer's open transaction if it is from before `epoch`, or else returns null. The
   * log has lost its marker, and it must not share the outcome of a later transaction.
   */
  abortOlder(leader: Partition, producerId: number, epoch: number): Promise<number> | null {
    const open = leader.isOpen ? leader.log.state.producers.openTransaction(producerId) : null
    if (open === null || open.producerEpoch >= epoch) return null
    const { producerEpoch, coordinatorEpoch, transactionStart: offset } = open
    const { topic, index: partition } = leader
    const fields = { topic, partition, producerId, offset }
    this.#deps.ports.telemetry.log('warn', 'transaction.hanging', fields)
    return this.#append(leader, { producerId, producerEpoch, coordinatorEpoch, commit: false }, 1)
  }

  async #append(leader: Partition, marker: ProducerMarker, version: number): Promise<number> {
    const { groups, ports } = this.#deps
    if (leader.topic === OFFSETS_TOPIC) {
      return groups.completeTransaction(leader.index, marker, version)
    }
    const { code, endOffset } = leader.appendMarker(marker, version)
    if (code !== ErrorCode.NONE) return code
    const deadlineMs = ports.clock.monotonicMs() + ACKNOWLEDGE_MS
    return new Promise((resolve) => leader.acknowledged(endOffset, deadlineMs, resolve))
  }
}
