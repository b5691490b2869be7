// Compares numbers by their decimal text, so that no digit is lost to a double.
import { spend } from './budget.ts'

/** A number as `sign × digits × 10^exponent`. The digits have no zero at either end. */
export interface Exact {
  readonly sign: number
  readonly digits: string
  readonly exponent: number
}

const NUMBER = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:[eE]([+-]?\d+))?$/
const ZERO: Exact = { sign: 0, digits: '', exponent: 0 }

/** Whether a text is a decimal number. */
export const isNumeral = (text: string): boolean => NUMBER.test(text)

/** Parses a numeral. */
export function exactOf(text: string): Exact {
  const [, minus, whole = '', fraction = '', power = '0'] = NUMBER.exec(text) ?? []
  const all = whole + fraction
  let [from, to] = [0, all.length]
  while (all[from] === '0') from++
  if (from === to) return ZERO
  while (all[to - 1] === '0') to--
  const exponent = Number(power) + whole.length - to
  return { sign: minus === '-' ? -1 : 1, digits: all.slice(from, to), exponent }
}

/** Returns a negative number if `a` is less than `b`, and 0 if they are equal. */
export function compareExact(a: Exact, b: Exact): number {
  if (a.sign !== b.sign) return a.sign - b.sign
  const lead = a.exponent + a.digits.length - (b.exponent + b.digits.length)
  return a.sign * (lead || (a.digits < b.digits ? -1 : a.digits > b.digits ? 1 : 0))
}

/** Whether `value` is an integer times `step`, within the current budget. */
export function isMultiple(value: Exact, step: Exact): boolean {
  if (value.sign === 0) return true
  if (value.exponent < step.exponent || step.sign === 0) return false
  // Further zeros bring no factor that the step still lacks.
  const zeros = Math.min(value.exponent - step.exponent, 4 * step.digits.length)
  spend(8 * (value.digits.length + zeros + step.digits.length))
  return BigInt(value.digits + '0'.repeat(zeros)) % BigInt(step.digits) === 0n
}

/** Whether a double stands for a numeral. Programs print doubles with up to 17 digits. */
export function holds(double: number, text: string): boolean {
  if (!Number.isFinite(double)) return false
  const exact = exactOf(text)
  const equals = (other: string): boolean => compareExact(exact, exactOf(other)) === 0
  if (/^-?\d+$/.test(text)) return equals(String(BigInt(double))) || equals(String(double))
  return equals(String(double)) || equals(double.toPrecision(17))
}

/** Returns the shortest text that rounds to the same 32-bit float. */
export function floatText(value: number): string {
  for (let digits = 6; ; digits++) {
    const short = Number(value.toPrecision(digits))
    if (digits === 9 || Math.fround(short) === value) return String(short)
  }
}
