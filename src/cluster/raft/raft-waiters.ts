// Tracks the pending proposals and reads of a Raft driver. Each resolves when its index is applied
// locally. Each is rejected if leadership is lost or the driver fails or closes. The messages of a
// read can be lost, so it is repeated, and times out after a number of ticks.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Term } from '../../base/units.ts'
import type { Entry } from '../../raft/messages.ts'
import type { Proposed } from '../../raft/raft.ts'
import type { ReadState } from '../../raft/state.ts'

/** The interval at which a read is repeated until the leader confirms it. */
const REPEAT_TICKS = 3

interface ProposalWaiter {
  readonly term: Term
  readonly resolve: (done: { readonly index: number }) => void
  readonly reject: (error: unknown) => void
}

interface ReadWaiter {
  /** The read index, or null until the leader confirms it. */
  index: number | null
  ticks: number
  readonly ticksMax: number
  readonly resolve: (index: number) => void
  readonly reject: (error: unknown) => void
}

const leadershipLostError = (): OperatingError =>
  new OperatingError(
    'fenced',
    'Cannot tell whether metadata was committed: leadership was lost meanwhile',
  )

const retryRead = (reason: string): OperatingError =>
  new OperatingError('retry', `Cannot read metadata: ${reason}`)

/** The pending promises of one driver. */
export class RaftWaiters {
  readonly #proposals = new Map<number, ProposalWaiter>()
  readonly #reads = new Map<number, ReadWaiter>()

  /** Waits for the entry at that index and term. */
  proposal(proposed: Proposed): Promise<{ readonly index: number }> {
    // If the node lost and regained leadership, an older proposal at this index was overwritten.
    const stale = this.#proposals.get(proposed.index)
    assert(stale === undefined || stale.term < proposed.term, 'Two proposals share an index')
    stale?.reject(leadershipLostError())
    return new Promise((resolve, reject) => {
      this.#proposals.set(proposed.index, { term: proposed.term, resolve, reject })
    })
  }

  /** Waits for the read `id` to be confirmed and applied, at most `ticks` ticks. */
  read(id: number, ticks: number): Promise<number> {
    assert(!this.#reads.has(id), 'Two reads share an id')
    assert(ticks > 0, 'Read timeout must be positive')
    return new Promise((resolve, reject) => {
      this.#reads.set(id, { index: null, ticks: 0, ticksMax: ticks, resolve, reject })
    })
  }

  /** Resolves the proposal at the entry's index, or rejects it if the terms differ. */
  applied(entry: Entry): void {
    const waiter = this.#proposals.get(entry.index)
    if (waiter === undefined) return
    this.#proposals.delete(entry.index)
    if (waiter.term === entry.term) waiter.resolve({ index: entry.index })
    else waiter.reject(leadershipLostError())
  }

  /** Rejects all proposals. Another leader may still commit them. */
  leadershipLost(): void {
    for (const waiter of this.#proposals.values()) waiter.reject(leadershipLostError())
    this.#proposals.clear()
  }

  /** Records a read's first answer. An index of -1 means that leadership was lost. */
  confirmed(read: ReadState): void {
    const waiter = this.#reads.get(read.id)
    if (waiter?.index !== null) return
    if (read.index >= 0) {
      waiter.index = read.index
      return
    }
    this.#reads.delete(read.id)
    waiter.reject(retryRead('leadership was lost'))
  }

  /** Resolves the reads at or below the applied `index`. */
  serve(index: number): void {
    for (const [id, read] of this.#reads) {
      if (read.index === null || read.index > index) continue
      this.#reads.delete(id)
      read.resolve(read.index)
    }
  }

  /** Advances one tick and rejects the reads that have timed out. Returns the ids to repeat. */
  tick(): number[] {
    const unanswered: number[] = []
    for (const [id, read] of this.#reads) {
      read.ticks += 1
      if (read.ticks >= read.ticksMax) {
        this.#reads.delete(id)
        read.reject(retryRead('the leader did not answer'))
      } else if (read.index === null && read.ticks % REPEAT_TICKS === 0) unanswered.push(id)
    }
    return unanswered
  }

  /** Rejects all pending proposals and reads. */
  rejectAll(error: OperatingError): void {
    for (const waiter of this.#proposals.values()) waiter.reject(error)
    for (const read of this.#reads.values()) read.reject(error)
    this.#proposals.clear()
    this.#reads.clear()
  }
}
