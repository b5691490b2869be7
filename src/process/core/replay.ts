// Gives a new or returning step the rows of a total that has run without it. The task reads its
// share of the total in the order of the keys, and passes each row to that step alone. A row takes
// the same way as a later change of it, so the newer value wins. Such a total deletes no row.
import { feedersOf, upstreamOf } from './graph.ts'
import type { Emit, Program, Sink, Stateful, Step } from './graph.ts'
import type { Replayed } from './progress.ts'
import { Item, NO_ORIGIN } from './record.ts'
import { unescapeKey, type Entry, type State } from './state.ts'
import { unpack } from './values.ts'

const PAGE_ROWS = 100

/** Whether a step is a total without windows that never withdraws. */
export const isPlainTotal = (step: Step): step is Stateful =>
  step.kind === 'stateful' && step.isTable === true && !step.timing && !step.tables

/** Whether a replay is exact. Rows have no past, and one could overtake a lookup. */
export const canReplay = ({ steps }: Program, total: Step, step: Stateful | Sink): boolean =>
  isPlainTotal(total) &&
  !steps.some((one) => one.kind === 'stateful' && one.timing && upstreamOf([one]).has(step)) &&
  ![...upstreamOf(step.inputs, (one) => one.kind === 'stateful')].some(
    (one) => one.kind === 'stateless' && !one.apply && feedersOf([one]).includes(total),
  )

/** One total's rows on their way to one input of a step. */
export class Replay {
  readonly saved: Replayed
  readonly #state: State
  readonly #prefix: string
  readonly #emit: Emit
  /** The next keys, in reverse. */
  #keys: string[] = []

  constructor(state: State, total: Stateful, saved: Replayed, emit: Emit) {
    this.#state = state
    this.#prefix = `${total.name} = `
    this.saved = saved
    this.#emit = emit
  }

  get isDone(): boolean {
    return this.saved[1] === null
  }

  /** Passes on one row. Returns false if the runtime must first fetch entries. */
  next(): boolean {
    const state = this.#state
    const key = this.#keys.pop()
    if (key === undefined || !state.rehearse(() => state.get(key))) return this.#readPage()
    const value = unpack(state.get(key) ?? 'null')
    const id = key.substring(this.#prefix.length)
    this.#emit(new Item(unescapeKey(id), value, this.saved[0], NO_ORIGIN))
    this.saved[1] = key
    return true
  }

  #readPage(): boolean {
    const state = this.#state
    // The empty key is the prefix itself.
    const after = this.saved[1] || this.#prefix.trimEnd()
    const range = { after, before: `${this.#prefix.trimEnd()}!`, limit: PAGE_ROWS }
    const accept = (entries: readonly Entry[]): void => {
      for (const [key, value] of entries) state.learn(key, value)
      this.#keys = entries.map(([key]) => key).reverse()
      if (entries.length === 0) this.saved[1] = null
    }
    this.#keys = []
    if (state.store === null) state.missingRanges.set(range, accept)
    else accept(state.store.scan(range))
    return state.store !== null
  }
}
