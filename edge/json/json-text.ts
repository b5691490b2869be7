// Normalizes a JSON request body to UTF-8 (RFC 8259, section 8.1). Unsupported encodings are
// rejected with the position of the first invalid byte, because consumers would decode them to the
// wrong characters.
import { TextError, toUtf8 } from '../../src/base/text.ts'
import { badRequest } from '../problems.ts'

/**
 * Returns a UTF-8 body unchanged, and converts UTF-16 that has a byte order mark. Throws a 400
 * problem for other encodings.
 */
export function jsonText(body: Uint8Array): Uint8Array {
  try {
    return toUtf8(body)
  } catch (error) {
    if (!(error instanceof TextError)) throw error
    const { at, message } = error
    throw badRequest(`The body cannot be read as JSON: ${message}.`, { position: at })
  }
}
