// Tracks the pending proposals and reads of a Raft driver. Each resolves when its index is applied
// locally. Each is rejected if leadership is lost or the driver fails or closes. Reads also time
// out after a number of ticks, because their messages can be lost.
import { assert } from '../../base/assert.ts'
import { OperatingError } from '../../base/errors.ts'
import type { Term } from '../../base/units.ts'
import type { Entry } from '../../raft/messages.ts'
import type { Proposed } from '../../raft/raft.ts'
import type { ReadState } from '../../raft/state.ts'

interface ProposalWaiter {
  readonly term: Term
  readonly resolve: (done: { readonly index: number }) => void
  readonly reject: (error: unknown) => void
}

interface ReadWaiter {
  /** The read index, or null until the leader confirms it. */
  index: number | null
  ticksLeft: number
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
      this.#reads.set(id, { index: null, ticksLeft: ticks, resolve, reject })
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

  /** Records a read's index. An index of -1 means leadership was lost and rejects the read. */
  confirmed(read: ReadState): void {
    const waiter = this.#reads.get(read.id)
    if (waiter === undefined) return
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

  /** Advances one tick and rejects the reads that have timed out. */
  tick(): void {
    for (const [id, read] of this.#reads) {
      read.ticksLeft -= 1
      if (read.ticksLeft > 0) continue
      this.#reads.delete(id)
      read.reject(retryRead('the leader did not answer'))
    }
  }

  /** Rejects all pending proposals and reads. */
  rejectAll(error: OperatingError): void {
    for (const waiter of this.#proposals.values()) waiter.reject(error)
    for (const read of this.#reads.values()) read.reject(error)
    this.#proposals.clear()
    this.#reads.clear()
  }
}
