// Remembers the registry's replies about subjects, so that a batch seldom waits for the registry.
// While the registry is slow or down, the last reply stays in force: its failover stops no producer
// whose schema this broker has seen.
import { Cache } from '../../../../base/collections/cache.ts'
import type { Clock } from '../../../../ports/clock.ts'

/** How long a caller with an old reply waits for a new one. */
const PATIENCE_MS = 200
/** The same for a caller that needs the current reply. Only an outage should take this long. */
const OUTAGE_MS = 1_000
const ENTRIES_MAX = 10_000

interface Entry<Reply> {
  known: { readonly reply: Reply } | null
  freshUntilMs: number
  isDown?: boolean
  loading: Promise<Reply> | null
}

/** A cache of one kind of question. */
export class Recent<Key, Reply> {
  readonly #clock: Clock
  readonly #freshMs: number
  readonly #ask: (key: Key) => Promise<Reply>
  readonly #entries = new Cache<Key, Entry<Reply>>({ entriesMax: ENTRIES_MAX })

  constructor(clock: Clock, freshMs: number, ask: (key: Key) => Promise<Reply>) {
    this.#clock = clock
    this.#freshMs = freshMs
    this.#ask = ask
  }

  /** Returns a recent reply. Throws like `ask` if there has never been one. */
  async get(key: Key): Promise<Reply> {
    const entry = this.#entries.get(key)
    if (!entry?.known) return entry?.loading ?? this.refresh(key)
    if (this.#clock.monotonicMs() < entry.freshUntilMs) return entry.known.reply
    entry.freshUntilMs = this.#clock.monotonicMs() + this.#freshMs
    await this.#succeeds(entry.loading ?? this.refresh(key), PATIENCE_MS)
    return entry.known.reply
  }

  /** Returns the reply to a question that was asked after this call. Callers share questions. */
  async current(key: Key): Promise<Reply> {
    await this.#entries.get(key)?.loading?.catch(() => undefined)
    return this.#entries.get(key)?.loading ?? this.refresh(key)
  }

  /** Like `current`, but like `get` from a failure of the registry until its next reply. */
  async currentOrLast(key: Key): Promise<Reply> {
    const entry = this.#entries.get(key)
    if (!entry?.known) return this.current(key)
    if (entry.isDown === true) return this.get(key)
    entry.isDown = !(await this.#succeeds(this.current(key), OUTAGE_MS))
    return entry.known.reply
  }

  #succeeds(work: Promise<unknown>, withinMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#clock.after(withinMs, () => resolve(false))
      const done = (isSuccess: boolean) => (): void => {
        cancel()
        resolve(isSuccess)
      }
      void work.then(done(true), done(false))
    })
  }

  /** Asks the registry now. A refusal must not rest on an old reply. */
  refresh(key: Key): Promise<Reply> {
    const entry = this.#entries.get(key) ?? { known: null, freshUntilMs: 0, loading: null }
    this.#entries.set(key, entry)
    const loading = this.#ask(key).then((reply) => {
      entry.known = { reply }
      entry.isDown = false
      entry.freshUntilMs = this.#clock.monotonicMs() + this.#freshMs
      return reply
    })
    return (entry.loading = loading.finally(() => (entry.loading = null)))
  }
}
