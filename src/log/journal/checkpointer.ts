// Checkpoints completed journal files. A checkpoint syncs the segments of every partition with
// appends in the oldest file and saves the ledger, so that the journal can recycle that file.
//
// A checkpoint costs one sync per partition, however little data it covers. With few partitions it
// runs early, which keeps the journal small and hot. With many it waits for more data per sync.
import { must } from '../../base/assert.ts'
import { forEachConcurrent } from '../../flow/for-each.ts'
import { AT_ONCE, Loop } from '../../flow/loop.ts'
import { RETRY_MS } from '../../flow/retry-policies.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Ledger } from '../ledger/ledger.ts'
import type { Journal, JournalFile, JournalOptions, JournalOwner } from './journal.ts'
import { MiB } from '../../base/units.ts'

/** Maximum number of concurrent segment syncs. */
const SYNC_CONCURRENCY = 4
/** Journal bytes to accumulate per partition sync before a checkpoint is due. */
const JOURNAL_BYTES_PER_SYNC = MiB / 2

/** Runs checkpoints, one at a time. */
export class Checkpointer {
  readonly #ledger: Ledger
  readonly #loop: Loop
  /** The arguments of the last `run` that found a checkpoint due. */
  #due: { readonly journal: Journal; readonly options: JournalOptions } | null = null

  constructor(deps: {
    readonly clock: Clock
    readonly ledger: Ledger
    readonly onFailure: (error: unknown) => void
  }) {
    this.#ledger = deps.ledger
    this.#loop = new Loop(
      { clock: deps.clock, background: (_, work) => void work.catch(deps.onFailure) },
      { name: 'checkpoint', round: () => this.#checkpoint(), pauseMs: () => this.#pauseMs() },
    )
  }

  /** Starts a checkpoint if one is due, unless one is running or has just failed. */
  run(journal: Journal, options: JournalOptions): void {
    if (dueFile(journal, options) === null) return
    this.#due = { journal, options }
    if (this.#loop.failures === 0) this.#loop.start(AT_ONCE)
  }

  /** Removes a deleted partition from the owners of all journal files. */
  forget(journal: Journal, owner: JournalOwner): void {
    for (const file of [...journal.full, journal.current]) file.owners.delete(owner)
  }

  /** Waits for the running checkpoint and prevents new ones. */
  stop(): Promise<void> {
    return this.#loop.close()
  }

  #pauseMs(): number {
    if (this.#loop.failures > 0) return RETRY_MS.write
    return this.#due && dueFile(this.#due.journal, this.#due.options) ? AT_ONCE : Infinity
  }

  async #checkpoint(): Promise<void> {
    const { journal, options } = must(this.#due, 'A checkpoint was due')
    for (;;) {
      const file = dueFile(journal, options)
      if (file === null || this.#loop.isClosed) return
      const owners = [...file.owners].filter(([owner, end]) => owner.persistedEnd < end)
      await forEachConcurrent(owners, SYNC_CONCURRENCY, async ([owner, end]) => {
        if (this.#loop.isClosed) return
        if (file.owners.has(owner) && owner.persistedEnd < end) await owner.persist()
      })
      if (this.#loop.isClosed) return
      await this.#ledger.save()
      await journal.release(file)
    }
  }
}

function dueFile(journal: Journal, options: JournalOptions): JournalFile | null {
  const oldest = journal.full[0]
  return oldest !== undefined && isDue(journal, oldest, options) ? oldest : null
}

/** Whether the oldest file should be checkpointed now. */
function isDue(journal: Journal, oldest: JournalFile, options: JournalOptions): boolean {
  const waiting = journal.full.length
  if (journal.needsFreeFile || journal.full.some(({ isDamaged }) => isDamaged)) return true
  // The first file of a new journal is completed early, with too little data for a checkpoint.
  const isFilled = journal.full.some(({ at }) => at * 2 >= options.fileBytes)
  if (
    (isFilled || waiting + 1 >= options.filesTarget) &&
    waiting * options.fileBytes >= JOURNAL_BYTES_PER_SYNC * oldest.owners.size
  )
    return true
  return waiting * 2 >= options.filesMax || waiting + 2 >= options.filesMax
}
