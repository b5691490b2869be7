// The leader's replication state and flow control for one follower. The leader probes with one
// append at a time until it finds where the logs match. It then pipelines appends up to an
// in-flight limit. If the follower needs compacted entries, the leader sends a snapshot and pauses.
//
//   probe ──ack──▶ replicate ──reject──▶ probe
//   probe | replicate ──entries compacted──▶ snapshot
//   snapshot ──ack──▶ replicate        snapshot ──timeout──▶ probe
//
// Invariants: match < next, and match never decreases while the follower keeps its disk.
import { assert } from '../base/assert.ts'

/** The replication mode of a follower. */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** The replication progress of one follower. */
export class Progress {
  state: ProgressState = 'probe'
  /** Last index that is durable on the follower and matches the leader's log. */
  match = 0
  /** Next index to send. */
  next: number
  /** The disk id that `match` refers to, or null before the follower's first reply. */
  disk: number | null = null
  /** Whether the follower has responded since the last quorum check. */
  active = false
  /** Last read round that the follower confirmed. */
  round = 0
  /** Commit index sent with the last append. */
  sentCommit = 0
  /** Whether a probe is in flight. An append reply or a heartbeat reply clears it. */
  probing = false
  /** Index of the snapshot in flight. */
  snapshotIndex = 0
  /** Ticks since the snapshot was sent. */
  snapshotAge = 0
  /** Last index of each append in flight, oldest first. */
  readonly #inflight: number[] = []
  readonly #inflightMax: number

  constructor(next: number, inflightMax: number) {
    assert(next >= 1, 'Next index must be at least 1')
    assert(inflightMax >= 1, 'In-flight limit must be at least 1')
    this.next = next
    this.#inflightMax = inflightMax
  }

  /** Whether appends must wait for a reply from the follower. */
  get paused(): boolean {
    if (this.state === 'probe') return this.probing
    if (this.state === 'replicate') return this.#inflight.length >= this.#inflightMax
    return true
  }

  /** Restarts probing just after the match index. */
  becomeProbe(): void {
    this.next = this.match + 1
    this.#enter('probe')
  }

  becomeReplicate(): void {
    this.next = this.match + 1
    this.#enter('replicate')
  }

  becomeSnapshot(index: number): void {
    assert(index > this.match, 'A snapshot holds nothing new for the follower')
    this.#enter('snapshot')
    this.snapshotIndex = index
  }

  #enter(state: ProgressState): void {
    this.state = state
    this.probing = false
    this.snapshotIndex = 0
    this.#inflight.length = 0
    assert(this.match < this.next, 'Next index must exceed the match index')
  }

  /** Resets the progress of a follower with a new disk. Its old acknowledgements are invalid. */
  resetForDisk(disk: number): void {
    this.disk = disk
    this.match = 0
    this.round = 0
    this.next = Math.max(1, this.next)
    this.#enter('probe')
  }

  /** Records a sent append of `count` entries that ends at index `end`. */
  onSent(end: number, count: number): void {
    assert(this.state !== 'snapshot', 'Append sent while a snapshot is in flight')
    assert(end >= this.match, 'Append ends below the match index')
    if (this.state === 'probe') {
      this.probing = true
      return
    }
    if (count === 0) return
    assert(this.#inflight.length < this.#inflightMax, 'Too many appends in flight')
    this.next = end + 1
    this.#inflight.push(end)
  }

  /** Records an acknowledgement up to `index`. Returns whether `match` advanced. */
  onAccepted(index: number): boolean {
    while (this.#inflight.length > 0 && (this.#inflight[0] ?? 0) <= index) this.#inflight.shift()
    const advanced = index > this.match
    if (advanced) {
      this.match = index
      this.probing = false
    }
    this.next = Math.max(this.next, index + 1)
    assert(this.match < this.next, 'Next index must exceed the match index')
    return advanced
  }

  /**
   * Records that the follower rejected the append with prevIndex `rejected`. `hint` is the highest
   * index that may match. Returns false if the rejection is stale.
   */
  onRejected(rejected: number, hint: number): boolean {
    if (this.state === 'snapshot') return false
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false
      this.becomeProbe()
      return true
    }
    if (this.next - 1 !== rejected) return false
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1)
    this.probing = false
    return true
  }

  /** Records a heartbeat reply. The follower is reachable, so a lost append may be resent. */
  onHeartbeatReply(): void {
    this.active = true
    this.probing = false
    if (this.state === 'replicate' && this.paused) this.#inflight.shift()
  }
}
