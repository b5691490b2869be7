// Encodes the arguments and results of controller methods as JSON, so that a new method needs no
// schema. ControllerApi promises that they survive JSON. An older broker ignores unknown
// properties.
import { FormatError } from '../../../base/errors.ts'

/** Encodes a list of values. */
export const encodeValues = (values: readonly unknown[]): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(values))

/** Decodes a list of values. Throws FormatError. */
export function decodeValues(bytes: Uint8Array): unknown[] {
  let values: unknown
  try {
    values = JSON.parse(new TextDecoder().decode(bytes))
  } catch (cause) {
    throw new FormatError('A controller call is not valid JSON', { cause })
  }
  if (!Array.isArray(values)) throw new FormatError('A controller call is not a list')
  return values
}
