// Argument checks shared by all stores. The program generates its own keys and ranges, so an
// invalid one is a bug and fails an assertion. The key check also prevents path traversal in the
// directory store.
import { assert } from '../../../src/base/assert.ts'
import type { GetOptions, ListOptions } from '../../../src/ports/object-store.ts'

/** The key limit of S3 and GCS. Azure allows the same number of characters. */
const KEY_BYTES_MAX = 1024

/** Asserts that `key` is valid for the port. */
export function assertKey(key: string): void {
  assert(key.length > 0 && key.length <= KEY_BYTES_MAX, 'A key has 1 to 1024 bytes')
  assert(/^[\x21-\x7e]+$/.test(key), 'A key is printable ASCII without blanks')
  assert(!/(^|\/)(\.{0,2})(\/|$)/.test(key), 'A key has no segment that is empty, . or ..')
}

/** Asserts that a listing's prefix and limit are valid. */
export function assertListing(options: ListOptions): void {
  assert(options.limit >= 1 && options.limit <= 1000, 'A page of a listing has 1 to 1000 keys')
  assert(/^[\x21-\x7e]*$/.test(options.prefix), 'A prefix is printable ASCII')
  assert(!options.prefix.startsWith('/'), 'A prefix does not begin with /')
}

/** Asserts that the range is valid and returns whether it is empty. */
export function isEmptyRange(range: GetOptions['range']): boolean {
  if (range === undefined) return false
  assert(Number.isSafeInteger(range.from) && range.from >= 0, 'A range begins at a whole number')
  assert(Number.isSafeInteger(range.to) && range.to >= range.from, 'A range ends after it began')
  return range.from === range.to
}

/** Clamps a range to `[0, size)`. */
export function clampRange(
  range: GetOptions['range'],
  size: number,
): { readonly from: number; readonly to: number } {
  if (range === undefined) return { from: 0, to: size }
  const from = Math.min(range.from, size)
  return { from, to: Math.max(from, Math.min(range.to, size)) }
}
