// Collects the reasons why a reader's schema cannot read a writer's data, within a budget of work.
import { SchemaError } from './limits.ts'

const STEPS_MAX = 500_000
const FINDINGS_MAX = 20
const PATH_LENGTH_MAX = 300

/** How messages name the two schemas, as in "the new schema" and "version 3". */
export interface Sides {
  readonly reader: string
  readonly writer: string
}

/** Appends a step to the path of a field. A long path loses its start. */
export const pathTo = (path: string, step: string): string =>
  (path === '' || step.startsWith('[') ? path + step : `${path}.${step}`).slice(-PATH_LENGTH_MAX)

/** The findings of one comparison. */
export class Findings {
  /** Sentences without a full stop, each with its field. */
  readonly texts: string[] = []
  #steps = 0

  add(path: string, reason: string): void {
    if (this.texts.length === FINDINGS_MAX) return
    this.texts.push(`${path === '' ? 'the schema' : `field '${path}'`} ${reason}`)
  }

  /** Counts work. Throws SchemaError if the budget is spent. */
  spend(steps = 1): void {
    this.#steps += steps
    if (this.#steps > STEPS_MAX) throw new SchemaError('it is too complex to compare')
  }
}

/** A set of pairs, which ends the comparison of recursive types. */
export class Pairs {
  readonly #seconds = new Map<unknown, Set<unknown>>()

  /** Returns false if the set already has the pair. */
  add(first: unknown, second: unknown): boolean {
    const seconds = this.#seconds.get(first) ?? new Set()
    this.#seconds.set(first, seconds)
    return seconds.size < seconds.add(second).size
  }
}
