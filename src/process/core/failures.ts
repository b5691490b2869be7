// Handles a record that a step cannot process, or that has come too late. A record that an operator
// has skipped becomes a letter when it fails again, or at once if it hangs or is too large.
import { ProcessorError, messageOf, reasonOf, type Place } from './error.ts'
import type { Program, Step, Target, Written } from './graph.ts'
import type { Progress } from './progress.ts'
import { headersOf, type Item, type Origin } from './record.ts'

const KEY_LENGTH_SHOWN = 100
const REMEDY =
  "Correct the program, set 'deadLetters' to a topic for such records, " +
  "or run 'stratalog processor skip NAME'."
const OVERSIZED = 'The record causes more than 8 MiB of results and state'

/** The host's side of dead letters. */
export interface Letters {
  readonly progress: Progress
  /** The topic for each record to skip, by `Place.record`. */
  readonly skips: ReadonlyMap<string, Target>
  now(): number
  /** Throws if the topic cannot take the record. */
  write(target: Target, record: Written): void
}

/** Marks a record that must not reach its step. Otherwise only one that fails again is skipped. */
export const UNSEEN = ', before the step'

/** Returns where a record is. One that time has caused is known by its timestamp. */
export function placeOf(step: string, item: Item): Place & { record: string } {
  const { key, timestamp, topic, partition, offset } = item
  const where = offset < 0 ? `time ${timestamp}` : `offset ${offset} of ${topic}-${partition}`
  const name = key === null ? '' : `, the key ${JSON.stringify(key.substring(0, KEY_LENGTH_SHOWN))}`
  return {
    step,
    ...(offset >= 0 && { topic, partition, offset }),
    record: `${step} at ${where}${name}`,
  }
}

/** Returns the error that stops a task. */
export function failureOf(
  step: string,
  item: Item,
  cause: unknown,
  isOversized?: true,
): ProcessorError {
  const place = placeOf(step, item)
  const text = `Step ${step} failed${place.record.substring(step.length)}: ${reasonOf(cause)}.`
  return new ProcessorError(
    `${text} ${REMEDY}`,
    isOversized ? { ...place, isOversized, record: place.record + UNSEEN } : place,
    cause,
  )
}

/** The failures of one task. */
export class Failures {
  /** The records that it has skipped. */
  readonly skipped: Set<string> = new Set()
  readonly #deadLetters: Target | undefined
  readonly #host: Letters
  #step: Step | undefined
  #item: Item | undefined

  constructor({ deadLetters }: Program, host: Letters) {
    this.#deadLetters = deadLetters
    this.#host = host
  }

  /** The arguments of the last `begin`. */
  get cause(): [Step | undefined, Item | undefined] {
    return [this.#step, this.#item]
  }

  /** Notes the record whose effects all come before the next commit. */
  begin(step: Step | undefined, item: Item | undefined): void {
    this.#step = step
    this.#item = item
  }

  /** Writes a skipped record's letter, and returns true. With `once`, only the first gets one. */
  skips({ label }: Step, item: Item, once = false, mark: string = UNSEEN): boolean {
    if (this.#host.skips.size === 0) return false
    const record = placeOf(label, item).record + mark
    const target = this.#host.skips.get(record)
    if (target === undefined) return false
    const cause = target === this.#deadLetters ? OVERSIZED : 'An operator has skipped the record'
    if (!once || !this.skipped.has(record)) this.#write(target, label, item, cause)
    this.skipped.add(record)
    return true
  }

  /** Stops the task or writes a dead letter. A ProcessorError has been judged already. */
  fail(step: Step, item: Item, cause: unknown): void {
    if (cause instanceof ProcessorError) throw cause
    if (this.skips(step, item, false, '')) return
    if (this.#deadLetters === undefined) throw failureOf(step.label, item, cause)
    this.#write(this.#deadLetters, step.label, item, cause)
  }

  /** A part of the record's effects has happened, so only a new task can skip it. */
  oversized({ label }: Step): ProcessorError {
    const cause = new RangeError(`${OVERSIZED}, last in ${label}`)
    return failureOf((this.#step as Step).label, this.#item as Item, cause, true)
  }

  #write(target: Target, step: string, item: Item, cause: unknown): void {
    // Retention must count from now, however old the event is.
    const record = { ...copyOf(item), timestamp: this.#host.now() }
    writeDeadLetter((letter) => this.#host.write(target, letter), step, record, cause)
    this.#host.progress.counts.deadLetters++
  }
}

/** Returns a record as it has reached a step. A value that cannot be written is left out. */
export function copyOf(item: Item): Written {
  const { key, timestamp } = item
  const headers = headersOf(item)
  try {
    const value = item.stored ?? (item.value === null ? null : item.bytes())
    return { key, value, timestamp, headers, origin: item }
  } catch {
    return { key, value: null, timestamp, headers, origin: item }
  }
}

/** Adds the headers that say where and why a record has left the program. */
export function annotated(record: Written, step: string, cause: unknown): Written {
  const { topic, partition, offset }: Origin = record.origin
  const notes = Object.entries({ step, error: messageOf(cause), topic, partition, offset })
  const added = notes.map(([name, value]) => [`stratalog-${name}`, String(value)] as const)
  return { ...record, headers: [...record.headers, ...added] }
}

/** Writes a dead letter. If the topic refuses it, the letter only points to its input record. */
export function writeDeadLetter(
  write: (letter: Written) => void,
  step: string,
  record: Written,
  cause: unknown,
): void {
  try {
    write(annotated(record, step, cause))
  } catch {
    const key = record.key?.substring(0, KEY_LENGTH_SHOWN) ?? ''
    const headers = [['stratalog-cut', 'true']] as const
    write(annotated({ ...record, key, value: '', headers }, step, cause))
  }
}
