// One replica for the search: the real core, a model log, and the rules that the broker applies
// around them. It sends the records that are due and restarts the process with or without a loss.
import { assert } from '../../../src/base/assert.ts'
import * as events from '../../../src/replication/core/events.ts'
import type { Message } from '../../../src/replication/core/messages.ts'
import { sendRecords, sendStarts } from '../../../src/replication/core/sender.ts'
import type { Assignment, Core, ReplicaState, Stream } from '../../../src/replication/core/state.ts'
import { initialState } from '../../../src/replication/core/state.ts'
import { ModelLog } from './model-log.ts'
import { at } from './tables.ts'

/** A replica that collects the messages that it sends. */
export class ModelReplica implements Core {
  state: ReplicaState
  log: ModelLog = new ModelLog()
  readonly sent: { to: number; message: Message }[] = []

  constructor(self: number) {
    this.state = initialState(self, 0)
  }

  /** Restores a replica from the result of `encode`. */
  static decode(text: string): ModelReplica {
    const [state, log] = JSON.parse(text) as [ReplicaState, object]
    const replica = new ModelReplica(state.self)
    replica.state = state
    Object.assign(replica.log, log)
    return replica
  }

  /** Equal replicas have equal encodings. The order of streams has no meaning. */
  encode(): string {
    this.state.streams = this.state.streams.toSorted((a, b) => a.to - b.to)
    return JSON.stringify([this.state, this.log])
  }

  send(to: number, message: Message): void {
    assert(to !== this.state.self, 'A replica sends nothing to itself')
    this.sent.push({ to, message })
  }

  /** Applies metadata. A process never leads an epoch that was opened before it started. */
  learn(assignment: Assignment): void {
    const { self, assignment: known } = this.state
    const isInherited = known.epoch < 0 || (known.epoch === assignment.epoch && known.leader < 0)
    const leader = isInherited && assignment.leader === self ? -1 : assignment.leader
    events.assign(this, { ...assignment, leader })
  }

  /** Whether a stream has something to send. */
  isDue({ stage, end, lastEpoch }: Stream): boolean {
    return stage === 'flowing' && (end < this.log.end || lastEpoch < this.log.lastEpoch)
  }

  /** Sends the epoch starts that are due and at most one record. */
  pump(stream: Stream): void {
    assert(!this.state.isBusy, 'A busy replica has no stream')
    if (sendStarts(this, stream) <= stream.end) return
    const to = stream.end + 1
    const parts = [Uint8Array.from(this.log.records.slice(stream.end, to))]
    if (this.log.holes.includes(stream.end)) parts.push(new Uint8Array(0))
    sendRecords(this, stream, { to, segmentBase: 0, parts })
  }

  /** Holds one more record or epoch start. */
  holdNext(): void {
    this.log.hold(at(this.log.positions(), this.log.heldIndex() + 1))
    events.progress(this)
  }

  /** Ends the slow log operation. A failed one leaves the records as they were. */
  resume(hasSucceeded: boolean): void {
    if (!hasSucceeded) this.log.pending = null
    this.log.finish()
    events.resume(this, hasSucceeded)
  }

  /** Whether the metadata lets the broker delete this replica. */
  get isRemovable(): boolean {
    const { self, assignment, isBusy } = this.state
    const holders = [...assignment.copyset, ...assignment.sealing.copyset]
    return !isBusy && this.log.lastEpoch >= 0 && !holders.includes(self)
  }

  /** Deletes the replica with its mark, and opens an empty one as a learner. The links stay. */
  remove(): void {
    const { self, assignment } = this.state
    this.log = new ModelLog()
    this.state = initialState(self, 0)
    events.assign(this, assignment)
  }

  /** Restarts with the log up to `positions()[kept]`, or with an empty disk if there is none. */
  restart(kept: number, mark: 'lost' | 'unproven' | null): void {
    const position = this.log.positions()[kept]
    // The broker can prove this at most if the process has never held anything.
    const isFresh = this.log.isFresh && this.log.lastEpoch < 0
    const wasLost = this.log.isIncomplete && !this.log.isUnproven
    if (position === undefined) {
      this.log = new ModelLog()
    } else {
      this.log.pending = null
      this.log.cut(position)
    }
    this.log.isFresh = isFresh
    if (mark !== null) {
      this.log.isIncomplete = true
      this.log.isUnproven = mark === 'unproven' && !wasLost
    }
    this.state = initialState(this.state.self, this.log.logStart)
  }
}
