// Limits the work of a codec on one payload. A few bytes can claim millions of nulls, and a schema
// can make a small text cost exponential time, so sizes alone bound nothing.
//
// Work is counted in steps of some nanoseconds, which makes a verdict the same on every machine.
// Codecs are synchronous, so one counter serves them all.
import { PayloadError } from './codec.ts'

const STEPS_MIN = 200_000
const STEPS_PER_BYTE = 64
/** For work that grows with the schema: absent fields take no bytes, but have names and rules. */
export const WIDE_STEPS_PER_BYTE = 1024
const STEPS_MAX = 64_000_000

/** The steps that a decoded value costs. This limits a payload to 8 million values. */
export const VALUE_STEPS = 8

let spent = 0
let limit = 0

/** Gives each call of `work` a budget for the size of its payload or JSON text. */
export const budgeted =
  <Input extends { readonly length: number }, Result>(
    work: (input: Input) => Result,
    stepsPerByte: number = STEPS_PER_BYTE,
  ) =>
  (input: Input): Result => {
    limit = spent + Math.min(STEPS_MIN + stepsPerByte * input.length, STEPS_MAX)
    try {
      return work(input)
    } catch (error) {
      // A schema can refer to itself without consuming any input, which overflows the stack.
      throw error instanceof RangeError ? new PayloadError('has a schema without an end') : error
    }
  }

/** Counts work before it is done. Throws PayloadError once the budget is exhausted. */
export function spend(steps: number): void {
  if (spent + steps <= limit) {
    spent += steps
    return
  }
  limit = spent
  throw tooCostly()
}

/** Creates the error of a payload that exceeds a bound on work. */
export const tooCostly = (): PayloadError =>
  new PayloadError('has too many items for its size, or takes too long to check')

/** The steps of all payloads so far. */
export const stepsSpent = (): number => spent
