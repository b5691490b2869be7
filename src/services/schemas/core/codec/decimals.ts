// The meanings of decimal numbers, in the forms that connectors and Google's types give them.
import { hex } from '../../../../base/bytes.ts'
import type { Shape, Value } from '../shape.ts'
import { spend } from './budget.ts'
import { Odd, TOO_NARROW, type Meaning } from './meaning.ts'
import { exactOf, isNumeral } from './numbers.ts'

/** The conversion of a long decimal to text is quadratic. */
export const PRECISION_MAX = 1000
/** The digits that engines support. */
const USUAL_PRECISION = 38
/** The scale of a number whose schema declares none that can be used. */
const OPEN_SCALE = 18

/** A number as its unscaled value and its scale. */
export type Scaled = readonly [bigint, number]

/** Reads a big-endian integer in two's complement. Returns null if it is far too long. */
export const unscaledOf = (bytes: Uint8Array): bigint | null =>
  bytes.length > PRECISION_MAX ? null : BigInt.asIntN(8 * bytes.length, BigInt(`0x0${hex(bytes)}`))

/** Reads an unscaled value from bytes. */
export function fromBytes(bytes: Uint8Array | null, scale: number): Scaled | null {
  const unscaled = bytes && unscaledOf(bytes)
  return unscaled === null ? null : [unscaled, scale]
}

/** Reads a parameter of a connector, which is a number or its digits. Anything else is NaN. */
export const integerOf = (given: unknown): number =>
  typeof given === 'number' || (typeof given === 'string' && /^[+-]?\d+$/.test(given))
    ? Number(given)
    : NaN

/** Reads a numeral. */
export function fromText(text: string): Scaled | null {
  if (text.length > PRECISION_MAX || !isNumeral(text)) return null
  const { sign, digits, exponent } = exactOf(text)
  return [BigInt(sign) * BigInt(digits), -exponent]
}

/** Returns the text of a decimal. */
export function decimalText(unscaled: bigint, scale: number): string {
  if (scale === 0) return String(unscaled)
  if (scale < 0 || scale > PRECISION_MAX) return `${unscaled}e${-scale}`
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
  return `${unscaled < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`
}

function fitted(precision: number, scale: number, read: (plain: never) => Scaled | null): Meaning {
  const shape: Shape = { kind: 'decimal', precision, scale }
  const limit = 10n ** BigInt(precision)
  const convert = (plain: never): Value | Odd => {
    const number = read(plain)
    if (number === null) return new Odd()
    let [value] = number
    let isExact = true
    const shift = scale - number[1]
    if (shift !== 0 && value !== 0n) {
      if (Math.abs(shift) > PRECISION_MAX) return new Odd(null, decimalText(...number))
      spend(Math.abs(shift))
      const factor = 10n ** BigInt(Math.abs(shift))
      isExact = shift > 0 || value % factor === 0n
      value = shift > 0 ? value * factor : (value + (value < 0n ? -factor : factor) / 2n) / factor
    }
    const fits = value < limit && value > -limit
    if (!fits && precision < USUAL_PRECISION) return TOO_NARROW
    return fits && isExact ? value : new Odd(fits ? value : null, decimalText(...number))
  }
  if (precision >= USUAL_PRECISION) return { shape, convert }
  return { shape, convert, wider: fitted(USUAL_PRECISION, scale, read) }
}

/**
 * Returns the meaning of a decimal whose schema may declare a precision and a scale. Databases
 * have negative scales and scales above the precision. JDBC gives an open scale as 127 or -127.
 */
export function decimalMeaning(
  declared: { readonly precision?: unknown; readonly scale?: unknown },
  read: (plain: never) => Scaled | null,
): Meaning {
  const [precision, scale] = [integerOf(declared.precision), integerOf(declared.scale)]
  const hasPrecision = Number.isInteger(precision) && precision >= 1 && precision <= PRECISION_MAX
  const scaleMax = Math.max(USUAL_PRECISION, hasPrecision ? precision : 0)
  if (!Number.isInteger(scale) || scale > scaleMax || scale < -USUAL_PRECISION) {
    return fitted(USUAL_PRECISION, OPEN_SCALE, read)
  }
  const digits = hasPrecision ? Math.max(precision, scale, precision - scale) : USUAL_PRECISION
  return fitted(digits, Math.max(scale, 0), read)
}
