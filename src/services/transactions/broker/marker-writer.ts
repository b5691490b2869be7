// Writes markers to the partitions that this broker leads, for coordinators, for operators and for
// hanging transactions. A marker counts as written once the write quorum holds it.
//
// An abort that no coordinator has decided raises the producer's epoch in the partition. The
// producer can then neither write there nor commit its other partitions (integrity.ts).
import { ErrorCode } from '../../../base/error-codes.ts'
import { leaderLookup } from '../../../broker/partitions/leader-lookup.ts'
import { OFFSETS_TOPIC } from '../../../cluster/topic-name.ts'
import type { ProducerMarker } from '../../../log/state/producers.ts'
import type { Partition } from '../../../replication/partition.ts'
import type { TransactionDeps } from './context.ts'
import type { Grants } from './grants.ts'
import type { Integrity } from './integrity.ts'
import type { MarkerWrite } from './methods.ts'

/** Maximum wait for the write quorum. */
const ACKNOWLEDGE_MS = 2000

const nextEpoch = (epoch: number): number => Math.min(epoch + 1, 0x7fff)

/** The leader's side of the marker path. */
export class MarkerWriter {
  readonly #deps: TransactionDeps
  readonly #grants: Grants
  readonly #integrity: Integrity

  constructor(deps: TransactionDeps, grants: Grants, integrity: Integrity) {
    this.#deps = deps
    this.#grants = grants
    this.#integrity = integrity
  }

  /** Writes one marker, and resolves to an error code. */
  async write(marker: MarkerWrite): Promise<number> {
    const { producerId, producerEpoch, version } = marker
    const leader = await leaderLookup(this.#deps.partitions).byName(marker.topic, marker.partition)
    if (typeof leader === 'number') return leader
    const { readOnly } = leader.rules
    // A reversed link has saved and truncated this cluster's part of the transaction.
    if (readOnly?.isCopy === true) return marker.stamp === Infinity ? readOnly.code : ErrorCode.NONE
    if (marker.stamp === Infinity && !marker.commit) return this.#abortByHand(leader, marker)
    if (marker.commit) {
      const epoch = version >= 2 ? producerEpoch - 1 : producerEpoch
      if (leader.isOpen && leader.log.state.producers.wasAbortedInto(producerId, epoch + 1)) {
        const fields = { topic: marker.topic, partition: marker.partition, producerId }
        this.#deps.ports.telemetry.log('error', 'transaction.torn', fields)
        return ErrorCode.NONE
      }
      const aborting = this.abortOlder(leader, producerId, epoch)
      const code = aborting === null ? ErrorCode.NONE : await aborting
      if (code !== ErrorCode.NONE) return code
    }
    if (!this.#grants.end(producerId, marker.stamp)) return ErrorCode.NONE
    return this.#append(leader, marker, version)
  }

  /** An operator's abort ends the whole transaction. It is refused if that has committed. */
  async #abortByHand(leader: Partition, marker: MarkerWrite): Promise<number> {
    const { producerId, version } = marker
    for (let queued; (queued = this.queuedOffsets(leader, producerId)) !== null;) await queued()
    const open = leader.isOpen ? leader.log.state.producers.openTransaction(producerId) : null
    if (open === null) return this.#append(leader, marker, version)
    const code = leader.log.state.producers.checkMarker(marker, version)
    if (code !== ErrorCode.NONE) return code
    const branch = { ...marker, producerEpoch: open.producerEpoch }
    if (!(await this.#integrity.revoke([branch]))) return ErrorCode.INVALID_TXN_STATE
    const { producers } = leader.log.state
    const producerEpoch = Math.max(marker.producerEpoch, nextEpoch(open.producerEpoch))
    if (producers.openTransaction(producerId)?.transactionStart !== open.transactionStart) {
      const isAborted = producers.wasAbortedInto(producerId, nextEpoch(open.producerEpoch))
      return isAborted ? ErrorCode.NONE : ErrorCode.INVALID_TXN_STATE
    }
    this.#grants.end(producerId, Infinity)
    return this.#append(leader, { ...marker, producerEpoch }, 1)
  }

  /**
   * The log does not show a write that waits in the group coordinator's queue. Returns a function
   * that waits for the producer's write, or null if it has none.
   */
  queuedOffsets({ topic, index }: Partition, producerId: number): (() => Promise<number>) | null {
    const partition = topic === OFFSETS_TOPIC ? this.#deps.groups.runtime.at(index) : 0
    if (typeof partition === 'number' || !partition.writer.isWriting(producerId)) return null
    return () => partition.writer.durable()
  }

  /**
   * Aborts the producer's open transaction if it is from before `epoch`, or else returns null. The
   * log has lost its marker, and it must not share the outcome of a later transaction.
   */
  abortOlder(leader: Partition, producerId: number, epoch: number): Promise<number> | null {
    const open = leader.isOpen ? leader.log.state.producers.openTransaction(producerId) : null
    if (open === null || open.producerEpoch >= epoch) return null
    const { coordinatorEpoch, transactionStart: offset } = open
    const producerEpoch = nextEpoch(open.producerEpoch)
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
