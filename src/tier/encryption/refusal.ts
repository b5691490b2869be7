// Marks plaintext that a closed bucket does not accept. No decoder takes the marked bytes, also
// after a copy has encrypted them. The object thus counts as damaged, and stops no other object.
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { FormatError } from '../../base/errors.ts'

const MARK = new TextEncoder().encode('REFUSED:')

const isRefused = (bytes: Uint8Array): boolean => equalBytes(bytes.subarray(0, MARK.length), MARK)

/** Returns a marked copy. */
export const refused = (bytes: Uint8Array): Uint8Array => concatBytes([MARK, bytes])

/** Returns the bytes without any mark. Only a quarantine may keep them. */
export const unmarkedView = (bytes: Uint8Array): Uint8Array =>
  bytes.subarray(isRefused(bytes) ? MARK.length : 0)

/** Throws a FormatError with the reason if the bytes are marked. */
export function checkNotRefused(bytes: Uint8Array): void {
  if (isRefused(bytes))
    throw new FormatError('The object is not encrypted, and the bucket refuses plaintext')
}
