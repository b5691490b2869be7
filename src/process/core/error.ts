// The error that stops a processor, and the checks of a program's arguments.

/** Where a failure happened. A result of a timer or of a closed window has no input record. */
export interface Place {
  readonly step?: string | undefined
  readonly topic?: string | undefined
  readonly partition?: number | undefined
  readonly offset?: number | undefined
  /** Identifies the record to `stratalog processor skip`. */
  readonly record?: string | undefined
  /** Set if only skipping the record can undo its effects. */
  readonly isOversized?: boolean | undefined
}

/** A failure that a retry cannot cure. Its message names the remedy. */
export class ProcessorError extends Error implements Place {
  override name = 'ProcessorError'
  declare readonly step: string | undefined
  declare readonly topic: string | undefined
  declare readonly partition: number | undefined
  declare readonly offset: number | undefined
  declare readonly record: string | undefined
  declare readonly isOversized: boolean | undefined

  constructor(message: string, place: Place = {}, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause })
    Object.assign(this, place)
  }
}

/** The remedy if the stored state cannot be used. */
export const START_OVER = "start over with 'stratalog processor reset NAME'."

const MESSAGE_LENGTH_MAX = 1000
const DURATION_MS_MAX = 1e14
/** Leaves room to add a few durations without rounding. */
const TIME_MS_MAX = 8e15

/** Returns a bounded line for anything that was thrown. Zod's messages are indented JSON. */
export const messageOf = (cause: unknown): string =>
  (cause instanceof Error ? cause.message : String(cause))
    .replace(/\n\s*/g, ' ')
    .substring(0, MESSAGE_LENGTH_MAX)

/** Returns the message without its full stop. */
export const reasonOf = (cause: unknown): string => messageOf(cause).replace(/\.$/, '')

/** Returns `value`, or throws a TypeError unless it is an integer in `[min, max]`. */
export function integer(
  what: string,
  value: unknown,
  min = 0,
  max: number = DURATION_MS_MAX,
): number {
  if (Number.isInteger(value) && Number(value) >= min && Number(value) <= max) return Number(value)
  const range = max < DURATION_MS_MAX ? `from ${min} to ${max}` : `of at least ${min}`
  throw new TypeError(`${what} must be an integer ${range}, not ${String(value)}`)
}

/** Returns a time in whole Unix ms. Throws TypeError. */
export function timeOf(time: number | Date): number {
  const ms = time instanceof Date ? time.getTime() : time
  if (typeof ms === 'number' && ms >= 0 && ms <= TIME_MS_MAX) return Math.floor(ms)
  throw new TypeError(`A time must be a Date or Unix ms, not ${String(time)}`)
}

/** Returns `name`, or throws a TypeError unless it could name a topic. */
export function named(what: string, name: unknown, lengthMax = 249): string {
  if (typeof name === 'string' && /^[\w.-]+$/.test(name) && name.length <= lengthMax) return name
  throw new TypeError(`${what} needs a name of 1 to ${lengthMax} letters, digits, '.', '_' or '-'`)
}

/** Throws a TypeError unless `value` is undefined or one of `choices`. */
export function checkChoice(what: string, value: string | undefined, choices: string[]): void {
  if (value === undefined || choices.includes(value)) return
  throw new TypeError(`${what} must be one of ${choices.join(', ')}, not '${value}'`)
}

/** Throws a TypeError for a misspelled option, which would otherwise be ignored. */
export function checkOptions(step: string, options: object, known: string[]): void {
  for (const name of Object.keys(options)) checkChoice(`An option of ${step}`, name, known)
}

/** Throws a TypeError unless all `values` are functions. */
export function checkFunctions(step: string, ...values: unknown[]): void {
  if (values.some((value) => typeof value !== 'function'))
    throw new TypeError(`${step} needs a function`)
}

/** Like `checkFunctions`, but refuses `async`, which would make every record a dead letter. */
export function checkSynchronous(step: string, ...values: unknown[]): void {
  checkFunctions(step, ...values)
  if (values.some((value) => (value as object).constructor.name.startsWith('Async')))
    throw new TypeError(
      `${step} needs a function without 'async': only forEach and mapAsync may be asynchronous`,
    )
}

/** Returns the result of a user's function. Throws a TypeError for a promise. */
export function settled<T>(result: T): T {
  if (!(result instanceof Promise)) return result
  result.catch(() => undefined)
  throw new TypeError(
    'The function returned a promise: only forEach and mapAsync may be asynchronous',
  )
}
