// Encodes stream offsets, which are opaque to clients and sort as text. An offset is a 16-digit
// message position, followed by 16 zeros that are reserved for a position inside the message. A
// fork continues the positions of its source.
import { badRequest } from '../problems.ts'

const DIGITS = 16
const REST = `_${'0'.repeat(DIGITS)}`
const SHAPE = /^(\d{16})_\d{16}$/

/** Encodes `position` as an offset. */
export const offsetText = (position: number): string =>
  String(position).padStart(DIGITS, '0') + REST

/** The position in an offset that a client sent. Throws a problem for anything else. */
export function parsePosition(offset: string, name: string): number {
  const digits = SHAPE.exec(offset)?.[1]
  if (digits === undefined) {
    throw badRequest(`${name} is not an offset: use a value from Stream-Next-Offset`)
  }
  return Number(digits)
}
