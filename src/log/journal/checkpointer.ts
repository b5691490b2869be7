// Checkpoints completed journal files. A checkpoint syncs the segments of every partition with
// appends in the oldest file and saves the ledger, so that the journal can recycle that file.
//
// A checkpoint costs one sync per partition, however little data it covers. With few partitions it
// runs early, which keeps the journal small and hot. With many it waits for more data per sync.
import { forEachConcurrent } from '../../flow/for-each.ts'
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
  readonly #clock: Clock
  readonly #ledger: Ledger
  readonly #onFailure: (error: unknown) => void
  #running: Promise<void> | null = null
  #stopped = false
  #cancelRetry: () => void = () => undefined

  constructor(deps: {
    readonly clock: Clock
    readonly ledger: Ledger
    readonly onFailure: (error: unknown) => void
  }) {
    this.#clock = deps.clock
    this.#ledger = deps.ledger
    this.#onFailure = deps.onFailure
  }

  /** Starts a checkpoint if one is due and none is running. */
  run(journal: Journal, options: JournalOptions): void {
    if (this.#running !== null || this.#stopped) return
    const oldest = journal.full[0]
    if (oldest === undefined || !isDue(journal, oldest, options)) return
    this.#running = this.#checkpoint(journal, options).then(
      () => {
        this.#running = null
        this.run(journal, options)
      },
      (error: unknown) => {
        this.#running = null
        this.#onFailure(error)
        if (!this.#stopped) {
          this.#cancelRetry = this.#clock.after(RETRY_MS.write, () => this.run(journal, options))
        }
      },
    )
  }

  /** Removes a deleted partition from the owners of all journal files. */
  forget(journal: Journal, owner: JournalOwner): void {
    for (const file of [...journal.full, journal.current]) file.owners.delete(owner)
  }

  /** Waits for the running checkpoint and prevents new ones. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#cancelRetry()
    await this.#running
  }

  async #checkpoint(journal: Journal, options: JournalOptions): Promise<void> {
    for (;;) {
      const file = journal.full[0]
      if (file === undefined || this.#stopped || !isDue(journal, file, options)) return
      const owners = [...file.owners].filter(([owner, end]) => owner.persistedEnd < end)
      await forEachConcurrent(owners, SYNC_CONCURRENCY, async ([owner, end]) => {
        if (this.#stopped) return
        if (file.owners.has(owner) && owner.persistedEnd < end) await owner.persist()
      })
      if (this.#stopped) return
      await this.#ledger.save()
      await journal.release(file)
    }
  }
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
